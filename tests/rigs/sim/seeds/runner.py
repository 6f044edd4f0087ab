"""The one loop behind every kind of seed: start, inject faults, heal, recover, check and report."""

import hashlib
import time
import traceback
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

from rich.console import Console
from rich.table import Table

from lab.verify.simulation.cluster import ClusterHook, SimCluster, SimConfig, no_hook
from protocol.units import plural
from tests.rigs.sim.seed_pool import collect_reports, has_passed, map_seeds, print_verdict

Stats = TypeVar("Stats")


class NotRecovered(Exception):
    """The cluster did not become healthy in time, although all faults had healed."""


@dataclass(frozen=True, slots=True)
class Report(Generic[Stats]):
    """The result of one seed. `failure` is empty if all invariants held."""

    seed: int
    stats: Stats
    """What this kind of seed counts."""

    simulated_s: float
    events: int
    settled_s: float
    """Time to recover after the last fault."""

    fingerprint: str
    """Hash of the whole log; the same seed always gives the same hash."""

    failure: str
    inconclusive_reason: str
    log: tuple[str, ...]
    """Kept only for a failure."""

    @property
    def is_conclusive(self) -> bool:
        return not self.inconclusive_reason


class SeedRun(ABC, Generic[Stats]):
    """The run of one seed. A subclass supplies the phases, and makes all random draws.

    Changing the order of the draws changes what every seed does.
    """

    recovery_timeout_s = 150.0

    def __init__(self, seed: int, config: SimConfig) -> None:
        self.seed = seed
        self.cluster = SimCluster(seed, config)
        self._settled_s = 0.0

    @abstractmethod
    def run_with_faults(self) -> None:
        """Load the started cluster and inject faults. Safety is checked after every event."""

    @abstractmethod
    def heal(self) -> None:
        """End all faults and operator requests."""

    @abstractmethod
    def stats(self) -> Stats:
        """Return what the run has counted, also after a failure."""

    def problems(self) -> list[str]:
        """Return why the cluster is not healthy now."""
        return self.cluster.checker.problems()

    def after_recovery(self) -> None:
        """Run the checks that need a healthy cluster."""

    def check_history(self) -> None:
        """Check the safety rules that need the whole run, whether or not the cluster recovered."""

    def inconclusive_reason(self) -> str:
        """Return what the run achieved if that is too little to count as a pass, or else ""."""
        return ""

    def require_recovery(self) -> None:
        """Run until the cluster is healthy, or raise NotRecovered."""
        world = self.cluster.world
        world.run_while(lambda: bool(self.problems()), world.now + self.recovery_timeout_s)
        if problems := self.problems():
            raise NotRecovered(
                f"not recovered {self.recovery_timeout_s:.0f} s after the last fault: "
                f"{'; '.join(problems)}"
            )

    def run(self) -> Report[Stats]:
        try:
            self.cluster.start()
            self.run_with_faults()
            self.heal()
            failure = self._recover()
            self.check_history()
        except Exception as error:
            failure = "".join(traceback.format_exception(error)[-8:])
        world = self.cluster.world
        return Report(
            seed=self.seed,
            stats=self.stats(),
            simulated_s=world.now,
            events=world.events,
            settled_s=self._settled_s,
            fingerprint=hashlib.sha256("\n".join(world.log).encode()).hexdigest(),
            failure=failure and f"{failure.rstrip()}\n(at {world.now:.3f} s)",
            inconclusive_reason=self.inconclusive_reason(),
            log=tuple(world.log) if failure else (),
        )

    def _recover(self) -> str:
        """Return why the cluster did not recover or stay healthy, or ""."""
        healed_at = self.cluster.world.now
        try:
            try:
                self.require_recovery()
            finally:
                self._settled_s = self.cluster.world.now - healed_at
            self.after_recovery()
        except NotRecovered as error:
            return str(error)
        return ""


@dataclass(frozen=True, slots=True)
class Profile(Generic[Stats]):
    """A kind of seed that `make sim` offers."""

    command: str
    """The command that replays a seed, without `--seed`."""

    new_run: Callable[[int], SeedRun[Stats]]
    totals: Callable[[Sequence[Report[Stats]]], list[str]]
    """Returns the phrases of the summary line."""

    table: Callable[[Iterable[Stats]], Table] | None = None

    def run_seed(self, seed: int) -> Report[Stats]:
        return self.new_run(seed).run()


def simulate(
    profile: Profile[Stats], seeds: Sequence[int], processes: int, console: Console
) -> bool:
    """Run `seeds` and print a summary. Return True if all passed."""
    started_s = time.monotonic()
    arriving = map_seeds(profile.run_seed, seeds, processes)
    reports = collect_reports(arriving, len(seeds), profile.command, console)
    if profile.table is not None:
        console.print(profile.table(report.stats for report in reports))
    totals = ", ".join([plural(len(reports), "seed"), *profile.totals(reports)])
    slowest_s = max((report.settled_s for report in reports), default=0.0)
    failed = [report.seed for report in reports if report.failure]
    inconclusive = [
        report.seed for report in reports if not report.failure and not report.is_conclusive
    ]
    console.print(
        f"{totals}, in {time.monotonic() - started_s:.0f} s\n"
        f"slowest recovery: {slowest_s:.0f} s\n"
        f"failed: {failed or 'none'}; inconclusive: {inconclusive or 'none'}",
    )
    return all(map(has_passed, reports))


def replay(
    profile: Profile[Stats], seed: int, console: Console, hook: ClusterHook = no_hook
) -> bool:
    """Run one seed and print its verbose log. `hook` receives the cluster before it starts."""
    seed_run = profile.new_run(seed)
    seed_run.cluster.is_verbose = True
    hook(seed_run.cluster)
    report = seed_run.run()
    for line in seed_run.cluster.world.log:
        console.print(line, soft_wrap=True)
    print_verdict(report, profile.command, console, with_log=False)
    return has_passed(report)
