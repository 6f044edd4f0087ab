"""A chaos campaign: repeated runs until time is up or one fails, then shrinking of the failure."""

import asyncio
import contextlib
import itertools
import math
import time
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from agent.memory.io.dirty_tracker import probe_kernel
from cli.io.runner import run
from cli.pwsh.io.install import find_pwsh
from lab.containers.temporary_lab import has_etcd_and_powershell
from lab.deploy.etcd import installed_executable
from lab.net.fabric.layout import COMPOSE
from lab.verify.chaos import simulated
from lab.verify.chaos.episodes import EPISODE_S, generate_schedule
from lab.verify.chaos.live_actions import Need
from lab.verify.chaos.shrinking import shrink_episodes, shrink_schedule
from lab.verify.scenarios.judged import live_runs
from lab.verify.scenarios.judged.live_runs import LiveEnvironment, Progress
from lab.verify.scenarios.judged.result import ChaosResult
from lab.verify.scenarios.judged.schedule import Schedule, as_timed_lines, parse_schedule
from lab.verify.scenarios.live.lab import DELAY_S, THRESHOLD
from lab.verify.scenarios.live_commands import RECOVER
from lab.verify.simulation.cluster import SimConfig
from lab.verify.simulation.seed_pool import map_seeds

MINUTE_S = 60.0
SIMULATED_TRIES, LIVE_TRIES = 500, 10
"""The maximum number of replays while shrinking a schedule."""

SEEDS_PER_CANDIDATE = 5
"""The number of seeds with which a candidate schedule is replayed before it is rejected."""

REPRODUCTION_SEEDS = 10
"""The number of seeds tried to reproduce a live failure in simulation."""


RUN_DURATION_S = 120.0
"""The maximum duration of one run."""

OVERHEAD_S = 20.0
"""The usual time to start a lab, to finish its last episode, and to check and stop it."""


def run_simulated_campaign(
    seed: int, minutes: float, processes: int
) -> tuple[int, Iterator[ChaosResult]]:
    """Return the number of simulated runs that fill `minutes`, and an iterator of their results."""
    count = math.ceil(minutes * MINUTE_S / simulated.RUN_DURATION_S)
    run_seed = partial(
        simulated.run_seed, duration_s=min(simulated.RUN_DURATION_S, minutes * MINUTE_S)
    )
    return count, map_seeds(run_seed, range(seed, seed + count), min(processes, count))


class TimeBudget:
    """Divides a campaign's time among its labs, including their starts and ends."""

    def __init__(self, total_s: float) -> None:
        self._remaining_s = total_s
        self._overhead_s = OVERHEAD_S
        self._reserved: dict[int, tuple[float, float]] = {}
        """By seed: the time for the schedule, and the overhead that was expected."""

    def reserve(self, seed: int) -> float | None:
        """Return the time for a lab's schedule, or None if no episode fits. One lab always runs."""
        duration_s = min(self._remaining_s - self._overhead_s, RUN_DURATION_S)
        if duration_s < EPISODE_S:
            if self._reserved:
                return None
            duration_s = min(self._remaining_s, EPISODE_S)
        self._reserved[seed] = (duration_s, self._overhead_s)
        self._remaining_s -= duration_s + self._overhead_s
        return duration_s

    def settle(self, seed: int, took_s: float) -> None:
        duration_s, expected_s = self._reserved[seed]
        self._remaining_s += duration_s + expected_s - took_s
        self._overhead_s = max(OVERHEAD_S, took_s - duration_s)


async def run_live_campaign(
    seed: int,
    minutes: float,
    env: LiveEnvironment,
    results: list[ChaosResult],
    at_once: int = 1,
    *,
    is_linux: bool = False,
) -> None:
    """Run chaos on up to `at_once` live labs concurrently, for `minutes` in total.

    Each result is added to `results` as its lab ends, so an interruption loses none. The first
    failure cancels the other runs and is the last result.
    """
    budget = TimeBudget(minutes * MINUTE_S)
    pending = set[asyncio.Task[ChaosResult]]()
    began_s: dict[int, float] = {}
    try:
        while not (results and results[-1].failure):
            while len(pending) < at_once and (duration_s := budget.reserve(seed)):
                note = env.note if at_once == 1 else partial(_note_with_seed, env.note, seed)
                work = _run_seed(seed, duration_s, replace(env, note=note), is_linux=is_linux)
                pending.add(asyncio.create_task(work))
                began_s[seed] = time.monotonic()
                seed += 1
            if not pending:
                break
            finished, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
            ended = (task.result() for task in finished)
            for result in sorted(ended, key=lambda result: bool(result.failure)):
                results.append(result)
                budget.settle(result.seed, time.monotonic() - began_s[result.seed])
                reason = failure_summary(result) if result.failure else result.doubt
                env.note(f"seed {result.seed}: {result.verdict.value}{reason and ': '}{reason}")
    finally:
        for task in pending:
            task.cancel()
        await asyncio.gather(*pending, return_exceptions=True)


