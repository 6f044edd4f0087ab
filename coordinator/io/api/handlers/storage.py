"""Routes and handlers for disks and shared volumes."""

from collections.abc import Callable
from http import HTTPStatus

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import from_status, requests, responses
from coordinator.requests import (
    AddClusterDisk,
    AddSharedVolume,
    CheckSharedVolume,
    ClearReservation,
    ForceDisk,
    MaintainDisk,
    MoveClusterDisk,
    RedirectVolume,
    RemoveClusterDisk,
    RemoveSharedVolume,
    RenameSharedVolume,
    Request,
)
from protocol.disks import DiskId
from protocol.names import NodeName

OK, CREATED, ACCEPTED = HTTPStatus.OK, HTTPStatus.CREATED, HTTPStatus.ACCEPTED
NOT_FOUND, CONFLICT = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT
NOT_FOUND_OR_CONFLICT = (NOT_FOUND, CONFLICT)


class StorageHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    # ---- Disks

    async def disks(self, call: Call) -> Reply:
        return Reply(OK, self._core.snapshot.disks)

    async def disk(self, call: Call) -> Reply:
        return self._disk_reply(call.path_params["disk"], OK)

    def _disk_reply(self, query: str, status: int) -> Reply:
        found = from_status.find_by_name(self._core.snapshot.disks, query, "name", "id", "volume")
        if found is None:
            rows = self._core.snapshot.disks
            return self._core.unknown_name("disk", query, rows, "see `hvlab disk list`")
        return Reply(status, found)

    async def add_disk(self, call: Call) -> Reply:
        disk = call.body.disk
        return await self._change_disk(AddClusterDisk(DiskId(disk)), disk, CREATED)

    async def remove_disk(self, call: Call) -> Reply:
        disk = call.path_params["disk"]
        reply = await self._core.ask(RemoveClusterDisk(disk), ACCEPTED)
        return Reply(ACCEPTED, {"disk": disk, "volume": ""}) if is_success(reply) else reply

    async def move_disk(self, call: Call) -> Reply:
        disk = call.path_params["disk"]
        return await self._move(MoveClusterDisk(disk, _target_node(call)), self._disk_reply)

    async def _move(self, request: MoveClusterDisk, find: Callable[[str, int], Reply]) -> Reply:
        """Reply with the chosen node in `moving_to`, even if the move has ended meanwhile."""
        reply = await self._core.ask(request, ACCEPTED)
        row = find(request.disk, ACCEPTED) if is_success(reply) else reply
        if not is_success(row):
            return row
        return Reply(ACCEPTED, {**row.data, "moving_to": reply.data["node"]})

    async def maintain_disk(self, call: Call) -> Reply:
        disk = call.path_params["disk"]
        return await self._change_disk(MaintainDisk(disk, call.body.on), disk, OK)

    async def force_disk(self, call: Call) -> Reply:
        disk = call.path_params["disk"]
        return await self._change_disk(ForceDisk(disk, call.body.oath), disk, OK)

    async def clear_reservation(self, call: Call) -> Reply:
        node = None if call.body.node is None else NodeName(call.body.node)
        return await self._core.ask(ClearReservation(call.path_params["disk"], node), OK)

    async def _change_disk(self, request: Request, disk: str, status: int) -> Reply:
        reply = await self._core.ask(request, status)
        return self._disk_reply(disk, status) if is_success(reply) else reply

    # ---- Volumes

    async def volumes(self, call: Call) -> Reply:
        return Reply(OK, self._core.snapshot.volumes)

    async def volume(self, call: Call) -> Reply:
        return self._volume_reply(call.path_params["volume"], OK)

    def _volume_reply(self, query: str, status: int) -> Reply:
        found = from_status.find_by_name(
            self._core.snapshot.volumes, query, "disk", "name", "disk_id"
        )
        if found is None:
            rows, hint = self._core.snapshot.volumes, "see `hvlab csv show`"
            return self._core.unknown_name("shared volume", query, rows, hint)
        return Reply(status, found)

    async def add_volume(self, call: Call) -> Reply:
        body: requests.AddVolumeBody = call.body
        reply = await self._core.ask(AddSharedVolume(body.disk, body.force), CREATED)
        return self._volume_reply(reply.data["volume"], CREATED) if is_success(reply) else reply

    async def remove_volume(self, call: Call) -> Reply:
        volume = call.path_params["volume"]
        reply = await self._core.ask(RemoveSharedVolume(volume), ACCEPTED)
        return Reply(ACCEPTED, {"disk": "", "volume": volume}) if is_success(reply) else reply

    async def move_volume(self, call: Call) -> Reply:
        request = MoveClusterDisk(call.path_params["volume"], _target_node(call), True)
        return await self._move(request, self._volume_reply)

    async def maintain_volume(self, call: Call) -> Reply:
        volume = call.path_params["volume"]
        return await self._change_volume(MaintainDisk(volume, call.body.on, True), volume, OK)

    async def redirect_volume(self, call: Call) -> Reply:
        volume = call.path_params["volume"]
        return await self._change_volume(RedirectVolume(volume, call.body.on), volume, OK)

    async def rename_volume(self, call: Call) -> Reply:
        name = call.body.name
        return await self._change_volume(
            RenameSharedVolume(call.path_params["volume"], name), name, OK
        )

    async def check_volume(self, call: Call) -> Reply:
        return await self._core.ask(CheckSharedVolume(call.path_params["volume"]), OK)

    async def _change_volume(self, request: Request, volume: str, status: int) -> Reply:
        reply = await self._core.ask(request, status)
        return self._volume_reply(volume, status) if is_success(reply) else reply


