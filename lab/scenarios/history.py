"""The history of a scenario run, and the metrics computed from it.

All times are seconds since the cluster formed.
"""

import itertools
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.scenarios.aliases import NAMED_CUTS, spellings, standard_form
from lab.scenarios.conditions import Sight
from lab.scenarios.standing import Standing

JOINED, REMOVED, LEFT, EVICTED = 1062, 1135, 9024, 1011
COMMITTED = 20418
"""Event ids."""

MEMBERSHIP: Mapping[int, bool] = {JOINED: True, REMOVED: False, LEFT: False, EVICTED: False}
"""For each membership event, whether the node is a member afterwards."""

Event = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Span:
    """An interval in which a guest ran without a pause."""

    vm: str
    node: str
    copy: str
    """Identifies the worker process. One that pauses and resumes has several spans."""

    epoch: int
    began_s: float
    ended_s: float


@dataclass(frozen=True, slots=True)
class Break:
    """The interval between two consecutive spans of a VM."""

    before: Span
    after: Span
    is_restart: bool
    """The guest restarted instead of resuming."""

    @property
    def gap_s(self) -> float:
        return max(0.0, self.after.began_s - self.before.ended_s)


@dataclass(frozen=True, slots=True)
class Deed:
    """A script command and the time at which it ran."""

    at_s: float
    words: str


@dataclass(frozen=True, slots=True)
class Spell:
    """An interval in which a fault was active or a host was out of service."""

    words: str
    hosts: tuple[str, ...]
    began_s: float
    ended_s: float


@dataclass(frozen=True, slots=True)
class History:
    """One run of a script.

    Spans are sorted by VM and time; events and attempts have the format of the API.
    """

    lasted_s: float
    spans: tuple[Span, ...]
    deeds: tuple[Deed, ...]
    events: tuple[Event, ...]
    attempts: tuple[Mapping[str, Any], ...]
    end: Standing
    client_gap_s: float | None = None
    """None if the run had no clients. The longest gap between spans is then used instead."""

    def sight(self) -> Sight:
        """Summarize the whole run for checking expectations."""
        outcomes = {attempt["attempt"]: attempt["outcome"] for attempt in self.attempts}
        steps = {attempt["attempt"]: tuple(attempt.get("steps", ())) for attempt in self.attempts}
        return Sight(figures_of(self), self.end.runs, self.events, outcomes, steps)


def history_since(
    began_s: float,
    lasted_s: float,
    spans: Iterable[Span],
    deeds: Iterable[Deed],
    events: Iterable[Event],
    attempts: Iterable[Event],
    end: Standing,
) -> History:
    """Build a history, making event and attempt times relative to `began_s`, when the cluster
    formed.
    """

    def since(row: Event, *keys: str) -> Event:
        return {**row, **{key: row[key] - began_s for key in keys if row[key] is not None}}

    return History(
        lasted_s,
        tuple(sorted(spans, key=lambda span: (span.vm, span.began_s))),
        tuple(deeds),
        tuple(since(event, "at") for event in events),
        tuple(since(attempt, "asked_at", "ended_at") for attempt in attempts),
        end,
    )


def figures_of(history: History) -> dict[str, float]:
    """Compute the metrics of a run. Those of things that never happened are absent."""
    completed = [one for one in history.attempts if one["outcome"] == "completed"]
    blackouts = [one["blackout_s"] for one in completed if one["blackout_s"] is not None]
    rounds = [len(one["rounds"]) for one in history.attempts if one["rounds"]]
    breaks = list(breaks_of(history))
    restarts = [one.gap_s for one in breaks if one.is_restart]
    gap_s = max((one.gap_s for one in breaks), default=0.0)
    figures = {
        "gap": gap_s,
        "client-gap": gap_s if history.client_gap_s is None else history.client_gap_s,
        "restarts": float(len(restarts)),
        "running": float(len(history.end.runs)),
        "false-downs": float(sum(1 for _ in false_downs(history))),
    }
    most = {"blackout": blackouts, "rounds": rounds, "failover": restarts}
    figures |= {name: float(max(found)) for name, found in most.items() if found}
    if history.end.rows is not None:
        figures["members"] = float(len(history.end.rows.members))
    return figures


def breaks_of(history: History) -> Iterator[Break]:
    """Yield the interruption between each two consecutive spans of a VM."""
    moved = {(event["vm"], event["epoch"]) for event in history.events if event["id"] == COMMITTED}
    for before, after in itertools.pairwise(history.spans):
        if before.vm == after.vm:
            is_other = before.copy != after.copy and (after.vm, after.epoch) not in moved
            yield Break(before, after, is_other)


def false_downs(history: History) -> Iterator[Event]:
    """Yield the removals of nodes that had no fault since they last joined."""
    joined: dict[str, float] = {}
    for event in history.events:
        node, at_s = event["node"], event["at"]
        if event["id"] == JOINED:
            joined[node] = at_s
        elif event["id"] == REMOVED and not _was_hurt(history, node, joined.get(node, 0.0), at_s):
            yield event


def _was_hurt(history: History, node: str, since_s: float, until_s: float) -> bool:
    """Return whether a fault was active on the node at any time from `since_s` to `until_s`."""
    return any(
        node in spell.hosts and spell.began_s <= until_s and spell.ended_s >= since_s
        for spell in spells(history)
    )


def spells(history: History) -> Iterator[Spell]:
    """Yield the period of each fault, which lasts until its heal command or the end of the run."""
    for number, deed in enumerate(history.deeds):
        hosts, ends = _undone_by(standard_form(deed.words.split()))
        if ends:
            later = (one.at_s for one in history.deeds[number:] if _standard(one.words) in ends)
            yield Spell(deed.words, hosts, deed.at_s, next(later, history.lasted_s))


def healings(words: str) -> tuple[str, ...]:
    """Return every spelling of the command that undoes this one, the standard one first.

    The result is empty if there is nothing to undo.
    """
    match standard_form(words.split()):
        case ["stop", vm]:
            return (f"start {vm}",)
        case ["drain", node]:
            return (f"resume {node}",)
        case said:
            return tuple(one for end in _undone_by(said)[1] for one in spellings(end))


def _standard(words: str) -> str:
    return " ".join(standard_form(words.split()))


def _undone_by(words: Sequence[str]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the hosts that a fault command affects and the commands that undo it.

    Both are empty for other commands.
    """
    match words:
        case ["kill", who]:
            return (who,), (f"restart {who}",)
        case ["pause" | "pause-agent", who]:
            return (who,), (f"unpause {who}",)
        case ["stop-node", node]:
            return (node,), (f"start-node {node}",)
        case ["evict", node]:
            return (node,), (f"add {node}",)
        case [how, node] if how in NAMED_CUTS:
            return (node,), (f"heal {how} {node}",)
        case ["redirect", volume]:
            return (volume,), (f"direct {volume}",)
        case ["witness", "down"]:
            return ("witness",), ("witness up",)
        case ["cut" | "isolate" | "partition", *groups]:
            names = " ".join(groups)
            return tuple(",".join(groups).split(",")), (f"heal {names}",)
    return (), ()
