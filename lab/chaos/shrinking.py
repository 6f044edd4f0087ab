"""Shrinking of a failing schedule to the few commands that cause the failure."""

import math
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import TypeVar

from lab.chaos.life import NOT_WELL, Life, cause
from lab.chaos.schedule import Schedule, at_times, healed, in_groups, read_schedule
from lab.scenarios.script_checks import mistake

T = TypeVar("T")
HEALED_AFTER_S = 30.0
"""In a replay, faults that are still active are healed this long after the original failure."""

TroubleOf = Callable[[Schedule], Awaitable[str]]
"""Replays a schedule and returns its failure text, which is empty if it passed."""


async def least(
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
            fewer = enough[:at] + enough[at + size :]
            if await is_enough(fewer):
                enough, parts = fewer, max(parts - 1, 2)
                break
        else:
            if size == 1:
                break
            parts = min(2 * parts, len(enough))
    return enough


def kind_of(trouble: str) -> str:
    """Return the key by which two failures count as the same."""
    return NOT_WELL if trouble.startswith(NOT_WELL) else cause(trouble)


async def smallest(
    life: Life, trouble_of: TroubleOf, tries: int, chances: int = 1
) -> Schedule | None:
    """Return the smallest schedule found in `tries` replays that fails in the same way as `result`.

    Return None if the full schedule does not reproduce the failure. Removing a line changes all
    later random draws, so a candidate is accepted if it fails with any of `seeds` seeds.
    """
    kind, left, found = kind_of(life.trouble), tries, read_schedule(life.schedule)
    found = found.with_lines(healed(found.lines, life.played_s + HEALED_AFTER_S))

    async def fails(lines: Iterable[str]) -> bool:
        nonlocal found, left
        fewer = found.with_lines(lines)
        if mistake(fewer.script()) is not None:
            return False
        for one in (fewer, *map(fewer.with_seed, range(chances - 1))):
            left -= 1
            if left >= 0 and kind_of(await trouble_of(one)) == kind:
                found = one
                return True
        return False

    if not await fails(at_times(found.lines)) and not await fails(found.lines):
        return None
    lines = found.lines

    def of(groups: Iterable[tuple[int, ...]]) -> Iterable[str]:
        return [lines[place] for place in sorted(place for group in groups for place in group)]

    await least([*in_groups(lines)], lambda groups: fails(of(groups)))
    return found