def _target_node(call: Call) -> NodeName | None:
    return None if call.body.to is None else NodeName(call.body.to)


def storage_routes(handlers: StorageHandlers) -> tuple[Route, ...]:
    return (*_disk_routes(handlers), *_volume_routes(handlers))


def _disk_routes(handlers: StorageHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/disks",
            "disks",
            "List clustered disks and disks that can be added",
            list[responses.Disk],
            handlers.disks,
        ),
        Route(
            "POST",
            "/disks",
            "addDisk",
            "Add a disk that all nodes see to Available Storage",
            responses.Disk,
            handlers.add_disk,
            CREATED,
            body=requests.AddDiskBody,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
        Route(
            "GET",
            "/disks/{disk}",
            "disk",
            "Get a disk by name or id",
            responses.Disk,
            handlers.disk,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "DELETE",
            "/disks/{disk}",
            "removeDisk",
            "Remove a disk from the cluster",
            responses.Named,
            handlers.remove_disk,
            ACCEPTED,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
        Route(
            "POST",
            "/disks/{disk}/owner",
            "moveDisk",
            "Move a disk to another owner",
            responses.Disk,
            handlers.move_disk,
            ACCEPTED,
            body=requests.OwnerBody,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
        Route(
            "POST",
            "/disks/{disk}/maintenance",
            "maintainDisk",
            "Turn a disk's maintenance mode on or off",
            responses.Disk,
            handlers.maintain_disk,
            body=requests.SwitchBody,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
        Route(
            "POST",
            "/disks/{disk}/force",
            "forceDisk",
            "Skip fencing, after confirming that the unfenced nodes are powered off",
            responses.Disk,
            handlers.force_disk,
            body=requests.OathBody,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
        Route(
            "POST",
            "/disks/{disk}/clear-reservation",
            "clearReservation",
            "Remove the reservation and all keys from a disk that is in no cluster",
            responses.ReservationCleared,
            handlers.clear_reservation,
            body=requests.ClearReservationBody,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
    )


def _volume_routes(handlers: StorageHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/volumes",
            "volumes",
            "List shared volumes",
            list[responses.Volume],
            handlers.volumes,
        ),
        Route(
            "POST",
            "/volumes",
            "addVolume",
            "Convert a disk in Available Storage to a shared volume",
            responses.Volume,
            handlers.add_volume,
            CREATED,
            body=requests.AddVolumeBody,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
        Route(
            "GET",
            "/volumes/{volume}",
            "volume",
            "Get a shared volume and each node's access to it",
            responses.Volume,
            handlers.volume,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "DELETE",
            "/volumes/{volume}",
            "removeVolume",
            "Return a shared volume to Available Storage",
            responses.Named,
            handlers.remove_volume,
            ACCEPTED,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
        Route(
            "POST",
            "/volumes/{volume}/move",
            "moveVolume",
            "Move a shared volume to another owner",
            responses.Volume,
            handlers.move_volume,
            ACCEPTED,
            body=requests.OwnerBody,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
        Route(
            "POST",
            "/volumes/{volume}/redirect",
            "redirectVolume",
            "Turn redirected access on or off",
            responses.Volume,
            handlers.redirect_volume,
            body=requests.SwitchBody,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
        Route(
            "POST",
            "/volumes/{volume}/maintenance",
            "maintainVolume",
            "Turn a shared volume's maintenance mode on or off",
            responses.Volume,
            handlers.maintain_volume,
            body=requests.SwitchBody,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
        Route(
            "POST",
            "/volumes/{volume}/rename",
            "renameVolume",
            "Rename a shared volume's folder",
            responses.Volume,
            handlers.rename_volume,
            body=requests.RenameBody,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
        Route(
            "POST",
            "/volumes/{volume}/check",
            "checkVolume",
            "Check a shared volume for errors on its owner",
            responses.Checked,
            handlers.check_volume,
            error_statuses=NOT_FOUND_OR_CONFLICT,
        ),
    )
