"""Routes and handlers for resources."""

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.models import NewNameBody
from coordinator.io.api.route import ACCEPTED, NOT_FOUND, OK, Call, Reply, route
from coordinator.requests import Request
from coordinator.resources.control import FailResource, RefreshGroup, SetResource, SwitchResource
from coordinator.resources.io.schemas import SettingsBody
from coordinator.resources.names import RenameResource
from coordinator.status.io.list_schemas import ResourcesQuery
from coordinator.status.io.listing import list_resources
from coordinator.store.group_rows import CONFIGURATION
from protocol.api.groups import Refreshed, Resource
from protocol.names import VmName


class ResourceHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("GET", "/resources", list[Resource], query=ResourcesQuery, errors=(NOT_FOUND,))
    async def resources(self, call: Call) -> Reply:
        """List the resources of VMs; `all` adds those of the core groups."""
        return await list_resources(self._core, call.query)

    @route("GET", "/resources/{resource}", Resource)
    async def resource(self, call: Call) -> Reply:
        """Get a resource."""
        return self._resource_reply(call.path_params["resource"], OK)

    def _resource_reply(self, name: str, status: int) -> Reply:
        resource = self._core.snapshot.resource(name)
        if resource is None:
            return self._core.unknown_resource(name)
        return Reply(status, resource)

    @route("PATCH", "/resources/{resource}", Resource, body=SettingsBody)
    async def set_resource(self, call: Call) -> Reply:
        """Change a resource's settings atomically."""
        body: SettingsBody = call.body
        return await self._change_resource(
            call, SetResource(call.path_params["resource"], body.pairs()), OK
        )

    @route("POST", "/resources/{resource}/rename", Resource, body=NewNameBody)
    async def rename_resource(self, call: Call) -> Reply:
        """Rename a resource, a disk or a shared volume."""
        name = call.body.name
        reply = await self._core.ask(RenameResource(call.path_params["resource"], name), OK)
        return self._resource_reply(name, OK) if is_success(reply) else reply

    @route("POST", "/resources/{resource}/fail", Resource, ACCEPTED)
    async def fail_resource(self, call: Call) -> Reply:
        """Simulate a failure of a resource."""
        return await self._change_resource(
            call, FailResource(call.path_params["resource"]), ACCEPTED
        )

    @route("POST", "/resources/{resource}/start", Resource, ACCEPTED)
    async def start_resource(self, call: Call) -> Reply:
        """Bring a resource and its providers online."""
        request = SwitchResource(call.path_params["resource"], online=True)
        return await self._change_resource(call, request, ACCEPTED)

    @route("POST", "/resources/{resource}/stop", Resource, ACCEPTED)
    async def stop_resource(self, call: Call) -> Reply:
        """Take a resource and its dependents offline."""
        request = SwitchResource(call.path_params["resource"], online=False)
        return await self._change_resource(call, request, ACCEPTED)

    async def _change_resource(self, call: Call, request: Request, status: int) -> Reply:
        reply = await self._core.ask(request, status)
        return (
            self._resource_reply(call.path_params["resource"], status)
            if is_success(reply)
            else reply
        )

    @route("POST", "/groups/{group}/refresh", Refreshed)
    async def refresh_group(self, call: Call) -> Reply:
        """Check a VM's configuration against its possible owners."""
        vm = VmName(call.path_params["group"])
        reply = await self._core.ask(RefreshGroup(vm), OK)
        if not is_success(reply):
            return reply
        group = self._core.snapshot.state.cache.group(vm)
        resource_reply = self._resource_reply(group.resource_name(CONFIGURATION), OK)
        warnings = {"warnings": reply.data["warnings"]}
        return (
            Reply(OK, {**resource_reply.data, **warnings})
            if is_success(resource_reply)
            else resource_reply
        )
