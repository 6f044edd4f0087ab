"""Shrinking of a failing schedule to the few commands that cause the failure."""

import itertools
import math
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import TypeVar

from lab.verify.scenarios.judged.result import UNHEALTHY, ChaosResult, normalize_reason
from lab.verify.scenarios.judged.schedule import (
    Schedule,
    as_timed_lines,
    group_with_undo,
    join_episodes,
    parse_schedule,
    split_episodes,
    with_heal_commands,
)
from lab.verify.scenarios.script_checks import find_error

T = TypeVar("T")
HEAL_DELAY_S = 30.0
"""In a replay, faults that are still active are healed this long after the original failure."""

Replayer = Callable[[Schedule], Awaitable[str]]
"""Replays a schedule and returns its failure text, which is empty if it passed."""


async def minimize(
    items: Sequence[T], is_enough: Callable[[tuple[T, ...]], Awaitable[bool]]
) -> tuple[T, ...]:
    """Return a subset for which `is_enough` holds and from which no single item can be removed.

    This is delta debugging (Zeller and Hildebrandt, Simplifying and Isolating Failure-Inducing
    Input, 2002), testing complements only.
    """
    enough, parts = tuple(items), 2
    while len(enough) > 1:
        size = math.ceil(len(enough) / parts)
        for at in range(0, len(enough), size):
            candidate = enough[:at] + enough[at + size :]
            if await is_enough(candidate):
                enough, parts = candidate, max(parts - 1, 2)
                break
        else:
            if size == 1:
                break
            parts = min(2 * parts, len(enough))
    return enough


def failure_kind(failure: str) -> str:
    """Return the key by which two failures count as the same."""
    return UNHEALTHY if failure.startswith(UNHEALTHY) else normalize_reason(failure)


async def shrink_schedule(
    result: ChaosResult, replay: Replayer, tries: int, seeds: int = 1
) -> Schedule | None:
    """Return the smallest schedule found in `tries` replays that fails in the same way as `result`.

    Return None if the full schedule does not reproduce the failure. Removing a line changes all
    later random draws, so a candidate is accepted if it fails with any of `seeds` seeds.
    """
    kind, tries_left, schedule = (
        failure_kind(result.failure),
        tries,
        parse_schedule(result.schedule),
    )
    schedule = schedule.with_lines(
        with_heal_commands(schedule.lines, result.duration_s + HEAL_DELAY_S)
    )

    async def fails(lines: Iterable[str]) -> bool:
        nonlocal schedule, tries_left
        candidate = schedule.with_lines(lines)
        if find_error(candidate.script()) is not None:
            return False
        for variant in (candidate, *map(candidate.with_seed, range(seeds - 1))):
            tries_left -= 1
            if tries_left >= 0 and failure_kind(await replay(variant)) == kind:
                schedule = variant
                return True
        return False

    if not await fails(as_timed_lines(schedule.lines)) and not await fails(schedule.lines):
        return None
    lines = schedule.lines
    await minimize([*group_with_undo(lines)], lambda groups: fails(_select(lines, groups)))
    return schedule


async def shrink_episodes(result: ChaosResult, replay: Replayer, tries: int) -> Schedule | None:
    """As `shrink_schedule`, for a schedule of episodes. The first creates the VMs, and stays.

    A run is judged after each episode, so the last one alone usually fails.
    """
    schedule = parse_schedule(result.schedule)
    set_up, *episodes = split_episodes(as_timed_lines(schedule.lines))
    smallest = None
    replays = itertools.count(1)

    async def fails(kept: Iterable[Sequence[str]]) -> bool:
        nonlocal smallest
        candidate = schedule.with_lines(join_episodes([set_up, *kept]))
        if next(replays) > tries:
            return False
        is_same = failure_kind(await replay(candidate)) == failure_kind(result.failure)
        smallest = candidate if is_same else smallest
        return is_same

    if not episodes:
        return schedule
    *earlier, last = episodes
    if await fails([last]):
        earlier = []
    elif earlier and await fails(episodes):
        earlier = list(await minimize(earlier, lambda kept: fails([*kept, last])))
    else:
        return None
    await minimize(
        [*group_with_undo(last)], lambda groups: fails([*earlier, _select(last, groups)])
    )
    return smallest


def _select(lines: Sequence[str], groups: Iterable[tuple[int, ...]]) -> list[str]:
    return [lines[index] for index in sorted(index for group in groups for index in group)]
