"""Routes and handlers for disks and shared volumes."""

from http import HTTPStatus

from coordinator.io.api.core_client import Asker, done
from coordinator.io.api.route import Call, Reply, Route
from coordinator.io.api.schemas import from_status, requests, responses
from coordinator.requests import (
    AddClusterDisk,
    AddSharedVolume,
    CheckSharedVolume,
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
ABSENT, REFUSED = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT
BOTH = (ABSENT, REFUSED)


class StorageOperations:
    def __init__(self, asker: Asker) -> None:
        self._asker = asker

    # ---- Disks

    async def disks(self, call: Call) -> Reply:
        return Reply(OK, self._asker.picture.disks)

    async def disk(self, call: Call) -> Reply:
        return self._disk(call.names["disk"], OK)

    def _disk(self, word: str, status: int) -> Reply:
        found = from_status.named(self._asker.picture.disks, word, "name", "id", "volume")
        if found is None:
            rows = self._asker.picture.disks
            return self._asker.unknown("disk", word, rows, "see `hvlab disk list`")
        return Reply(status, found)

    async def add_disk(self, call: Call) -> Reply:
        disk = call.body.disk
        return await self._of_disk(AddClusterDisk(DiskId(disk)), disk, CREATED)

    async def remove_disk(self, call: Call) -> Reply:
        disk = call.names["disk"]
        reply = await self._asker.ask(RemoveClusterDisk(disk), ACCEPTED)
        return Reply(ACCEPTED, {"disk": disk, "volume": ""}) if done(reply) else reply

    async def move_disk(self, call: Call) -> Reply:
        disk = call.names["disk"]
        return await self._of_disk(MoveClusterDisk(disk, _to(call)), disk, ACCEPTED)

    async def maintain_disk(self, call: Call) -> Reply:
        disk = call.names["disk"]
        return await self._of_disk(MaintainDisk(disk, call.body.on), disk, OK)

    async def force_disk(self, call: Call) -> Reply:
        disk = call.names["disk"]
        return await self._of_disk(ForceDisk(disk, call.body.oath), disk, OK)

    async def _of_disk(self, request: Request, disk: str, status: int) -> Reply:
        reply = await self._asker.ask(request, status)
        return self._disk(disk, status) if done(reply) else reply

    # ---- Volumes

    async def volumes(self, call: Call) -> Reply:
        return Reply(OK, self._asker.picture.volumes)

    async def volume(self, call: Call) -> Reply:
        return self._volume(call.names["volume"], OK)

    def _volume(self, word: str, status: int) -> Reply:
        found = from_status.named(self._asker.picture.volumes, word, "disk", "name", "disk_id")
        if found is None:
            rows, otherwise = self._asker.picture.volumes, "see `hvlab csv show`"
            return self._asker.unknown("shared volume", word, rows, otherwise)
        return Reply(status, found)

    async def add_volume(self, call: Call) -> Reply:
        body: requests.AddVolumeBody = call.body
        reply = await self._asker.ask(AddSharedVolume(body.disk, body.force), CREATED)
        return self._volume(reply.data["volume"], CREATED) if done(reply) else reply

    async def remove_volume(self, call: Call) -> Reply:
        volume = call.names["volume"]
        reply = await self._asker.ask(RemoveSharedVolume(volume), ACCEPTED)
        return Reply(ACCEPTED, {"disk": "", "volume": volume}) if done(reply) else reply

    async def move_volume(self, call: Call) -> Reply:
        volume = call.names["volume"]
        return await self._of_volume(MoveClusterDisk(volume, _to(call), True), volume, ACCEPTED)

    async def maintain_volume(self, call: Call) -> Reply:
        volume = call.names["volume"]
        return await self._of_volume(MaintainDisk(volume, call.body.on, True), volume, OK)

    async def redirect_volume(self, call: Call) -> Reply:
        volume = call.names["volume"]
        return await self._of_volume(RedirectVolume(volume, call.body.on), volume, OK)

    async def rename_volume(self, call: Call) -> Reply:
        name = call.body.name
        return await self._of_volume(RenameSharedVolume(call.names["volume"], name), name, OK)

    async def check_volume(self, call: Call) -> Reply:
        return await self._asker.ask(CheckSharedVolume(call.names["volume"]), OK)

    async def _of_volume(self, request: Request, volume: str, status: int) -> Reply:
        reply = await self._asker.ask(request, status)
        return self._volume(volume, status) if done(reply) else reply


def _to(call: Call) -> NodeName | None:
    return None if call.body.to is None else NodeName(call.body.to)


def storage_routes(do: StorageOperations) -> tuple[Route, ...]:
    return (*_of_disks(do), *_of_volumes(do))


def _of_disks(do: StorageOperations) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/disks",
            "disks",
            "List clustered disks and disks that can be added",
            list[responses.Disk],
            do.disks,
        ),
        Route(
            "POST",
            "/disks",
            "addDisk",
            "Add a disk that all nodes see to Available Storage",
            responses.Disk,
            do.add_disk,
            CREATED,
            body=requests.AddDiskBody,
            refusals=BOTH,
        ),
        Route(
            "GET",
            "/disks/{disk}",
            "disk",
            "Get a disk by name or id",
            responses.Disk,
            do.disk,
            refusals=(ABSENT,),
        ),
        Route(
            "DELETE",
            "/disks/{disk}",
            "removeDisk",
            "Remove a disk from the cluster",
            responses.Named,
            do.remove_disk,
            ACCEPTED,
            refusals=BOTH,
        ),
        Route(
            "POST",
            "/disks/{disk}/owner",
            "moveDisk",
            "Move a disk to another owner",
            responses.Disk,
            do.move_disk,
            ACCEPTED,
            body=requests.OwnerBody,
            refusals=BOTH,
        ),
        Route(
            "POST",
            "/disks/{disk}/maintenance",
            "maintainDisk",
            "Turn a disk's maintenance mode on or off",
            responses.Disk,
            do.maintain_disk,
            body=requests.SwitchBody,
            refusals=BOTH,
        ),
        Route(
            "POST",
            "/disks/{disk}/force",
            "forceDisk",
            "Skip fencing, after confirming that the unfenced nodes are powered off",
            responses.Disk,
            do.force_disk,
            body=requests.OathBody,
            refusals=BOTH,
        ),
    )


