"""Linearizability of each disk block, which is part of I4.

The accesses to a block are linearizable if they can be ordered, each within its own interval, so
that every read returns the preceding write. Guests checksum what they write, so written values are
unique. No search for an order is then needed: it is enough to compare the zones in which the values
were current (Gibbons and Korach, Testing Shared Memories, SIAM Journal on Computing 26, 1997;
Golab, Li and Shah, Analyzing Consistency Properties for Fun and Profit, PODC 2011).

An unacknowledged write may or may not have taken effect, and counts only if its value was read. It
must then have taken effect before the next copy of the VM completed its first access, because the
old copy is fenced from that point on.

A Linux guest's values are not unique. Once a value returns, only the rule in `writes.py` applies.
"""

import math
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

import xxhash

from lab.verify.checker.finding import Counterexample, counterexample
from lab.verify.checker.record import Access

ZEROS = frozenset(xxhash.xxh64_hexdigest(bytes(size)) for size in range(512, 2**16 + 1, 512))
"""The values that blocks of zeros have in a live record."""


def describe_value(value: str) -> str:
    return "zeros" if not value or value in ZEROS else value


@dataclass(frozen=True, slots=True)
class Zone:
    """The zone of one value: the block held it by `entered_s`, and still at `left_s` or later.

    `entered` and `left` are the accesses that show this. The value was being written from `since_s`
    to `until_s`.
    """

    value: str
    entered_s: float
    left_s: float
    entered: Access
    left: Access
    since_s: float
    until_s: float
    is_repeated: bool
    """The value was written more than once."""

    @property
    def is_forward(self) -> bool:
        """Whether the block certainly held the value for an interval, and not only for an
        instant.
        """
        return self.entered_s < self.left_s


def find_nonlinearizable(
    where: str, accesses: Sequence[Access], replaced_s: Mapping[str, float], is_complete: bool
) -> Iterator[Counterexample]:
    """Check the accesses to one block, unless an earlier value was written to it again."""
    zones = [*find_zones(accesses, replaced_s, is_complete)]
    if has_rewritten_value(zones):
        return
    read_early = [zone for zone in zones if zone.entered_s < zone.since_s]
    if accesses[0].repeats and (read_early or not is_complete):
        return  # an unobserved write, or the initial content, may have had the same value
    for zone in read_early:
        text = f"{where} held {describe_value(zone.value)} before that value was written"
        yield counterexample(text, zone.entered, zone.left, at_s=zone.entered_s)
    for zone, other in find_conflicts(zones):
        text = (
            f"{where} holds {describe_value(zone.value)} again after it was overwritten with "
            f"{describe_value(other.value)}"
        )
        lines = (zone.entered, other.entered, other.left, zone.left)
        yield counterexample(text, *lines, at_s=zone.left_s)


def replacement_times(accesses: Iterable[Access]) -> dict[str, float]:
    """Return for each copy when another copy of its VM first completed an access, if that was after
    its own last request, and else infinity.
    """
    last_request_s: dict[str, float] = {}
    copies: dict[str, str] = {}
    first_reply_s: defaultdict[str, dict[str, float]] = defaultdict(dict)
    for line in accesses:
        copies[line.copy] = line.vm
        last_request_s[line.copy] = max(last_request_s.get(line.copy, line.began_s), line.began_s)
        if line.ended_s is not None:
            replies = first_reply_s[line.vm]
            replies[line.copy] = min(replies.get(line.copy, line.ended_s), line.ended_s)
    return {
        copy: min(
            (
                at_s
                for other, at_s in first_reply_s[vm].items()
                if other != copy and at_s > last_request_s[copy]
            ),
            default=math.inf,
        )
        for copy, vm in copies.items()
    }


def find_zones(
    accesses: Iterable[Access], replaced_s: Mapping[str, float], is_complete: bool = True
) -> Iterator[Zone]:
    """Yield the zone of each value of a block.

    A value without an observed write is the initial one. If writes were missed (`is_complete` is
    false), it may instead have been written at any time before its first read.
    """
    writes: defaultdict[str, list[Access]] = defaultdict(list)
    reads: defaultdict[str, list[Access]] = defaultdict(list)
    for line in accesses:
        if line.does == "writes":
            writes[line.value].append(line)
        elif line.ended_s is not None:
            reads[line.value].append(line)
    for value in dict.fromkeys([*writes, *reads]):
        requested, seen = writes[value], reads[value]
        done = [line for line in requested if line.ended_s is not None]
        ends_s = [
            replaced_s.get(line.copy, math.inf) if line.ended_s is None else line.ended_s
            for line in requested
        ]
        if not done and requested and seen:
            # One of the unacknowledged writes took effect, but it is unknown which.
            done = [replace(min(requested, key=_began), ended_s=max(ends_s))]
        if requested and not done:
            continue
        entered, left = min([*done, *seen], key=_ended), max([*done, *seen], key=_began)
        yield Zone(
            value,
            entered_s=_ended(entered) if done or not is_complete else -math.inf,
            left_s=left.began_s,
            entered=entered,
            left=left,
            since_s=min(map(_began, requested), default=-math.inf),
            until_s=max(ends_s, default=-math.inf),
            is_repeated=len(requested) > 1,
        )


def has_rewritten_value(zones: Iterable[Zone]) -> bool:
    """Return whether a value was written again after or during the write of another one."""
    any_s = repeated_s = -math.inf
    for zone in sorted(zones, key=lambda zone: zone.since_s):
        if zone.since_s <= (any_s if zone.is_repeated else repeated_s) > -math.inf:
            return True
        any_s = max(any_s, zone.until_s)
        if zone.is_repeated:
            repeated_s = max(repeated_s, zone.until_s)
    return False


def find_conflicts(zones: Sequence[Zone]) -> Iterator[tuple[Zone, Zone]]:
    """Yield pairs of zones of which each began before the other ended, so that neither can be
    first.

    The accesses are linearizable if there is no such pair.
    """
    forward = sorted((zone for zone in zones if zone.is_forward), key=lambda zone: zone.entered_s)
    for before, after in pairwise(forward):
        if after.entered_s < before.left_s:
            yield before, after
    since_s = [zone.entered_s for zone in forward]
    for zone in zones:
        at = 0 if zone.is_forward else bisect_left(since_s, zone.left_s)
        if at and zone.entered_s < forward[at - 1].left_s:
            yield forward[at - 1], zone


def _began(line: Access) -> float:
    return line.began_s


def _ended(line: Access) -> float:
    return math.inf if line.ended_s is None else line.ended_s
