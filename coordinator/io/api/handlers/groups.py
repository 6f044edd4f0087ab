"""Routes and handlers for groups and their resources."""

from http import HTTPStatus
from typing import Any

from coordinator.io.api.core_client import Asker, done
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import requests, responses
from coordinator.requests import (
    FailResource,
    MoveGroup,
    Request,
    SetGroup,
    SetResource,
    StartVm,
    StopGroup,
)
from protocol.names import NodeName, VmName

OK, ACCEPTED = HTTPStatus.OK, HTTPStatus.ACCEPTED
ABSENT, REFUSED = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT


class GroupOperations:
    def __init__(self, asker: Asker) -> None:
        self._asker = asker

    async def groups(self, call: Call) -> Reply:
        return Reply(OK, self._asker.picture.groups)

    async def group(self, call: Call) -> Reply:
        return self._group(call.names["group"], OK)

    def _group(self, name: str, status: int) -> Reply:
        found = self._asker.picture.group(name)
        if found is None:
            return self._asker.unknown("group", name, self._asker.picture.groups)
        return Reply(status, found)

    async def set_group(self, call: Call) -> Reply:
        body: requests.SettingsBody = call.body
        return await self._of_group(call, SetGroup(_vm(call), _pairs(body)), OK)

    async def move(self, call: Call) -> Reply:
        to = call.body.to
        wanted = MoveGroup(_vm(call), None if to is None else NodeName(to))
        reply = await self._asker.ask(wanted, ACCEPTED)
        group = self._group(call.names["group"], ACCEPTED) if done(reply) else reply
        if not done(group):
            return group
        return Reply(ACCEPTED, {**group.data, "node": reply.data["node"], "how": reply.data["how"]})

    async def start(self, call: Call) -> Reply:
        return await self._of_group(call, StartVm(_vm(call)), ACCEPTED)

    async def stop(self, call: Call) -> Reply:
        return await self._of_group(call, StopGroup(_vm(call)), ACCEPTED)

    async def _of_group(self, call: Call, request: Request, status: int) -> Reply:
        reply = await self._asker.ask(request, status)
        return self._group(call.names["group"], status) if done(reply) else reply

    async def resources(self, call: Call) -> Reply:
        return Reply(OK, self._asker.picture.resources)

    async def resource(self, call: Call) -> Reply:
        return self._resource(call.names["resource"], OK)

    def _resource(self, name: str, status: int) -> Reply:
        found = self._asker.picture.resource(name)
        if found is None:
            return self._asker.unknown("resource", name, self._asker.picture.resources)
        return Reply(status, found)

    async def set_resource(self, call: Call) -> Reply:
        body: requests.SettingsBody = call.body
        return await self._of_resource(call, SetResource(call.names["resource"], _pairs(body)), OK)

    async def fail(self, call: Call) -> Reply:
        return await self._of_resource(call, FailResource(call.names["resource"]), ACCEPTED)

    async def _of_resource(self, call: Call, request: Request, status: int) -> Reply:
        reply = await self._asker.ask(request, status)
        return self._resource(call.names["resource"], status) if done(reply) else reply


def _vm(call: Call) -> VmName:
    return VmName(call.names["group"])


def _pairs(body: requests.SettingsBody) -> tuple[tuple[str, Any], ...]:
    """Return the settings as pairs. Lists become tuples, because core requests are immutable."""
    return tuple(
        (name, tuple(value) if isinstance(value, list) else value)
        for name, value in body.settings.items()
    )


def group_routes(do: GroupOperations) -> tuple[Route, ...]:
    return (
        Route("GET", "/groups", "groups", "List groups", list[responses.Group], do.groups),
        Route(
            "GET",
            "/groups/{group}",
            "group",
            "Get a group",
            responses.Group,
            do.group,
            refusals=(ABSENT,),
        ),
        Route(
            "PATCH",
            "/groups/{group}",
            "setGroup",
            "Change a group's settings atomically",
            responses.Group,
            do.set_group,
            body=requests.SettingsBody,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "POST",
            "/groups/{group}/move",
            "moveGroup",
            "Take a group offline and bring it online on another node",
            responses.Moved,
            do.move,
            ACCEPTED,
            body=requests.MoveBody,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "POST",
            "/groups/{group}/start",
            "startGroup",
            "Bring a group online",
            responses.Group,
            do.start,
            ACCEPTED,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "POST",
            "/groups/{group}/stop",
            "stopGroup",
            "Take a group offline",
            responses.Group,
            do.stop,
            ACCEPTED,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "GET",
            "/resources",
            "resources",
            "List resources",
            list[responses.Resource],
            do.resources,
        ),
        Route(
            "GET",
            "/resources/{resource}",
            "resource",
            "Get a resource",
            responses.Resource,
            do.resource,
            refusals=(ABSENT,),
        ),
        Route(
            "PATCH",
            "/resources/{resource}",
            "setResource",
            "Change a resource's settings atomically",
            responses.Resource,
            do.set_resource,
            body=requests.SettingsBody,
            refusals=(ABSENT, REFUSED),
        ),
        Route(
            "POST",
            "/resources/{resource}/fail",
            "failResource",
            "Simulate a failure of a resource",
            responses.Resource,
            do.fail,
            ACCEPTED,
            refusals=(ABSENT, REFUSED),
        ),
    )
