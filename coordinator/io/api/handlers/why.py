"""Routes and handlers that explain a VM or a migration from its records and the event log."""

import time
from collections.abc import Iterable
from dataclasses import asdict
from http import HTTPStatus

from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.event_stream import EventStream
from coordinator.io.api.log_query import LogFilter
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import from_status
from coordinator.io.api.schemas.why import Why
from coordinator.why.attempts import explain_attempt
from coordinator.why.causes import Answer
from coordinator.why.event_ids import MEMBERSHIP
from coordinator.why.vms import explain_vm

EVENTS_MAX = 1000
"""How many of the newest events are read."""

CLOCK_TOLERANCE_S = 1.0
"""Tolerance for clock skew between coordinators and for rounding in recorded times."""


class WhyHandlers:
    def __init__(self, core: CoreClient, stream: EventStream) -> None:
        self._core = core
        self._stream = stream

    async def attempt(self, call: Call) -> Reply:
        number = call.path_params["attempt"]
        records = self._records()
        record = next((one for one in records if str(one["attempt"]) == number), None)
        if record is None:
            return self._core.unknown_attempt(number)
        since = record["asked_at"] - record["queued_s"] - CLOCK_TOLERANCE_S
        log = await self._stream.select(None, EVENTS_MAX, LogFilter(since, record["ended_at"]))
        message, answers = explain_attempt(record, records, log)
        return _reply(record["vm"], record["attempt"], message, answers)

    async def vm(self, call: Call) -> Reply:
        name, snapshot = call.path_params["vm"], self._core.snapshot
        vm, records = from_status.find(snapshot.vms, "name", name), self._records()
        if vm is None:
            return self._core.unknown_name("VM", name, snapshot.vms)
        # Only the leader receives guest reports from the nodes.
        node = from_status.find(snapshot.nodes, "name", vm["node"]) if snapshot.leads else None
        log = await self._stream.select(None, EVENTS_MAX, LogFilter(group=name))
        if log:
            membership_filter = LogFilter(since=log[0]["at"], ids=MEMBERSHIP)
            log += await self._stream.select(None, EVENTS_MAX, membership_filter)
            log.sort(key=lambda event: event["index"])
        message, answers = explain_vm(vm, node, records, log, time.time())
        newest = max((one["attempt"] for one in records if one["vm"] == name), default=None)
        return _reply(name, newest, message, answers)

    def _records(self) -> list[from_status.Data]:
        return [from_status.attempt(data) for data in self._core.snapshot.attempts]


def _reply(vm: str, attempt: int | None, message: str, answers: Iterable[Answer]) -> Reply:
    serialized = [asdict(answer) for answer in answers]
    data = {"vm": vm, "attempt": attempt, "sentence": message, "answers": serialized}
    return Reply(HTTPStatus.OK, data)


def why_routes(handlers: WhyHandlers) -> tuple[Route, ...]:
    not_found = (HTTPStatus.NOT_FOUND,)
    return (
        Route(
            "GET",
            "/vms/{vm}/why",
            "whyVm",
            "Explain a VM's placement, state and last downtime",
            Why,
            handlers.vm,
            error_statuses=not_found,
        ),
        Route(
            "GET",
            "/attempts/{attempt}/why",
            "whyAttempt",
            "Explain a migration's duration, blackout or failure",
            Why,
            handlers.attempt,
            error_statuses=not_found,
        ),
    )