async def _run_seed(
    seed: int, duration_s: float, env: LiveEnvironment, *, is_linux: bool
) -> ChaosResult:
    if env.fabric.name == COMPOSE:
        has_etcd, has_powershell = await asyncio.to_thread(has_etcd_and_powershell)
    else:
        has_etcd = bool(installed_executable())
        has_powershell = bool(find_pwsh())
    installed = []
    for need, program, is_installed in (
        (Need.STANDBY, "etcd", has_etcd),
        (Need.POWERSHELL, "PowerShell", has_powershell),
    ):
        if is_installed:
            installed.append(need)
        else:
            env.note(f"{program} is not installed, so the faults that need it are left out")
    # Containers and Linux guests need a permission for post-copy that the lab may not have.
    if env.fabric.name != COMPOSE and not is_linux and probe_kernel() is None:
        installed.append(Need.POST_COPY)
    else:
        env.note("post-copy is left out: it needs synthetic guests, Linux 6.7 and no containers")
    schedule = generate_schedule(seed, duration_s, installed, is_linux=is_linux)
    env.note(schedule.head[-1])
    return await live_runs.run_judged(seed, schedule, env, duration_s)


def _note_with_seed(note: Progress, seed: int, text: str) -> None:
    """Report progress, prefixed with the seed of the run."""
    note(f"seed {seed} {text}")


def replay_schedule(
    schedule: Schedule, seed: int | None, env: LiveEnvironment | None
) -> ChaosResult:
    """Replay a schedule on a live lab, or in simulation if `env` is None."""
    if env is None:
        return simulated.replay(schedule, seed)
    result: ChaosResult = run(env.interruptible(live_runs.run_judged(seed or 0, schedule, env)))
    return result


def until_failure(results: Iterable[ChaosResult]) -> Iterator[ChaosResult]:
    """Yield results up to and including the first failure."""
    for result in results:
        yield result
        if result.failure:
            return


# ---- shrinking


async def shrink_failure(
    result: ChaosResult, env: LiveEnvironment | None, tries: int | None
) -> tuple[Schedule, str]:
    """Return the smallest failing schedule that was found, and a description of it.

    A live failure is shrunk in simulation if it can be reproduced there.
    """
    if tries == 0:
        return parse_schedule(result.schedule), "the full schedule"

    async def in_simulation(schedule: Schedule) -> str:
        return simulated.replay(schedule).failure

    async def on_a_lab(schedule: Schedule) -> str:
        assert env is not None
        return (await live_runs.run_judged(result.seed, schedule, env)).failure

    script = parse_schedule(result.schedule).script()
    where = ""
    if env is None:
        shrunk = await shrink_schedule(
            result, in_simulation, tries or SIMULATED_TRIES, SEEDS_PER_CANDIDATE
        )
    elif script.has_command(RECOVER):
        shrunk = await shrink_episodes(result, on_a_lab, tries or LIVE_TRIES)
    elif (
        script.first_live_line is None
        and (reproduced := _reproduce_in_simulation(result)) is not None
    ):
        shrunk = await shrink_schedule(
            reproduced, in_simulation, tries or SIMULATED_TRIES, SEEDS_PER_CANDIDATE
        )
        where = f" in simulation, where it fails with: {failure_summary(reproduced)}"
    else:
        shrunk = await shrink_schedule(result, on_a_lab, tries or LIVE_TRIES)
    if shrunk is None:
        return parse_schedule(
            result.schedule
        ), "the full schedule; a replay did not reproduce the failure"
    return shrunk, f"the minimized schedule{where}"


def _reproduce_in_simulation(result: ChaosResult) -> ChaosResult | None:
    """Try to reproduce a live failure in simulation, with times scaled to its longer leases."""
    timing, known = SimConfig().timing, parse_schedule(result.schedule)
    time_scale = timing.delay_s * timing.threshold / (DELAY_S * THRESHOLD)
    lines = tuple(as_timed_lines(known.lines, time_scale))
    for seed in range(REPRODUCTION_SEEDS):
        reproduced = simulated.replay(Schedule((*known.head, f"with noise on seed {seed}"), lines))
        if reproduced.failure:
            return reproduced
    return None


def save_schedule(folder: Path, result: ChaosResult, schedule: Schedule) -> Path:
    """Write the schedule to a new script for `hvlab play`. Existing files are never overwritten."""
    description, *head = schedule.head
    guest = " --guest linux" if schedule.script().creates_linux_vms else ""
    origin = (
        f"# Found by hvlab chaos --seed {result.seed} --fabric {result.fabric}{guest}: "
        f"{failure_summary(result)}"
    )
    text = Schedule((description, origin, *head), schedule.lines).text()
    for number in itertools.count(1):
        suffix = "" if number == 1 else f"-{number}"
        path = folder / f"chaos-{result.fabric}-{result.seed}{suffix}.script"
        with contextlib.suppress(FileExistsError), path.open("x", encoding="utf-8") as file:
            file.write(text)
            return path
    raise AssertionError("unreachable: the counter never ends")


def failure_summary(result: ChaosResult) -> str:
    """Return the last line of the failure text, which for a traceback names the exception."""
    return result.failure.splitlines()[-1].strip()
