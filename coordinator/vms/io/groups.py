"""Routes and handlers for groups."""

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.route import ACCEPTED, NOT_FOUND, OK, Call, Reply, route
from coordinator.requests import Request
from coordinator.resources.io.schemas import SettingsBody
from coordinator.status.io.list_schemas import GroupsQuery
from coordinator.status.io.listing import list_groups
from coordinator.vms.group_operations import MoveGroup, ResetGroupFailures, SetGroup, StartGroup
from coordinator.vms.io.group_schemas import MoveBody
from coordinator.vms.saving import StopGroup
from protocol.api.groups import Group, Moved
from protocol.names import NodeName, VmName


class GroupHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("GET", "/groups", list[Group], query=GroupsQuery, errors=(NOT_FOUND,))
    async def groups(self, call: Call) -> Reply:
        """List the groups of VMs; `all` adds the core groups."""
        return await list_groups(self._core, call.query)

    @route("GET", "/groups/{group}", Group)
    async def group(self, call: Call) -> Reply:
        """Get a group."""
        return self._group_reply(call.path_params["group"], OK)

    def _group_reply(self, name: str, status: int) -> Reply:
        group = self._core.snapshot.group(name)
        if group is None:
            return self._core.unknown_group(name)
        return Reply(status, group)

    @route("PATCH", "/groups/{group}", Group, body=SettingsBody)
    async def set_group(self, call: Call) -> Reply:
        """Change a group's settings atomically."""
        body: SettingsBody = call.body
        return await self._change_group(call, SetGroup(_vm(call), body.pairs()), OK)

    @route("POST", "/groups/{group}/move", Moved, ACCEPTED, body=MoveBody)
    async def move_group(self, call: Call) -> Reply:
        """Take a group offline and bring it online on another node."""
        to = call.body.to
        request = MoveGroup(_vm(call), None if to is None else NodeName(to), call.body.type)
        reply = await self._core.ask(request, ACCEPTED)
        group = (
            self._group_reply(call.path_params["group"], ACCEPTED) if is_success(reply) else reply
        )
        if not is_success(group):
            return group
        return Reply(ACCEPTED, {**group.data, "node": reply.data["node"], "how": reply.data["how"]})

    @route("POST", "/groups/{group}/start", Group, ACCEPTED)
    async def start_group(self, call: Call) -> Reply:
        """Bring a group online."""
        return await self._change_group(call, StartGroup(_vm(call)), ACCEPTED)

    @route("POST", "/groups/{group}/stop", Group, ACCEPTED)
    async def stop_group(self, call: Call) -> Reply:
        """Take a group offline."""
        return await self._change_group(call, StopGroup(_vm(call)), ACCEPTED)

    @route("POST", "/groups/{group}/reset-failures", Group)
    async def reset_group_failures(self, call: Call) -> Reply:
        """Set a group's restart and failover counts to 0."""
        return await self._change_group(call, ResetGroupFailures(_vm(call)), OK)

    async def _change_group(self, call: Call, request: Request, status: int) -> Reply:
        reply = await self._core.ask(request, status)
        return self._group_reply(call.path_params["group"], status) if is_success(reply) else reply


def _vm(call: Call) -> VmName:
    return VmName(call.path_params["group"])