def _of_volumes(do: StorageOperations) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/volumes",
            "volumes",
            "List shared volumes",
            list[responses.Volume],
            do.volumes,
        ),
        Route(
            "POST",
            "/volumes",
            "addVolume",
            "Convert a disk in Available Storage to a shared volume",
            responses.Volume,
            do.add_volume,
            CREATED,
            body=requests.AddVolumeBody,
            refusals=BOTH,
        ),
        Route(
            "GET",
            "/volumes/{volume}",
            "volume",
            "Get a shared volume and each node's access to it",
            responses.Volume,
            do.volume,
            refusals=(ABSENT,),
        ),
        Route(
            "DELETE",
            "/volumes/{volume}",
            "removeVolume",
            "Return a shared volume to Available Storage",
            responses.Named,
            do.remove_volume,
            ACCEPTED,
            refusals=BOTH,
        ),
        Route(
            "POST",
            "/volumes/{volume}/move",
            "moveVolume",
            "Move a shared volume to another owner",
            responses.Volume,
            do.move_volume,
            ACCEPTED,
            body=requests.OwnerBody,
            refusals=BOTH,
        ),
        Route(
            "POST",
            "/volumes/{volume}/redirect",
            "redirectVolume",
            "Turn redirected access on or off",
            responses.Volume,
            do.redirect_volume,
            body=requests.SwitchBody,
            refusals=BOTH,
        ),
        Route(
            "POST",
            "/volumes/{volume}/maintenance",
            "maintainVolume",
            "Turn a shared volume's maintenance mode on or off",
            responses.Volume,
            do.maintain_volume,
            body=requests.SwitchBody,
            refusals=BOTH,
        ),
        Route(
            "POST",
            "/volumes/{volume}/rename",
            "renameVolume",
            "Rename a shared volume's folder",
            responses.Volume,
            do.rename_volume,
            body=requests.RenameBody,
            refusals=BOTH,
        ),
        Route(
            "POST",
            "/volumes/{volume}/check",
            "checkVolume",
            "Check a shared volume for errors on its owner",
            responses.Checked,
            do.check_volume,
            refusals=BOTH,
        ),
    )
