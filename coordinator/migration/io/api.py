"""Routes and handlers for live migrations and their attempts."""

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.route import ACCEPTED, CONFLICT, NOT_FOUND, OK, Call, Reply, route, to_reply
from coordinator.membership.io.api import node_reply
from coordinator.migration.attempts import CancelAttempt, already_decided
from coordinator.migration.io.attempt_query import AttemptFilter, AttemptQuery
from coordinator.migration.io.options import option_overrides
from coordinator.migration.io.schemas import Asked, AttemptsQuery, LimitBody, MemoryMap, MigrateBody
from coordinator.migration.memory_maps import ReadMemoryMap, already_ended
from coordinator.migration.migrate_request import MigrateVm
from coordinator.migration.rate_limit import LimitNode
from coordinator.requests import Declined, Response
from coordinator.status.attempts import stored_attempt_data
from protocol.api.attempts import Attempt
from protocol.api.nodes import Node
from protocol.names import AttemptId, NodeName, VmName


class MigrationHandlers:
    def __init__(self, core: CoreClient, query: AttemptQuery) -> None:
        self._core = core
        self._query = query

    @route("POST", "/vms/{vm}/migrate", Asked, ACCEPTED, body=MigrateBody)
    async def migrate_vm(self, call: Call) -> Reply:
        """Start a live migration of a running VM."""
        body: MigrateBody = call.body
        vm = VmName(call.path_params["vm"])
        target = None if body.to is None else NodeName(body.to)
        overrides = tuple(option_overrides(body))
        request = MigrateVm(
            vm,
            target,
            body.policy,
            body.verify,
            overrides,
            body.priority,
            body.storage or "",
            tuple(body.disk_paths.items()),
        )
        response = await self._core.send(request)
        reply = to_reply(response, ACCEPTED)
        record = self._refusal_record(response)
        return reply if record is None else Reply(reply.status, {**reply.data, "record": record})

    def _refusal_record(self, response: Response) -> Attempt | None:
        """Return the record of the refused attempt, or None if the request did not create one."""
        if not isinstance(response, Declined) or response.attempt is None:
            return None
        row = self._core.snapshot.state.cache.attempts.get(response.attempt)
        return None if row is None else stored_attempt_data(row)

    @route("GET", "/attempts", list[Attempt], query=AttemptsQuery)
    async def attempts(self, call: Call) -> Reply:
        """List migration attempts, newest first."""
        query: AttemptsQuery = call.query
        wanted = AttemptFilter(query.vm, query.outcome, query.before)
        return Reply(OK, await self._query.newest(query.limit, wanted))

    @route("GET", "/attempts/{attempt}", Attempt)
    async def attempt(self, call: Call) -> Reply:
        """Get a migration attempt."""
        number = call.path_params["attempt"]
        attempt = await self._query.get(int(number)) if is_number(number) else None
        return self._core.unknown_attempt(number) if attempt is None else Reply(OK, attempt)

    @route("GET", "/attempts/{attempt}/memory", MemoryMap, errors=(NOT_FOUND, CONFLICT))
    async def attempt_memory_map(self, call: Call) -> Reply:
        """Get the map of a migrating VM's memory: not sent, sent and dirty again."""
        number = call.path_params["attempt"]
        if not is_number(number):
            return self._core.unknown_attempt(number)
        reply = await self._core.ask(ReadMemoryMap(AttemptId(int(number))), OK)
        if reply.status == NOT_FOUND and (row := await self._query.old_row(int(number))):
            return to_reply(already_ended(row.id), CONFLICT)
        return reply

    @route("POST", "/attempts/{attempt}/cancel", Asked, ACCEPTED)
    async def cancel_attempt(self, call: Call) -> Reply:
        """Cancel a migration that is not yet committed or aborted."""
        number = call.path_params["attempt"]
        if not is_number(number):
            return self._core.unknown_attempt(number)
        reply = await self._core.ask(CancelAttempt(AttemptId(int(number))), ACCEPTED)
        if reply.status == NOT_FOUND and (row := await self._query.old_row(int(number))):
            return to_reply(already_decided(row), CONFLICT)
        return reply

    @route("PUT", "/nodes/{node}/migration-rate", Node, body=LimitBody)
    async def limit_node(self, call: Call) -> Reply:
        """Set a node's migration rate limit."""
        node = NodeName(call.path_params["node"])
        reply = await self._core.ask(LimitNode(node, call.body.rate), OK)
        return node_reply(self._core, node) if is_success(reply) else reply


def is_number(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) <= 9
