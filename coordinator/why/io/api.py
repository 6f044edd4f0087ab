"""Routes and handlers that explain a VM or a migration from its records and the event log."""

from collections.abc import Iterable
from dataclasses import asdict

from coordinator.drives import isos
from coordinator.eventlog.io.event_stream import EventStream
from coordinator.eventlog.io.log_query import LogFilter
from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.route import OK, Call, Reply, route
from coordinator.migration.io.api import is_number
from coordinator.migration.io.attempt_query import AttemptFilter, AttemptQuery
from coordinator.why.attempts import explain_attempt
from coordinator.why.causes import MEMBERSHIP_EVENTS, Answer, Cause
from coordinator.why.io.schemas import Why
from coordinator.why.networks import explain_network
from coordinator.why.vms import explain_vm
from protocol.event_ids import EventId
from protocol.io.clock import boottime
from protocol.names import VmName
from protocol.timestamps import steady_at

EVENTS_MAX = 1000
"""How many of the newest events are read."""

NEIGHBOURS_MAX = 200
"""How many attempts before and after one are searched for those that overlapped it."""

CLOCK_TOLERANCE_S = 1.0
"""Tolerance for clock skew between coordinators and for rounding in recorded times."""


class WhyHandlers:
    def __init__(self, core: CoreClient, stream: EventStream, attempts: AttemptQuery) -> None:
        self._core = core
        self._stream = stream
        self._attempts = attempts

    @route("GET", "/attempts/{attempt}/why", Why)
    async def why_attempt(self, call: Call) -> Reply:
        """Explain a migration's duration, blackout or failure."""
        number = call.path_params["attempt"]
        record = await self._attempts.get(int(number)) if is_number(number) else None
        if record is None:
            return self._core.unknown_attempt(number)
        near = AttemptFilter(before=record["attempt"] + NEIGHBOURS_MAX)
        others = await self._attempts.newest(2 * NEIGHBOURS_MAX, near)
        since = steady_at(record, "asked_at") - record["queued_s"] - CLOCK_TOLERANCE_S
        until = None if record["ended_at"] is None else steady_at(record, "ended_at")
        log = await self._stream.select(None, EVENTS_MAX, LogFilter(since, until, is_steady=True))
        message, answers = explain_attempt(record, others[::-1], log)
        return _reply(record["vm"], record["attempt"], message, answers)

    @route("GET", "/vms/{vm}/why", Why)
    async def why_vm(self, call: Call) -> Reply:
        """Explain a VM's placement, state and last downtime."""
        name, snapshot = call.path_params["vm"], self._core.snapshot
        vm = snapshot.vm(name)
        if vm is None:
            return self._core.unknown_vm(name)
        # Only the leader receives guest reports from the nodes.
        node = snapshot.node(vm["node"]) if snapshot.leads else None
        log = await self._stream.select(None, EVENTS_MAX, LogFilter(group=name))
        moved = [event["attempt"] for event in log if event["id"] == EventId.MIGRATION_COMMITTED]
        record = await self._attempts.get(moved[-1]) if moved else None
        if log:
            ids = (*MEMBERSHIP_EVENTS, EventId.GUESTS_PAUSED_WITHOUT_LEASE)
            membership_filter = LogFilter(since=steady_at(log[0]), ids=ids, is_steady=True)
            log += await self._stream.select(None, EVENTS_MAX, membership_filter)
            log.sort(key=lambda event: event["index"])
        now = boottime() + snapshot.state.steady_offset_s
        message, answers = explain_vm(vm, node, [record] if record else [], log, now)
        row = snapshot.state.cache.vms.get(VmName(name))
        if row is not None and (network := explain_network(snapshot.state, row)) is not None:
            answers = (*answers, network)
        if row is not None and (refusals := isos.refusals(snapshot.state, row)):
            causes = tuple(Cause("no-iso", refusal) for refusal in refusals)
            answers += (Answer("mobility", "It cannot move to every node.", causes),)
        newest = await self._attempts.newest(1, AttemptFilter(vm=name))
        return _reply(name, newest[0]["attempt"] if newest else None, message, answers)


def _reply(vm: str, attempt: int | None, message: str, answers: Iterable[Answer]) -> Reply:
    serialized = [asdict(answer) for answer in answers]
    data = {"vm": vm, "attempt": attempt, "message": message, "answers": serialized}
    return Reply(OK, data)
