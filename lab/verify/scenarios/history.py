"""The history of a scenario run: its commands, faults, events and disruptions.

All times are seconds since the cluster formed.
"""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from lab.verify.checker.disruptions import Disruption, find_disruptions, find_spans, find_unobserved
from lab.verify.checker.record import Guest, Record
from lab.verify.scenarios.aliases import LINK_CUTS, NAMED_CUTS, spellings, standard_form
from lab.verify.scenarios.lab_state import LabState
from lab.verify.scenarios.live_commands import RECOVER, InjectFault, parse_live_command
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
class ExecutedCommand:
    """A script command and the time at which it ran."""

    at_s: float
    text: str
    victims: tuple[str, ...] = ()
    """What a `fault` line has hit. Its words may name only a role or a network."""

    fired_s: float | None = None
    """When a `fault` line took effect, which may have waited for a trigger."""

    short_verb: str = ""
    """What was executed for a translated line."""


@dataclass(frozen=True, slots=True)
class FaultPeriod:
    """An interval in which a fault was active or a host was out of service."""

    text: str
    hosts: tuple[str, ...]
    began_s: float
    ended_s: float
    hits_all_nodes: bool = False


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
    disruptions: tuple[Disruption, ...] = ()
    unobserved: Mapping[str, str] = field(default_factory=dict)
    """The VMs whose disruptions may be incomplete, each with the reason."""

    clients: Mapping[str, tuple[int, float]] | None = None
    """The number of replies and the longest wait of each VM's client, if the run had clients."""

    earlier_events: int = 0
    """The number of events that were read, but left out because they precede the run."""

    isolation_waits: tuple[str, ...] = ()
    """Sentences about the VMs that still waited for an isolated node at the end of the run."""

    booted_restarts: tuple[Disruption, ...] = ()
    """The restarts among `disruptions`, each extended by the boot of its guest."""


def build_history(
    began_s: float,
    duration_s: float,
    record: Record,
    commands: Iterable[ExecutedCommand],
    events: Iterable[Event],
    attempts: Iterable[AttemptRecord],
    end: LabState,
    isolation_waits: Iterable[Mapping[str, Any]] = (),
    outages: Iterable[Disruption] = (),
) -> History:
    """Build a history, making times relative to `began_s`, when the cluster formed.

    `outages` are those of the VMs' clients.
    """

    def since(attempt: AttemptRecord) -> AttemptRecord:
        ended_at = None if attempt["ended_at"] is None else attempt["ended_at"] - began_s
        return {**attempt, "asked_at": attempt["asked_at"] - began_s, "ended_at": ended_at}

    spans = (
        Span(
            vm=guest.vm,
            node=guest.node,
            copy=guest.copy,
            epoch=guest.epoch,
            began_s=max(0.0, span.began_s - began_s),
            ended_s=span.ended_s - began_s,
        )
        for guest, span in find_spans(record)
        if span.ended_s >= began_s
    )
    account = find_disruptions(record, outages, with_boots=False)
    has_boots = any(line.reports_ready is not None for line in record.lines_of(Guest))
    return History(
        duration_s=duration_s,
        spans=tuple(spans),
        commands=tuple(commands),
        events=tuple({**event, "at": event["at"] - began_s} for event in events),
        attempts=tuple(since(attempt) for attempt in attempts),
        end=end,
        disruptions=tuple(replace(each, at_s=each.at_s - began_s) for each in account),
        booted_restarts=tuple(
            replace(each, at_s=each.at_s - began_s)
            for each in (find_disruptions(record) if has_boots else account)
            if each.kind == "restart"
        ),
        unobserved=find_unobserved(record),
        isolation_waits=tuple(wait["message"] for wait in isolation_waits),
    )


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
        (node in period.hosts or period.hits_all_nodes)
        and period.began_s <= until_s
        and period.ended_s >= since_s
        for period in find_fault_periods(history)
    )


def find_fault_periods(history: History) -> Iterator[FaultPeriod]:
    """Yield the period of each fault, which lasts until its heal command or the end of the run."""
    for number, executed in enumerate(history.commands):
        command = standard_form((executed.short_verb or executed.text).split())
        hosts, undo = _fault_hosts_and_undo(command)
        if undo:
            later = (
                following.at_s
                for following in history.commands[number:]
                if _standardize(following.short_verb or following.text) in (*undo, RECOVER)
            )
            began_s = executed.at_s if executed.fired_s is None else executed.fired_s
            healed_s = max(began_s, next(later, history.duration_s))
            yield FaultPeriod(
                text=executed.text,
                hosts=executed.victims or hosts,
                began_s=began_s,
                ended_s=min(healed_s, began_s + _lifetime_s(command)),
                hits_all_nodes=command[0] == "cut-network",
            )


def _lifetime_s(command: Sequence[str]) -> float:
    fault = parse_live_command(" ".join(command))
    if isinstance(fault, InjectFault) and fault.lifetime_s is not None:
        return fault.lifetime_s
    return math.inf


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
    """Return the hosts that a fault command names and the commands that undo it.

    Both are empty for other commands.
    """
    match command:
        case ["fault", *_]:  # only the run can tell its victims
            return (), (f"heal {' '.join(command)}",)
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
