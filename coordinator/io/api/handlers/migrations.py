"""Routes and handlers for live migrations and their attempts."""

from http import HTTPStatus
from typing import Any

from coordinator.io.api.core_client import Asker
from coordinator.io.api.handlers.migration_options import choices
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import attempts, from_status, requests, responses
from coordinator.requests import (
    CancelAttempt,
    MigrateVm,
)
from protocol.names import AttemptId, NodeName, VmName

ACCEPTED = HTTPStatus.ACCEPTED
ABSENT, REFUSED = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT


class MigrationOperations:
    def __init__(self, asker: Asker) -> None:
        self._asker = asker

    async def migrate(self, call: Call) -> Reply:
        body: requests.MigrateBody = call.body
        vm = VmName(call.names["vm"])
        target = None if body.to is None else NodeName(body.to)
        reply = await self._asker.ask(
            MigrateVm(vm, target, body.policy, body.verify, tuple(choices(body)), body.priority),
            HTTPStatus.ACCEPTED,
        )
        record = self._refused(vm, reply)
        return reply if record is None else Reply(reply.status, {**reply.data, "record": record})

    def _refused(self, vm: str, reply: Reply) -> dict[str, Any] | None:
        """Return the record of the refused attempt, or None if the request did not create one."""
        if reply.status < HTTPStatus.BAD_REQUEST or reply.status == HTTPStatus.GATEWAY_TIMEOUT:
            return None
        why = (vm, "refused", reply.data["error"]["message"])
        for data in reversed(self._asker.picture.attempts):
            if (data["vm"], data["outcome"], data["reason"]) == why:
                return from_status.attempt(data)
        return None

    async def attempts(self, call: Call) -> Reply:
        query: requests.AttemptsQuery = call.query
        found = [
            data
            for data in reversed(self._asker.picture.attempts)
            if query.vm in (None, data["vm"])
        ]
        return Reply(HTTPStatus.OK, [from_status.attempt(data) for data in found[: query.limit]])

    async def attempt(self, call: Call) -> Reply:
        number = call.names["attempt"]
        known = self._asker.picture.attempts
        found = from_status.one(known, "attempt", int(number)) if _is_number(number) else None
        if found is None:
            return self._asker.unknown_attempt(number)
        return Reply(HTTPStatus.OK, from_status.attempt(found))

    async def cancel(self, call: Call) -> Reply:
        number = call.names["attempt"]
        if not _is_number(number):
            return self._asker.unknown_attempt(number)
        return await self._asker.ask(CancelAttempt(AttemptId(int(number))), HTTPStatus.ACCEPTED)


def _is_number(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) <= 9


def migration_routes(do: MigrationOperations) -> tuple[Route, ...]:
    return (
        Route(
            "POST",
            "/vms/{vm}/migrate",
            "migrateVm",
            "Start a live migration of a running VM",
            responses.Asked,
            do.migrate,
            ACCEPTED,
            body=requests.MigrateBody,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "GET",
            "/attempts",
            "attempts",
            "List migration attempts, newest first",
            list[attempts.Attempt],
            do.attempts,
            query=requests.AttemptsQuery,
        ),
        Route(
            "GET",
            "/attempts/{attempt}",
            "attempt",
            "Get a migration attempt",
            attempts.Attempt,
            do.attempt,
            refusals=(ABSENT,),
        ),
        Route(
            "POST",
            "/attempts/{attempt}/cancel",
            "cancelAttempt",
            "Cancel a migration that is not yet committed or aborted",
            responses.Asked,
            do.cancel,
            ACCEPTED,
            refusals=(ABSENT, REFUSED),
        ),
    )
