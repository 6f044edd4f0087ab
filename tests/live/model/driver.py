"""The lab under test: runs commands, interrupts them, and checks what they report."""

import asyncio
import contextlib
import inspect
import itertools
import shlex
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import ClassVar

from cli.errors import EXIT_INCONCLUSIVE, CliError, Unreachable
from cli.io.client import Client
from cli.paths import path
from lab.common.polling import Poll
from protocol.naming import file_name
from protocol.windows.personalities import Feature, Personality
from tests.live.model import names
from tests.live.model.batch import Batch, Result
from tests.live.model.checkpoints import Frozen
from tests.live.model.invariants import INVARIANTS, Files, Promises
from tests.live.model.lists import Lists
from tests.live.model.parents import Parents
from tests.live.model.refusals import Comparison
from tests.live.model.shell import Shell
from tests.live.model.snapshots import EXPORTS, STATE_DIR, Snapshot

TOPOLOGY = Path(__file__).with_name("lab.yaml")
SETTLE_TIMEOUT_S = 90.0
VIOLATION_TIMEOUT_S = 30.0
"""Less than a guest takes to fill its disk, which would hide that it began on a blank one."""

POLL_INTERVAL_S = 0.08
SETTLE_INTERVAL_S = 0.12
"""Longer, because each look takes seven requests and may read every file."""

SAN_DELAY = "100ms"
"""Stretches an operation, so that a kill or a cancellation falls inside it."""

BLOCKED_INTERVAL_S = 2.0
"""How often to ask whether a command waits for something that only a later step can bring."""

AT_ONCE = "ResiliencyDefaultPeriod=0 QuarantineThreshold=0 AutoBalancerMode=0"
"""The steps expect that VMs fail over and nodes rejoin at once, and that nothing else moves."""

Claim = Callable[[Lists], object]


@dataclass(frozen=True, kw_only=True)
class Interruption:
    """Something that happens `after_s` after a command has had its first visible effect."""

    after_s: float = 0.0
    is_fault: ClassVar[bool] = False

    async def apply(self, lab: "Lab") -> None:
        raise NotImplementedError


@dataclass(frozen=True)
class Export:
    """`folder` is what the command was given: a folder of this machine, or one on `volume`."""

    vm: str
    folder: str
    ledgers: list
    is_saved: bool
    volume: str = ""

    @property
    def path(self) -> str:
        return f"{self.folder}/{file_name(self.vm)}"


