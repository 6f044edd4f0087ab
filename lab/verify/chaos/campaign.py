"""A chaos campaign: repeated runs until time is up or one fails, then shrinking of the failure."""

import asyncio
import contextlib
import itertools
import time
from dataclasses import replace
from functools import partial
from pathlib import Path

from agent.memory.io.dirty_tracker import probe_kernel
from cli.io.runner import run
from lab.containers.temporary_lab import has_etcd_and_powershell
from lab.deploy.etcd import installed_executable
from lab.deploy.pwsh.install import find_pwsh
from lab.net.fabric.layout import COMPOSE
from lab.verify.chaos.episodes import EPISODE_S, generate_schedule
from lab.verify.chaos.live_actions import Need
from lab.verify.chaos.shrinking import shrink_episodes, shrink_schedule
from lab.verify.scenarios.judged import live_runs
from lab.verify.scenarios.judged.live_runs import LiveEnvironment, Progress
from lab.verify.scenarios.judged.result import ChaosResult
from lab.verify.scenarios.judged.schedule import Schedule, parse_schedule
from lab.verify.scenarios.live_commands import RECOVER

MINUTE_S = 60.0
TRIES = 10
"""The maximum number of replays while shrinking a schedule."""

RUN_DURATION_S = 120.0
"""The maximum duration of one run."""

OVERHEAD_S = 20.0
"""The usual time to start a lab, to finish its last episode, and to check and stop it."""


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
    labs_max: int = 1,
    *,
    is_linux: bool = False,
) -> None:
    """Run chaos on up to `labs_max` live labs concurrently, for `minutes` in total.

    Each result is added to `results` as its lab ends, so an interruption loses none. The first
    failure cancels the other runs and is the last result.
    """
    budget = TimeBudget(minutes * MINUTE_S)
    pending = set[asyncio.Task[ChaosResult]]()
    began_s: dict[int, float] = {}
    try:
        while not (results and results[-1].failure):
            while len(pending) < labs_max and (duration_s := budget.reserve(seed)):
                note = env.note if labs_max == 1 else partial(_note_with_seed, env.note, seed)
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


def replay_schedule(schedule: Schedule, seed: int | None, env: LiveEnvironment) -> ChaosResult:
    result: ChaosResult = run(env.interruptible(live_runs.run_judged(seed or 0, schedule, env)))
    return result


# ---- shrinking


async def shrink_failure(
    result: ChaosResult, env: LiveEnvironment, tries: int | None
) -> tuple[Schedule, str]:
    """Return the smallest failing schedule that was found, and a description of it."""
    full = parse_schedule(result.schedule)
    if tries == 0:
        return full, "the full schedule"

    async def replay(schedule: Schedule) -> str:
        return (await live_runs.run_judged(result.seed, schedule, env)).failure

    if full.script().has_command(RECOVER):
        shrunk = await shrink_episodes(result, replay, tries or TRIES)
    else:
        shrunk = await shrink_schedule(result, replay, tries or TRIES)
    if shrunk is None:
        return full, "the full schedule; a replay did not reproduce the failure"
    return shrunk, "the minimized schedule"


def save_schedule(folder: Path, result: ChaosResult, schedule: Schedule, command: str = "") -> Path:
    """Write the schedule to a new script for `hvlab play`. Existing files are never overwritten.

    The script names the `command` that found the failure, by default `hvlab chaos`.
    """
    description, *head = schedule.head
    guest = " --guest linux" if schedule.script().creates_linux_vms else ""
    command = command or f"hvlab chaos --seed {result.seed} --fabric {result.fabric}{guest}"
    origin = f"# Found by {command}: {failure_summary(result)}"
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
