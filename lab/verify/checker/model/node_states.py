"""When each node should be paused, drained, stopped or quarantined, from the requests."""

import math
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace

from lab.verify.checker.causes import Interval
from lab.verify.checker.record import Event, Program, Record, Request, Status, once_per_record
from lab.verify.checker.requests import DROPS_CLUSTER, DROPS_NODE, accepted_requests
from protocol.event_ids import EventId

PAUSED = "paused"
STOPPED = "stopped"
SHUT_DOWN = "shut down"
QUARANTINED = "quarantined"

BEGINS = {
    "pauseNode": PAUSED,
    "stopNode": STOPPED,
    **dict.fromkeys(("shutDownNode", "stopNodeVms", *DROPS_NODE), SHUT_DOWN),
}
ENDS = {
    "resumeNode": (PAUSED,),
    "startNode": (STOPPED,),
    "clearQuarantine": (STOPPED, QUARANTINED),
}
"""The states that an operation on a node begins and ends. The end of a shutdown is not known."""

UNSETTLES_ALL = (*DROPS_CLUSTER, "formCluster")
RESTARTS_ALL = ("stopCluster", "startCluster")


@dataclass(frozen=True, slots=True)
class Period:
    """A node may be in a state during `possibly`, and must be in it during `certainly`."""

    state: str
    line: Request | Event
    possibly: Interval
    certainly: Interval

    def covers(self, during: Interval) -> bool:
        return self.certainly[0] < during[0] and during[1] < self.certainly[1]


class NodeStates:
    def __init__(self, record: Record) -> None:
        names = {line.name for line in record.lines_of(Program) if line.term is not None}
        names.update(name for line in record.lines_of(Status) for name in line.nodes)
        self.nodes = {name.casefold(): name for name in sorted(names)}
        self.periods: defaultdict[str, list[Period]] = defaultdict(list)
        self._open: defaultdict[str, list[int]] = defaultdict(list)
        self._raced_until_s: defaultdict[str, float] = defaultdict(lambda: -math.inf)
        self._start_s = record.lab.at
        events = record.events(
            EventId.NODE_QUARANTINED, EventId.QUARANTINE_ENDED, EventId.DATABASE_RESTORED
        )
        lines: list[Request | Event] = [*accepted_requests(record), *events]
        for line in sorted(lines, key=asked_s):
            if isinstance(line, Request):
                self._on_request(line)
            else:
                self._on_event(line)
        self._last_ends_s = {node: _running_ends_s(each) for node, each in self.periods.items()}

    def during(self, node: str, during: Interval) -> Iterator[Period]:
        """Yield the periods that may overlap an interval, latest first."""
        periods = self.periods.get(node, [])
        index = bisect_right(periods, during[1], key=lambda period: period.possibly[0])
        while index > 0 and self._last_ends_s[node][index - 1] >= during[0]:
            index -= 1
            if periods[index].possibly[1] >= during[0]:
                yield periods[index]

    def named_by(self, request: Request) -> str | None:
        """Return None if the node is given by its address or its full name, and may be any."""
        return self.nodes.get(request.subject.casefold())

    def _on_request(self, request: Request) -> None:
        operation = request.operation
        if operation in (*UNSETTLES_ALL, *RESTARTS_ALL):
            states = (STOPPED,) if operation in RESTARTS_ALL else (PAUSED, STOPPED, QUARANTINED)
            for node in self.nodes.values():
                self._end(node, states, request.began_s, math.inf)
        if operation not in BEGINS and operation not in ENDS:
            return
        named = self.named_by(request)
        ended_s = request.ended_s or math.inf
        for node in self.nodes.values() if named is None else [named]:
            is_raced = request.began_s < self._raced_until_s[node]
            is_certain = request.is_done and named is not None and not is_raced
            self._raced_until_s[node] = max(self._raced_until_s[node], ended_s)
            if operation in ENDS:
                self._end(node, ENDS[operation], request.began_s, ended_s if is_certain else None)
                continue
            if BEGINS[operation] == SHUT_DOWN:  # it pauses the node, and resumes it at some time
                self._end(node, (PAUSED, STOPPED, QUARANTINED), request.began_s, None)
                self._raced_until_s[node] = math.inf
            is_certain = is_certain and request.began_s >= self._start_s
            is_certain = is_certain and BEGINS[operation] != SHUT_DOWN
            self._begin(node, BEGINS[operation], request, ended_s if is_certain else math.inf)

    def _on_event(self, event: Event) -> None:
        if event.id == EventId.DATABASE_RESTORED:
            for node in self.nodes.values():
                self._end(node, (PAUSED, STOPPED, QUARANTINED), -math.inf, None)
        elif event.id == EventId.NODE_QUARANTINED and event.node:
            self._begin(event.node, QUARANTINED, event, event.at)
        elif event.node:  # a quarantine pauses a node too, and resumes it when it is over
            self._end(event.node, (PAUSED,), event.at, None)
            self._end(event.node, (QUARANTINED,), event.at, event.at)

    def _begin(self, node: str, state: str, line: Request | Event, certain_s: float) -> None:
        self._open[node].append(len(self.periods[node]))
        self.periods[node].append(
            Period(state, line, (asked_s(line), math.inf), (certain_s, math.inf))
        )

    def _end(self, node: str, states: tuple[str, ...], from_s: float, by_s: float | None) -> None:
        """The states may end from `from_s` on, and have ended by `by_s` if that is known."""
        periods = self.periods[node]
        for index in self._open[node]:
            period = periods[index]
            if period.state in states:
                periods[index] = replace(
                    period,
                    possibly=(period.possibly[0], by_s or math.inf),
                    certainly=(period.certainly[0], min(period.certainly[1], from_s)),
                )
        self._open[node] = [
            index for index in self._open[node] if periods[index].possibly[1] == math.inf
        ]


def asked_s(line: Request | Event) -> float:
    return line.began_s if isinstance(line, Request) else line.at


def _running_ends_s(periods: list[Period]) -> list[float]:
    ends_s = [-math.inf]
    for period in periods:
        ends_s.append(max(ends_s[-1], period.possibly[1]))
    return ends_s[1:]


@once_per_record
def node_states_of(record: Record) -> NodeStates:
    return NodeStates(record)
