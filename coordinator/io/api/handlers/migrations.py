"""Routes and handlers for live migrations and their attempts."""

from http import HTTPStatus
from typing import Any

from coordinator.io.api.attempt_query import AttemptFilter, AttemptQuery
from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.handlers.migration_options import option_overrides
from coordinator.io.api.route import Call, Reply, Route, to_reply
from coordinator.io.api.schemas import attempts, from_status, requests, responses
from coordinator.migration.attempts import already_decided
from coordinator.migration.memory_maps import already_ended
from coordinator.requests import (
    CancelAttempt,
    MigrateVm,
    ReadMemoryMap,
)
from coordinator.status.attempts import stored_attempt_data
from protocol.names import AttemptId, NodeName, Outcome, VmName

ACCEPTED = HTTPStatus.ACCEPTED
NOT_FOUND, CONFLICT = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT


class MigrationHandlers:
    def __init__(self, core: CoreClient, query: AttemptQuery) -> None:
        self._core = core
        self._query = query

    async def migrate(self, call: Call) -> Reply:
        body: requests.MigrateBody = call.body
        vm = VmName(call.path_params["vm"])
        target = None if body.to is None else NodeName(body.to)
        reply = await self._core.ask(
            MigrateVm(
                vm, target, body.policy, body.verify, tuple(option_overrides(body)), body.priority
            ),
            HTTPStatus.ACCEPTED,
        )
        record = self._refusal_record(vm, reply)
        return reply if record is None else Reply(reply.status, {**reply.data, "record": record})

    def _refusal_record(self, vm: str, reply: Reply) -> dict[str, Any] | None:
        """Return the record of the refused attempt, or None if the request did not create one."""
        if reply.status < HTTPStatus.BAD_REQUEST or reply.status == HTTPStatus.GATEWAY_TIMEOUT:
            return None
        expected = (Outcome.REFUSED, reply.data["error"]["message"])
        for row in self._core.snapshot.state.cache.attempts.of_vm(VmName(vm)):
            if (row.outcome, row.reason) == expected:
                return from_status.attempt(stored_attempt_data(row))
        return None

    async def attempts(self, call: Call) -> Reply:
        query: requests.AttemptsQuery = call.query
        wanted = AttemptFilter(query.vm, query.outcome, query.before)
        return Reply(HTTPStatus.OK, await self._query.newest(query.limit, wanted))

    async def attempt(self, call: Call) -> Reply:
        number = call.path_params["attempt"]
        found = await self._query.get(int(number)) if is_number(number) else None
        return self._core.unknown_attempt(number) if found is None else Reply(HTTPStatus.OK, found)

    async def memory_map(self, call: Call) -> Reply:
        number = call.path_params["attempt"]
        if not is_number(number):
            return self._core.unknown_attempt(number)
        reply = await self._core.ask(ReadMemoryMap(AttemptId(int(number))), HTTPStatus.OK)
        if reply.status == NOT_FOUND and (row := await self._query.old_row(int(number))):
            return to_reply(already_ended(row.id), CONFLICT)
        return reply

    async def cancel(self, call: Call) -> Reply:
        number = call.path_params["attempt"]
        if not is_number(number):
            return self._core.unknown_attempt(number)
        reply = await self._core.ask(CancelAttempt(AttemptId(int(number))), HTTPStatus.ACCEPTED)
        if reply.status == NOT_FOUND and (row := await self._query.old_row(int(number))):
            return to_reply(already_decided(row), CONFLICT)
        return reply


def is_number(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) <= 9


def migration_routes(handlers: MigrationHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "POST",
            "/vms/{vm}/migrate",
            "migrateVm",
            "Start a live migration of a running VM",
            responses.Asked,
            handlers.migrate,
            ACCEPTED,
            body=requests.MigrateBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "GET",
            "/attempts",
            "attempts",
            "List migration attempts, newest first",
            list[attempts.Attempt],
            handlers.attempts,
            query=requests.AttemptsQuery,
        ),
        Route(
            "GET",
            "/attempts/{attempt}",
            "attempt",
            "Get a migration attempt",
            attempts.Attempt,
            handlers.attempt,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "GET",
            "/attempts/{attempt}/memory",
            "attemptMemoryMap",
            "Get the map of a migrating VM's memory: not sent, sent and dirty again",
            attempts.MemoryMap,
            handlers.memory_map,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/attempts/{attempt}/cancel",
            "cancelAttempt",
            "Cancel a migration that is not yet committed or aborted",
            responses.Asked,
            handlers.cancel,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
    )
