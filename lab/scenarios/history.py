"""The history of a scenario run, and the metrics computed from it.

All times are seconds since the cluster formed.
"""

import itertools
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.scenarios.aliases import LINK_CUTS, NAMED_CUTS, spellings, standard_form
from lab.scenarios.conditions import Observation
from lab.scenarios.lab_state import LabState
from lab.scenarios.live_commands import RECOVER
from protocol.api.attempts import AttemptRecord
from protocol.event_ids import EventId

MEMBERSHIP: Mapping[int, bool] = {
    EventId.NODE_JOINED: True,
    EventId.NODE_REMOVED: False,
    EventId.NODE_LEFT: False,
    EventId.NODE_EVICTED: False,
}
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
class Interruption:
    """The interval between two consecutive spans of a VM."""

    before: Span
    after: Span
    is_restart: bool
    """The guest restarted instead of resuming."""

    @property
    def gap_s(self) -> float:
        return max(0.0, self.after.began_s - self.before.ended_s)


@dataclass(frozen=True, slots=True)
class ExecutedCommand:
    """A script command and the time at which it ran."""

    at_s: float
    text: str


@dataclass(frozen=True, slots=True)
class FaultPeriod:
    """An interval in which a fault was active or a host was out of service."""

    text: str
    hosts: tuple[str, ...]
    began_s: float
    ended_s: float


@dataclass(frozen=True, slots=True)
class History:
    """One run of a script.

    Spans are sorted by VM and time; events and attempts have the format of the API.
    """

    duration_s: float
    spans: tuple[Span, ...]
    commands: tuple[ExecutedCommand, ...]
    events: tuple[Event, ...]
    attempts: tuple[AttemptRecord, ...]
    end: LabState
    client_gap_s: float | None = None
    """None if the run had no clients. The longest gap between spans is then used instead."""

    isolation_waits: tuple[str, ...] = ()
    """Sentences about the VMs that still waited for an isolated node at the end of the run."""

    def summarize(self) -> Observation:
        """Summarize the whole run for checking expectations."""
        outcomes = {attempt["attempt"]: attempt["outcome"] for attempt in self.attempts}
        steps = {attempt["attempt"]: tuple(attempt.get("steps", ())) for attempt in self.attempts}
        return Observation(
            metrics=compute_metrics(self),
            running_on=self.end.running_on,
            events=self.events,
            outcomes=outcomes,
            steps=steps,
            isolation_waits=self.isolation_waits,
        )


def build_history(
    began_s: float,
    duration_s: float,
    spans: Iterable[Span],
    commands: Iterable[ExecutedCommand],
    events: Iterable[Event],
    attempts: Iterable[AttemptRecord],
    end: LabState,
    isolation_waits: Iterable[Mapping[str, Any]] = (),
) -> History:
    """Build a history, making event and attempt times relative to `began_s`, when the cluster
    formed.
    """

    def since(attempt: AttemptRecord) -> AttemptRecord:
        ended_at = None if attempt["ended_at"] is None else attempt["ended_at"] - began_s
        return {**attempt, "asked_at": attempt["asked_at"] - began_s, "ended_at": ended_at}

    return History(
        duration_s,
        tuple(sorted(spans, key=lambda span: (span.vm, span.began_s))),
        tuple(commands),
        tuple({**event, "at": event["at"] - began_s} for event in events),
        tuple(since(attempt) for attempt in attempts),
        end,
        isolation_waits=tuple(wait["sentence"] for wait in isolation_waits),
    )


def compute_metrics(history: History) -> dict[str, float]:
    """Compute the metrics of a run. Those of things that never happened are absent."""
    completed = [attempt for attempt in history.attempts if attempt["outcome"] == "completed"]
    blackouts = [
        attempt["blackout_s"] for attempt in completed if attempt["blackout_s"] is not None
    ]
    rounds = [float(len(attempt["rounds"])) for attempt in history.attempts if attempt["rounds"]]
    interruptions = list(find_interruptions(history))
    restarts = [gap.gap_s for gap in interruptions if gap.is_restart]
    gap_s = max((gap.gap_s for gap in interruptions), default=0.0)
    metrics = {
        "gap": gap_s,
        "client-gap": gap_s if history.client_gap_s is None else history.client_gap_s,
        "restarts": float(len(restarts)),
        "running": float(len(history.end.running_on)),
        "false-downs": float(sum(1 for _ in find_false_downs(history))),
    }
    samples = {"blackout": blackouts, "rounds": rounds, "failover": restarts}
    metrics |= {name: float(max(values)) for name, values in samples.items() if values}
    if history.end.stored is not None:
        metrics["members"] = float(len(history.end.stored.members))
    return metrics