class Lab:
    """`snapshot`, `lists` and `files` are as of the last time that the lab had settled."""

    snapshot: Snapshot

    def __init__(self, folder: Path, personality: str = "2008r2") -> None:
        self.personality = personality
        self.folder = folder
        self.state_dir = folder / STATE_DIR
        self.random = Random(0)
        self.numbers = itertools.count(1)
        self.commands: list[str] = []
        self.promises = Promises()
        self.frozen = Frozen()
        self.parents = Parents()
        self.killed: set[str] = set()
        self.exports: list[Export] = []
        self.names: Sequence[str] = names.PLAIN
        """For VMs, folders and disks."""

        self.emphasis: dict[str, float] = {}
        """Factors for the weights of operations, by module."""

        self.backups: list[tuple[str, dict]] = []
        """Each backup's file, and `promises.vms` at the time."""

        self.backups_with_jobs: list[tuple[str, dict]] = []
        """Those of `backups` that have an open job, until one of them is restored."""

        self.interruption: Interruption | None = None
        """Applies to the next call of `run`."""

        self.failures = 0
        self.counts: Counter[str] = Counter()
        """How often the run reached each case that it is meant to cover."""

        self.refusals: Counter[str] = Counter()
        """The failed commands after which the lab was compared, by error code."""

        self.violation_timeout_s = VIOLATION_TIMEOUT_S
        self.shell = Shell(folder)
        self._is_snapshot_current = False
        self._regime: object = None
        self._batches: list[Batch] = []
        self._luns: dict[str, Path] = {}

    @property
    def lists(self) -> Lists:
        return self.snapshot.lists

    @property
    def files(self) -> Files:
        return self.snapshot.files

    def supports(self, feature: Feature) -> bool:
        return Personality(self.personality).supports(feature)

    def new_export_folder(self) -> Path:
        return self.folder / EXPORTS / str(next(self.numbers))

    async def start(self) -> None:
        # The second batch injects faults while the first waits for a command.
        self._batches += [await Batch.start(self.folder), await Batch.start(self.folder)]
        topology = self.folder / TOPOLOGY.name
        topology.write_text(f"{TOPOLOGY.read_text()}personality: '{self.personality}'\n")
        await self.up(str(topology))
        if self.supports(Feature.COMPUTE_RESILIENCY):
            await self.require(f"cluster set {AT_ONCE}")
        by_size = {image.stat().st_size: image for image in self.state_dir.glob("san/luns/*.img")}
        self._luns = {id: by_size[row.size_bytes] for id, row in (await self.fetch()).disks.items()}
        await self.check()

    async def close(self) -> None:
        """Stop the lab, and keep its logs and LUNs."""
        self.shell.close()
        with contextlib.suppress(AssertionError, IndexError, OSError):
            await self._batches[1].run("down --keep --power-cut")
        for batch in self._batches:
            await batch.close()

    async def up(self, arguments: str = "--name model") -> None:
        url = (await self.require(f"up {arguments}")).answer["api"]
        self._api = Client(url)
        self.shell.use_api(url)
        self.killed.clear()

    async def back_up(self) -> None:
        file = f"backup{next(self.numbers)}.bak"
        await self.require(f"cluster backup {file}")
        self.backups.append((file, dict(self.promises.vms)))

    async def attempt(self, command: str) -> Result:
        """Run a command without checking its effect, also while another is running."""
        return await self._run(self._batches[1], command)

    async def require(self, command: str) -> Result:
        """Run a command that does not depend on the cluster's state, and so must succeed."""
        result = await self.attempt(command)
        assert result, f"hvlab {command} failed: {result.message}"
        return result

    async def insist(self, command: str, holds: Claim) -> None:
        """Repeat a command until the lab shows its effect."""
        async for _ in Poll(SETTLE_TIMEOUT_S, 5 * POLL_INTERVAL_S):
            if await self.run(command, holds) or holds(await self.settle()):
                return
        raise AssertionError(f"hvlab {command} keeps failing")

    async def run(
        self, command: str, holds: Claim = lambda now: True, shows: Claim = lambda now: True
    ) -> Result:
        """Run a command. Check what it has reported or, if it fails, that nothing has changed.

        `holds` must be true whatever else happens. A failover can undo `shows`, so it is not
        checked if a node or the coordinator came or went, be it by a kill or through CPU load.
        """
        interruption, self.interruption = self.interruption, None
        had_fault = interruption is not None and interruption.is_fault
        before = await self._begin()
        result = await self._run_interrupted(command, interruption)
        if result:
            await self._check_claims(command, holds, shows, had_fault)
        else:
            await self._check_unchanged(command, result, before, had_fault)
        return result

    async def run_cmdlet(
        self, command: str, holds: Claim = lambda now: True, is_invalid: bool = False
    ) -> Result:
        """Like `run`, in PowerShell. One that `is_invalid` on purpose may end in a usage error."""
        before = await self._begin()
        result = await self._run(self.shell, command, is_invalid=is_invalid)
        self.counts["cmdlets"] += 1
        if result:
            await self._check_claims(command, holds, shows=holds, had_fault=False)
        else:
            await self._check_unchanged(command, result, before, had_fault=False)
        return result

    async def _begin(self) -> Snapshot:
        if not self._is_snapshot_current:
            await self.settle()
        return self.snapshot

    async def _check_claims(
        self, command: str, holds: Claim, shows: Claim, had_fault: bool
    ) -> None:
        now = await (self.settle() if had_fault else self.fetch())
        broken = next((claim for claim in (holds, shows) if not claim(now)), None)
        if broken and (had_fault or await self.was_disturbed()):
            broken = None if holds(self.lists) else holds
        assert not broken, (
            f"`{command}` succeeded, but this is false: {inspect.getsource(broken).strip()}"
        )

    async def _check_unchanged(
        self, command: str, result: Result, before: Snapshot, had_fault: bool
    ) -> None:
        def changes(after: Snapshot) -> Iterator[str]:
            for change in Comparison(before, after, result.error_code, had_fault).differences():
                yield f"`{command}` failed with {result.error_code}, yet {change}"

        self.failures += 1
        if result.may_have_happened:
            self.counts[f"not compared ({result.error_code})"] += 1
            return
        await self.settle(changes)
        self.refusals[result.error_code] += 1
        self.counts["refusals on full volumes"] += bool(before.lists.fillers)

    async def was_disturbed(self) -> bool:
        """Return whether a node or the coordinator came or went since the last `check`."""
        return (await self.settle()).regime != self._regime

    async def _run_interrupted(self, command: str, interruption: Interruption | None) -> Result:
        if interruption:
            await self.require(f"fault slow san --delay {SAN_DELAY}")
        running = asyncio.create_task(
            self._run(self._batches[0], command, background=interruption is not None)
        )
        try:
            if interruption:
                async for _ in Poll(2.0, POLL_INTERVAL_S):
                    if running.done() or (await self.fetch()).progress != self.lists.progress:
                        break
                await asyncio.wait([running], timeout=interruption.after_s)
                await interruption.apply(self)
                await self.require("fault slow san --delay 0")
            return await self._wait_unless_blocked(command, running)
        finally:
            running.cancel()

    async def _wait_unless_blocked(self, command: str, running: asyncio.Task[Result]) -> Result:
        """Stop a command whose VM cannot run. It would wait two minutes, and be inconclusive."""
        times_blocked = 0
        while times_blocked < 2:
            await asyncio.wait([running], timeout=BLOCKED_INTERVAL_S)
            if running.done():
                return running.result()
            now = await self.fetch()
            waiting = now.blocked_vms() & set(shlex.split(command))
            is_blocked = waiting and not now.unsettled(self.killed)
            times_blocked = times_blocked + 1 if is_blocked else 0
        running.cancel()
        await asyncio.wait([running])
        await self._batches[0].close()
        self._batches[0] = await Batch.start(self.folder)
        self.commands.append(f"# stopped waiting for: {command}")
        return Result(EXIT_INCONCLUSIVE, {"error": {"code": "inconclusive"}})

    async def _run(
        self,
        runner: Batch | Shell,
        command: str,
        background: bool = False,
        is_invalid: bool = False,
    ) -> Result:
        self._is_snapshot_current = False
        line = len(self.commands)
        self.commands.append(f"{runner.program} {command}{' &' if background else ''}")
        result = await runner.run(command)
        if not result:
            self.commands[line] += f"  # exit {result.code}, {result.error_code}: {result.message}"
            assert is_invalid or not result.is_misuse, self.commands[line]
            assert "internal error" not in result.message.lower(), self.commands[line]
        return result

    async def jobs(self) -> list[dict]:
        """Return the jobs that were opened since the lab last settled."""
        jobs = await self._api.get("/jobs")
        return [job for job in jobs if job not in self.lists.jobs]

    async def events(self) -> list[dict]:
        return await self._api.get("/log")

    async def fetch(self) -> Lists:
        """Return the lists as they are now, or as soon as a coordinator answers."""
        async for _ in Poll(SETTLE_TIMEOUT_S, POLL_INTERVAL_S):
            with contextlib.suppress(Unreachable):
                return await Lists.fetch(self._api)
        return await Lists.fetch(self._api)

    async def settle(self, *checks: Callable[[Snapshot], Iterable[str]]) -> Lists:
        """Wait until nothing is changing and the checks find no violation.

        They get time too, because clean-up runs in the background and the reads are not atomic.
        """
        deadline = None
        async for _ in Poll(SETTLE_TIMEOUT_S, SETTLE_INTERVAL_S):
            try:
                lists = await self.fetch()
                if problems := lists.unsettled(self.killed):
                    continue
                snapshot = Snapshot.read(lists, await self._merging(lists), self.folder, self._luns)
            except (CliError, AssertionError, FileNotFoundError) as error:
                problems = [str(error)]
                continue
            problems = [problem for check in checks for problem in check(snapshot)]
            if not problems:
                self.snapshot, self._is_snapshot_current = snapshot, True
                return lists
            deadline = deadline or time.monotonic() + self.violation_timeout_s
            if time.monotonic() > deadline:
                break
        raise AssertionError("\n".join(problems))

    async def _merging(self, lists: Lists) -> frozenset[str]:
        trees = [await self._api.get(path("vms", name, "checkpoints")) for name in lists.vms]
        return frozenset(tree["vm"] for tree in trees if tree["merge_pending"] or tree["job"])

    async def check(self) -> None:
        """End a step: check the invariants, and make what is there now the next promises."""
        if not self._is_snapshot_current or any(self.violations(self.snapshot)):
            await self.settle(self.violations)
        self._regime = self.lists.regime
        self.frozen.record(self.lists, self.files)
        self.parents.record(self.snapshot)
        self.promises.record(self.lists, self.files)

    def violations(self, snapshot: Snapshot) -> Iterator[str]:
        for invariant in (*INVARIANTS, self.frozen.changes):
            yield from invariant(self.promises, snapshot.lists, snapshot.files)
        yield from self.parents.changes(snapshot)
        yield from snapshot.hidden_parents()
        yield from snapshot.ambiguous_files()
