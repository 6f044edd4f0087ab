"""Routes and handlers that explain a VM or a migration from its records and the event log."""

import time
from collections.abc import Iterable
from dataclasses import asdict
from http import HTTPStatus

from coordinator.io.api.core_client import Asker
from coordinator.io.api.event_stream import Feed
from coordinator.io.api.log_query import LogFilter
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import from_status
from coordinator.io.api.schemas.why import Why
from coordinator.why.attempts import why_attempt
from coordinator.why.causes import Answer
from coordinator.why.lines import MEMBERSHIP
from coordinator.why.vms import why_vm

EVENTS_MAX = 1000
"""How many of the newest events are read."""

APART_S = 1.0
"""Tolerance for clock skew between coordinators and for rounding in recorded times."""


class WhyOperations:
    def __init__(self, asker: Asker, feed: Feed) -> None:
        self._asker = asker
        self._feed = feed

    async def attempt(self, call: Call) -> Reply:
        number = call.names["attempt"]
        records = self._records()
        record = next((one for one in records if str(one["attempt"]) == number), None)
        if record is None:
            return self._asker.unknown_attempt(number)
        since = record["asked_at"] - record["queued_s"] - APART_S
        log = await self._feed.select(None, EVENTS_MAX, LogFilter(since, record["ended_at"]))
        message, answers = why_attempt(record, records, log)
        return _reply(record["vm"], record["attempt"], message, answers)

    async def vm(self, call: Call) -> Reply:
        name, picture = call.names["vm"], self._asker.picture
        vm, records = from_status.one(picture.vms, "name", name), self._records()
        if vm is None:
            return self._asker.unknown("VM", name, picture.vms)
        # Only the leader receives guest reports from the nodes.
        node = from_status.one(picture.nodes, "name", vm["node"]) if picture.leads else None
        log = await self._feed.select(None, EVENTS_MAX, LogFilter(group=name))
        if log:
            of_nodes = LogFilter(since=log[0]["at"], ids=MEMBERSHIP)
            log += await self._feed.select(None, EVENTS_MAX, of_nodes)
            log.sort(key=lambda event: event["index"])
        message, answers = why_vm(vm, node, records, log, time.time())
        newest = max((one["attempt"] for one in records if one["vm"] == name), default=None)
        return _reply(name, newest, message, answers)

    def _records(self) -> list[from_status.Data]:
        return [from_status.attempt(data) for data in self._asker.picture.attempts]


def _reply(vm: str, attempt: int | None, message: str, answers: Iterable[Answer]) -> Reply:
    told = [asdict(answer) for answer in answers]
    data = {"vm": vm, "attempt": attempt, "sentence": message, "answers": told}
    return Reply(HTTPStatus.OK, data)


def why_routes(do: WhyOperations) -> tuple[Route, ...]:
    absent = (HTTPStatus.NOT_FOUND,)
    return (
        Route(
            "GET",
            "/vms/{vm}/why",
            "whyVm",
            "Explain a VM's placement, state and last downtime",
            Why,
            do.vm,
            refusals=absent,
        ),
        Route(
            "GET",
            "/attempts/{attempt}/why",
            "whyAttempt",
            "Explain a migration's duration, blackout or failure",
            Why,
            do.attempt,
            refusals=absent,
        ),
    )
