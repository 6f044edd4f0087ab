"""Routes and handlers for groups and their resources."""

from http import HTTPStatus
from typing import Any

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.listing import list_groups, list_resources
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import requests, responses
from coordinator.io.api.schemas.lists import GroupsQuery, ResourcesQuery
from coordinator.requests import (
    FailResource,
    MoveGroup,
    RefreshGroup,
    Request,
    SetGroup,
    SetResource,
    StartGroup,
    StopGroup,
    SwitchResource,
)
from coordinator.store.group_rows import CONFIGURATION
from coordinator.vms.stops import KINDS
from protocol.names import NodeName, VmName

OK, ACCEPTED = HTTPStatus.OK, HTTPStatus.ACCEPTED
NOT_FOUND, CONFLICT = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT


class GroupHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    async def groups(self, call: Call) -> Reply:
        return await list_groups(self._core, call.query)

    async def group(self, call: Call) -> Reply:
        return self._group_reply(call.path_params["group"], OK)

    def _group_reply(self, name: str, status: int) -> Reply:
        found = self._core.snapshot.group(name)
        if found is None:
            return self._core.unknown_group(name)
        return Reply(status, found)

    async def set_group(self, call: Call) -> Reply:
        body: requests.SettingsBody = call.body
        return await self._change_group(call, SetGroup(_vm(call), _pairs(body)), OK)

    async def move(self, call: Call) -> Reply:
        to = call.body.to
        request = MoveGroup(_vm(call), None if to is None else NodeName(to), call.body.type)
        reply = await self._core.ask(request, ACCEPTED)
        group = (
            self._group_reply(call.path_params["group"], ACCEPTED) if is_success(reply) else reply
        )
        if not is_success(group):
            return group
        return Reply(ACCEPTED, {**group.data, "node": reply.data["node"], "how": reply.data["how"]})

    async def start(self, call: Call) -> Reply:
        return await self._change_group(call, StartGroup(_vm(call)), ACCEPTED)

    async def stop(self, call: Call) -> Reply:
        return await self._change_group(call, StopGroup(_vm(call)), ACCEPTED)

    async def refresh(self, call: Call) -> Reply:
        reply = await self._core.ask(RefreshGroup(_vm(call)), OK)
        if not is_success(reply):
            return reply
        found = self._resource_reply(f"{KINDS[CONFIGURATION]} {_vm(call)}", OK)
        warnings = {"warnings": reply.data["warnings"]}
        return Reply(OK, {**found.data, **warnings}) if is_success(found) else found

    async def _change_group(self, call: Call, request: Request, status: int) -> Reply:
        reply = await self._core.ask(request, status)
        return self._group_reply(call.path_params["group"], status) if is_success(reply) else reply

    async def resources(self, call: Call) -> Reply:
        return await list_resources(self._core, call.query)

    async def resource(self, call: Call) -> Reply:
        return self._resource_reply(call.path_params["resource"], OK)

    def _resource_reply(self, name: str, status: int) -> Reply:
        found = self._core.snapshot.resource(name)
        if found is None:
            return self._core.unknown_resource(name)
        return Reply(status, found)

    async def set_resource(self, call: Call) -> Reply:
        body: requests.SettingsBody = call.body
        return await self._change_resource(
            call, SetResource(call.path_params["resource"], _pairs(body)), OK
        )

    async def fail(self, call: Call) -> Reply:
        return await self._change_resource(
            call, FailResource(call.path_params["resource"]), ACCEPTED
        )

    async def start_resource(self, call: Call) -> Reply:
        request = SwitchResource(call.path_params["resource"], online=True)
        return await self._change_resource(call, request, ACCEPTED)

    async def stop_resource(self, call: Call) -> Reply:
        request = SwitchResource(call.path_params["resource"], online=False)
        return await self._change_resource(call, request, ACCEPTED)

    async def _change_resource(self, call: Call, request: Request, status: int) -> Reply:
        reply = await self._core.ask(request, status)
        return (
            self._resource_reply(call.path_params["resource"], status)
            if is_success(reply)
            else reply
        )


def _vm(call: Call) -> VmName:
    return VmName(call.path_params["group"])


def _pairs(body: requests.SettingsBody) -> tuple[tuple[str, Any], ...]:
    """Return the settings as pairs. Lists become tuples, because core requests are immutable."""
    return tuple(
        (name, tuple(value) if isinstance(value, list) else value)
        for name, value in body.settings.items()
    )


def group_routes(handlers: GroupHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/groups",
            "groups",
            "List the groups of VMs; `all` adds the core groups",
            list[responses.Group],
            handlers.groups,
            query=GroupsQuery,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "GET",
            "/groups/{group}",
            "group",
            "Get a group",
            responses.Group,
            handlers.group,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "PATCH",
            "/groups/{group}",
            "setGroup",
            "Change a group's settings atomically",
            responses.Group,
            handlers.set_group,
            body=requests.SettingsBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/groups/{group}/move",
            "moveGroup",
            "Take a group offline and bring it online on another node",
            responses.Moved,
            handlers.move,
            ACCEPTED,
            body=requests.MoveBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/groups/{group}/start",
            "startGroup",
            "Bring a group online",
            responses.Group,
            handlers.start,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/groups/{group}/stop",
            "stopGroup",
            "Take a group offline",
            responses.Group,
            handlers.stop,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "GET",
            "/resources",
            "resources",
            "List the resources of VMs; `all` adds those of the core groups",
            list[responses.Resource],
            handlers.resources,
            query=ResourcesQuery,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "POST",
            "/groups/{group}/refresh",
            "refreshGroup",
            "Check a VM's configuration against its possible owners",
            responses.Refreshed,
            handlers.refresh,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/resources/{resource}/start",
            "startResource",
            "Bring a resource and its providers online",
            responses.Resource,
            handlers.start_resource,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/resources/{resource}/stop",
            "stopResource",
            "Take a resource and its dependents offline",
            responses.Resource,
            handlers.stop_resource,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "GET",
            "/resources/{resource}",
            "resource",
            "Get a resource",
            responses.Resource,
            handlers.resource,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "PATCH",
            "/resources/{resource}",
            "setResource",
            "Change a resource's settings atomically",
            responses.Resource,
            handlers.set_resource,
            body=requests.SettingsBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/resources/{resource}/fail",
            "failResource",
            "Simulate a failure of a resource",
            responses.Resource,
            handlers.fail,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
    )