def find_interruptions(history: History) -> Iterator[Interruption]:
    """Yield the interruption between each two consecutive spans of a VM."""
    moved = {
        (event["vm"], event["epoch"])
        for event in history.events
        if event["id"] == EventId.MIGRATION_COMMITTED
    }
    for before, after in itertools.pairwise(history.spans):
        if before.vm == after.vm:
            is_restart = before.copy != after.copy and (after.vm, after.epoch) not in moved
            yield Interruption(before, after, is_restart)


def find_false_downs(history: History) -> Iterator[Event]:
    """Yield the removals of nodes that had no fault since they last joined."""
    joined: dict[str, float] = {}
    for event in history.events:
        node, at_s = event["node"], event["at"]
        if event["id"] == EventId.NODE_JOINED:
            joined[node] = at_s
        elif event["id"] == EventId.NODE_REMOVED:
            joined_s = joined.get(node, 0.0)
            if not _had_fault(history, node, joined_s, at_s):
                yield event


def _had_fault(history: History, node: str, since_s: float, until_s: float) -> bool:
    """Return whether a fault was active on the node at any time from `since_s` to `until_s`."""
    return any(
        (node in period.hosts or period.text.startswith("cut-network "))
        and period.began_s <= until_s
        and period.ended_s >= since_s
        for period in find_fault_periods(history)
    )


def find_fault_periods(history: History) -> Iterator[FaultPeriod]:
    """Yield the period of each fault, which lasts until its heal command or the end of the run."""
    for number, executed in enumerate(history.commands):
        hosts, undo = _fault_hosts_and_undo(standard_form(executed.text.split()))
        if undo:
            later = (
                following.at_s
                for following in history.commands[number:]
                if _standardize(following.text) in (*undo, RECOVER)
            )
            yield FaultPeriod(executed.text, hosts, executed.at_s, next(later, history.duration_s))


def undo_commands(command: str) -> tuple[str, ...]:
    """Return every spelling of the command that undoes this one, the standard one first.

    The result is empty if there is nothing to undo.
    """
    match standard_form(command.split()):
        case ["stop", vm]:
            return (f"start {vm}",)
        case ["drain", node]:
            return (f"resume {node}",)
        case ["weight", node, "0"]:
            return (f"weight {node} 1",)
        case ["evict", node]:
            return (f"add {node}",)
        case ["stop-cluster"]:
            return ("start-cluster",)
        case tokens:
            return tuple(
                spelling for end in _fault_hosts_and_undo(tokens)[1] for spelling in spellings(end)
            )


def _standardize(command: str) -> str:
    return " ".join(standard_form(command.split()))


def _fault_hosts_and_undo(command: Sequence[str]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the hosts that a fault command affects and the commands that undo it.

    Both are empty for other commands.
    """
    match command:
        case ["fault", name, *arguments]:
            hosts = ",".join(word for word in arguments if "=" not in word) or name
            return tuple(hosts.split(",")), (f"heal {' '.join(command)}",)
        case ["kill", target]:
            return (target,), (f"restart {target}",)
        case ["pause" | "pause-agent", target]:
            return (target,), (f"unpause {target}",)
        case ["stop-node" | "shutdown", node]:
            return (node,), (f"start-node {node}",)
        case ["evict", node]:
            return (node,), (f"add {node}",)
        case [verb, node] if verb in NAMED_CUTS:
            return (node,), (f"heal {verb} {node}",)
        case [verb, subject, *_] if verb in LINK_CUTS:
            return (subject,), (f"heal {' '.join(command)}",)
        case ["redirect", volume]:
            return (volume,), (f"direct {volume}",)
        case ["witness", "down"]:
            return ("witness",), ("witness up",)
        case ["cut" | "isolate" | "partition", *groups]:
            names = " ".join(groups)
            return tuple(",".join(groups).split(",")), (f"heal {names}",)
    return (), ()
