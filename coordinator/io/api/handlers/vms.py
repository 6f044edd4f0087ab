"""What can be asked over HTTP. Handlers translate: requests for the core, pictures for JSON."""

from http import HTTPStatus
from typing import Any

from coordinator.io.api.core_client import ASK_S, Asker, done
from coordinator.io.api.event_stream import Feed
from coordinator.io.api.handlers.cluster import ClusterOperations
from coordinator.io.api.handlers.clusters import ClustersOperations, House
from coordinator.io.api.handlers.forecast import ForecastOperations
from coordinator.io.api.handlers.groups import GroupOperations
from coordinator.io.api.handlers.installations import InstallationOperations
from coordinator.io.api.handlers.migration_options import choices
from coordinator.io.api.handlers.new_vm import wanted
from coordinator.io.api.handlers.storage import StorageOperations
from coordinator.io.api.handlers.transfers import TransferOperations
from coordinator.io.api.handlers.validation import ValidationOperations
from coordinator.io.api.handlers.why import WhyOperations
from coordinator.io.api.log_query import LogFilter
from coordinator.io.api.route import Call, Reply
from coordinator.io.api.schemas import from_status, settings
from coordinator.io.api.schemas import requests as models
from coordinator.io.driver import Occupant
from coordinator.requests import (
    CancelAttempt,
    CancelStorageMove,
    DeleteVm,
    MigrateVm,
    MoveVmStorage,
    SetCompatible,
    StartVm,
    StopVm,
)
from protocol.names import AttemptId, NodeName, Timing, VmName


class Operations:
    """The handlers of all routes. They know the driver and the feed, and no HTTP."""

    def __init__(
        self,
        driver: Occupant,
        feed: Feed,
        timing: Timing,
        ask_s: float = ASK_S,
        house: House | None = None,
    ) -> None:
        self._asker = Asker(driver, ask_s)
        self._feed = feed
        self.cluster = ClusterOperations(self._asker, timing)
        self.clusters = ClustersOperations(self.cluster, house)
        self.installations = InstallationOperations(self._asker)
        self.groups = GroupOperations(self._asker)
        self.storage = StorageOperations(self._asker)
        self.forecasts = ForecastOperations(self._asker)
        self.transfers = TransferOperations(self._asker)
        self.validations = ValidationOperations(self._asker)
        self.why = WhyOperations(self._asker, feed)

    # ---- VMs

    async def vms(self, call: Call) -> Reply:
        return Reply(HTTPStatus.OK, [from_status.vm(vm) for vm in self._asker.picture.vms])

    async def vm(self, call: Call) -> Reply:
        return self._vm(call.names["vm"], HTTPStatus.OK)

    def _vm(self, name: str, status: int) -> Reply:
        found = from_status.one(self._asker.picture.vms, "name", name)
        if found is None:
            return self._asker.unknown("VM", name, self._asker.picture.vms)
        return Reply(status, from_status.vm(found))

    async def create(self, call: Call) -> Reply:
        body: models.CreateBody = call.body
        created = await self._asker.ask(wanted(body), HTTPStatus.CREATED)
        return self._with_vm(created, body.name)

    async def set_vm(self, call: Call) -> Reply:
        body: settings.VmSettingsBody = call.body
        vm = VmName(call.names["vm"])
        return self._with_vm(
            await self._asker.ask(SetCompatible(vm, body.compatible), HTTPStatus.OK), vm
        )

    async def start(self, call: Call) -> Reply:
        vm = VmName(call.names["vm"])
        return self._with_vm(await self._asker.ask(StartVm(vm), HTTPStatus.ACCEPTED), vm)

    async def stop(self, call: Call) -> Reply:
        vm = VmName(call.names["vm"])
        return self._with_vm(await self._asker.ask(StopVm(vm), HTTPStatus.ACCEPTED), vm)

    def _with_vm(self, reply: Reply, vm: str) -> Reply:
        return self._vm(vm, reply.status) if done(reply) else reply

    async def delete(self, call: Call) -> Reply:
        return await self._asker.ask(DeleteVm(VmName(call.names["vm"])), HTTPStatus.OK)

    # ---- files of VMs

    async def move_storage(self, call: Call) -> Reply:
        vm = VmName(call.names["vm"])
        body: models.MoveStorageBody = call.body
        return await self._asker.ask(MoveVmStorage(vm, body.to), HTTPStatus.ACCEPTED)

    async def cancel_storage_move(self, call: Call) -> Reply:
        vm = VmName(call.names["vm"])
        return await self._asker.ask(CancelStorageMove(vm), HTTPStatus.ACCEPTED)

    # ---- migrations

    async def migrate(self, call: Call) -> Reply:
        body: models.MigrateBody = call.body
        vm = VmName(call.names["vm"])
        target = None if body.to is None else NodeName(body.to)
        reply = await self._asker.ask(
            MigrateVm(vm, target, body.policy, body.verify, tuple(choices(body)), body.priority),
            HTTPStatus.ACCEPTED,
        )
        record = self._refused(vm, reply)
        return reply if record is None else Reply(reply.status, {**reply.data, "record": record})

    def _refused(self, vm: str, reply: Reply) -> dict[str, Any] | None:
        """The record that this refusal has left, if it came so far as to be an attempt."""
        if reply.status < HTTPStatus.BAD_REQUEST or reply.status == HTTPStatus.GATEWAY_TIMEOUT:
            return None
        why = (vm, "refused", reply.data["error"]["message"])
        for data in reversed(self._asker.picture.attempts):
            if (data["vm"], data["outcome"], data["reason"]) == why:
                return from_status.attempt(data)
        return None

    async def attempts(self, call: Call) -> Reply:
        query: models.AttemptsQuery = call.query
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

    # ---- the event log

    async def log(self, call: Call) -> Reply:
        query: models.LogQuery = call.query
        wanted = LogFilter(
            query.since, query.until, query.level, query.node, query.id or (), query.group
        )
        events = await self._feed.select(query.after, query.limit, wanted)
        return Reply(HTTPStatus.OK, events)


def _is_number(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) <= 9
