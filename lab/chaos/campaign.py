"""A chaos campaign: repeated runs until time is up or one fails, then shrinking of the failure."""

import asyncio
import contextlib
import itertools
import math
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from cli.errors import BadWords
from cli.io.runner import run
from lab.chaos import labs, simulated
from lab.chaos.labs import Ground, Note
from lab.chaos.life import Life
from lab.chaos.replay import Replay
from lab.chaos.schedule import Schedule, at_times, read_schedule
from lab.chaos.shrinking import smallest
from lab.scenarios.conditions import Reached
from lab.scenarios.live.lab import DELAY_S, THRESHOLD
from lab.scenarios.playing import file_of, read
from lab.scenarios.triggers import Trigger
from lab.simulation.cluster import Setting
from lab.simulation.runners.display import played

MINUTE_S = 60.0
SIMULATED_TRIES, REAL_TRIES = 500, 10
"""The maximum number of replays while shrinking a schedule."""

CHANCES = 5
"""The number of seeds with which a candidate schedule is replayed before it is rejected."""

OTHER_SEEDS = 10
"""The number of seeds tried to reproduce a live failure in simulation."""


def in_simulated_time(seed: int, minutes: float, processes: int) -> tuple[int, Iterator[Life]]:
    """Return the number of simulated runs that fill `minutes`, and an iterator of their results."""
    count = math.ceil(minutes * MINUTE_S / simulated.LIFE_S)
    lived = partial(simulated.lived, lasts_s=min(simulated.LIFE_S, minutes * MINUTE_S))
    return count, played(lived, range(seed, seed + count), min(processes, count))


async def on_labs(seed: int, minutes: float, ground: Ground, at_once: int = 1) -> list[Life]:
    """Run chaos on up to `at_once` live labs concurrently, for `minutes` in total.

    The first failure cancels the other runs and is the last result.
    """
    left_s, seeds = minutes * MINUTE_S, itertools.count(seed)
    lives, going = list[Life](), set[asyncio.Task[Life]]()
    try:
        while left_s > 0 or going:
            while left_s > 0 and len(going) < at_once:
                lasts_s = min(left_s, labs.LIFE_S)
                number = next(seeds)
                note = ground.note if at_once == 1 else partial(_note, ground.note, number)
                life = _on_a_lab(number, lasts_s, replace(ground, note=note))
                going.add(asyncio.create_task(life))
                left_s -= lasts_s
            ended, going = await asyncio.wait(going, return_when=asyncio.FIRST_COMPLETED)
            lives += sorted((task.result() for task in ended), key=lambda life: bool(life.trouble))
            if lives[-1].trouble:
                break
    finally:
        for task in going:
            task.cancel()
        await asyncio.gather(*going, return_exceptions=True)
    return lives


def _note(note: Note, seed: int, words: str) -> None:
    """Report progress, prefixed with the seed of the run."""
    note(f"seed {seed} {words}")


async def _on_a_lab(seed: int, lasts_s: float, ground: Ground) -> Life:
    head = labs.head_of(seed)
    return await labs.lived(seed, head, labs.maker_for(head, seed, lasts_s), ground)


def again(schedule: Schedule, seed: int | None, ground: Ground | None) -> Life:
    """Replay a schedule on a live lab, or in simulation if `env` is None."""
    if ground is None:
        return simulated.replayed(schedule, seed)
    life: Life = run(ground.in_order(labs.lived(seed or 0, schedule, Replay(schedule), ground)))
    return life


def schedule_of(path: Path, *, is_real: bool) -> Schedule:
    """Load a schedule from a script file. Raises a usage error if a line cannot be replayed."""
    for line in read(path).lines:
        match line.when:
            case float() | Trigger((Reached(),)):
                continue
            case _ if is_real:
                raise BadWords(
                    f"{file_of(path)}, line {line.number}: on a live lab, chaos can replay only "
                    "timed lines and triggers on migration steps: use hvlab play"
                )
    return read_schedule(file_of(path).read_text(encoding="utf-8"))


def until_broken(lives: Iterable[Life]) -> Iterator[Life]:
    """Yield results up to and including the first failure."""
    for life in lives:
        yield life
        if life.trouble:
            return


# ---- shrinking


async def shrunk(life: Life, ground: Ground | None, tries: int | None) -> tuple[Schedule, str]:
    """Return the smallest failing schedule that was found, and a description of it.

    A live failure is shrunk in simulation if it can be reproduced there.
    """
    if tries == 0:
        return read_schedule(life.schedule), "the full schedule"

    async def in_simulation(schedule: Schedule) -> str:
        return simulated.replayed(schedule).trouble

    async def on_a_lab(schedule: Schedule) -> str:
        assert ground is not None
        return (await labs.lived(life.seed, schedule, Replay(schedule), ground)).trouble

    where = ""
    if ground is None:
        found = await smallest(life, in_simulation, tries or SIMULATED_TRIES, CHANCES)
    elif (told := _simulated_too(life)) is not None:
        found = await smallest(told, in_simulation, tries or SIMULATED_TRIES, CHANCES)
        where = f" in simulation, where it fails with: {first_line(told)}"
    else:
        found = await smallest(life, on_a_lab, tries or REAL_TRIES)
    if found is None:
        return read_schedule(
            life.schedule
        ), "the full schedule; a replay did not reproduce the failure"
    return found, f"the minimized schedule{where}"


def _simulated_too(life: Life) -> Life | None:
    """Try to reproduce a live failure in simulation, with times scaled to its longer leases."""
    timing, known = Setting().timing, read_schedule(life.schedule)
    slower = timing.delay_s * timing.threshold / (DELAY_S * THRESHOLD)
    lines = tuple(at_times(known.lines, slower))
    for seed in range(OTHER_SEEDS):
        told = simulated.replayed(Schedule((*known.head, f"with noise on seed {seed}"), lines))
        if told.trouble:
            return told
    return None


def save(folder: Path, life: Life, schedule: Schedule) -> Path:
    """Write the schedule to a new script for `hvlab play`. Existing files are never overwritten."""
    promise, *head = schedule.head
    found = f"# Found by hvlab chaos --seed {life.seed} --fabric {life.fabric}: {first_line(life)}"
    text = Schedule((promise, found, *head), schedule.lines).text()
    for number in itertools.count(1):
        more = "" if number == 1 else f"-{number}"
        path = folder / f"chaos-{life.fabric}-{life.seed}{more}.script"
        with contextlib.suppress(FileExistsError), path.open("x", encoding="utf-8") as file:
            file.write(text)
            return path
    raise AssertionError("unreachable: the counter never ends")


def first_line(life: Life) -> str:
    """Return the last line of the failure text, which for a traceback names the exception."""
    return life.trouble.splitlines()[-1].strip()
