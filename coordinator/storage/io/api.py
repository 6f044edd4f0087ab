"""Routes and handlers for disks and shared volumes."""

from collections.abc import Callable

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.models import DryRunQuery
from coordinator.io.api.route import ACCEPTED, CREATED, OK, Call, Reply, route
from coordinator.requests import Request
from coordinator.resources.maintenance import MaintainDisk
from coordinator.status.io import from_status
from coordinator.status.storage import is_mode_applied
from coordinator.storage.disks.fence_override import ForceDisk
from coordinator.storage.disks.plans import (
    AddClusterDisk,
    MoveClusterDisk,
    RemoveClusterDisk,
)
from coordinator.storage.io.schemas import (
    AddDiskBody,
    AddVolumeBody,
    Checked,
    Disk,
    Named,
    OathBody,
    OwnerBody,
    RenameBody,
    SwitchBody,
    Volume,
)
from coordinator.storage.volumes.checks import CheckSharedVolume
from coordinator.storage.volumes.plans import (
    AddSharedVolume,
    RedirectVolume,
    RemoveSharedVolume,
    RenameSharedVolume,
)
from protocol.disks import DiskId
from protocol.error_codes import ErrorCode
from protocol.names import NodeName


class StorageHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    # ---- Disks

    @route("GET", "/disks", list[Disk])
    async def disks(self, call: Call) -> Reply:
        """List clustered disks and disks that can be added."""
        return Reply(OK, self._core.snapshot.disks)

    @route("GET", "/disks/{disk}", Disk)
    async def disk(self, call: Call) -> Reply:
        """Get a disk by name or id."""
        return self._disk_reply(call.path_params["disk"], OK)

    def _disk_reply(self, query: str, status: int) -> Reply:
        disk = from_status.find_by_name(self._core.snapshot.disks, query, "name", "id", "volume")
        if disk is None:
            rows = self._core.snapshot.disks
            return self._core.unknown_name(
                ErrorCode.UNKNOWN_DISK, "disk", query, rows, "see `hvlab disk list`"
            )
        return Reply(status, disk)

    @route("POST", "/disks", Disk, CREATED, body=AddDiskBody, query=DryRunQuery)
    async def add_disk(self, call: Call) -> Reply:
        """Add a disk that all nodes see to Available Storage."""
        disk = call.body.disk
        request = AddClusterDisk(DiskId(disk))
        if call.query.dry_run:
            return await self._core.dry_run(request)
        return await self._change_disk(request, disk, CREATED)

    @route("DELETE", "/disks/{disk}", Named, ACCEPTED)
    async def remove_disk(self, call: Call) -> Reply:
        """Remove a disk from the cluster."""
        disk = call.path_params["disk"]
        reply = await self._core.ask(RemoveClusterDisk(disk), ACCEPTED)
        return Reply(ACCEPTED, {"disk": disk, "volume": ""}) if is_success(reply) else reply

    @route("POST", "/disks/{disk}/owner", Disk, ACCEPTED, body=OwnerBody)
    async def move_disk(self, call: Call) -> Reply:
        """Move a disk to another owner."""
        disk = call.path_params["disk"]
        return await self._move(MoveClusterDisk(disk, _target_node(call)), self._disk_reply)

    async def _move(self, request: MoveClusterDisk, find: Callable[[str, int], Reply]) -> Reply:
        """Reply with the chosen node in `moving_to`, even if the move has ended meanwhile."""
        reply = await self._core.ask(request, ACCEPTED)
        row = find(request.disk, ACCEPTED) if is_success(reply) else reply
        if not is_success(row):
            return row
        return Reply(ACCEPTED, {**row.data, "moving_to": reply.data["node"]})

    @route("POST", "/disks/{disk}/maintenance", Disk, body=SwitchBody)
    async def maintain_disk(self, call: Call) -> Reply:
        """Turn a disk's maintenance mode on or off."""
        disk = call.path_params["disk"]
        return await self._change_disk(MaintainDisk(disk, call.body.on), disk, OK)

    @route("POST", "/disks/{disk}/force", Disk, body=OathBody)
    async def force_disk(self, call: Call) -> Reply:
        """Skip fencing, after confirming that the unfenced nodes are powered off."""
        disk = call.path_params["disk"]
        return await self._change_disk(ForceDisk(disk, call.body.confirm), disk, OK)

    async def _change_disk(self, request: Request, disk: str, status: int) -> Reply:
        reply = await self._core.ask(request, status)
        return self._disk_reply(disk, status) if is_success(reply) else reply

    # ---- Volumes

    @route("GET", "/volumes", list[Volume])
    async def volumes(self, call: Call) -> Reply:
        """List shared volumes."""
        return Reply(OK, self._core.snapshot.volumes)

    @route("GET", "/volumes/{volume}", Volume)
    async def volume(self, call: Call) -> Reply:
        """Get a shared volume and each node's access to it."""
        return self._volume_reply(call.path_params["volume"], OK)

    def _volume_reply(self, query: str, status: int) -> Reply:
        volume = from_status.find_by_name(
            self._core.snapshot.volumes, query, "disk", "name", "disk_id"
        )
        if volume is None:
            rows, hint = self._core.snapshot.volumes, "see `hvlab csv show`"
            return self._core.unknown_name(
                ErrorCode.UNKNOWN_VOLUME, "shared volume", query, rows, hint
            )
        return Reply(status, volume)

    @route("POST", "/volumes", Volume, CREATED, body=AddVolumeBody, query=DryRunQuery)
    async def add_volume(self, call: Call) -> Reply:
        """Convert a disk in Available Storage to a shared volume."""
        body: AddVolumeBody = call.body
        request = AddSharedVolume(body.disk, body.force)
        if call.query.dry_run:
            return await self._core.dry_run(request)
        reply = await self._core.ask(request, CREATED)
        return self._volume_reply(reply.data["volume"], CREATED) if is_success(reply) else reply

    @route("DELETE", "/volumes/{volume}", Named, ACCEPTED, query=DryRunQuery)
    async def remove_volume(self, call: Call) -> Reply:
        """Return a shared volume to Available Storage."""
        volume = call.path_params["volume"]
        request = RemoveSharedVolume(volume)
        if call.query.dry_run:
            return await self._core.dry_run(request)
        reply = await self._core.ask(request, ACCEPTED)
        return Reply(ACCEPTED, {"disk": "", "volume": volume}) if is_success(reply) else reply

    @route("POST", "/volumes/{volume}/move", Volume, ACCEPTED, body=OwnerBody)
    async def move_volume(self, call: Call) -> Reply:
        """Move a shared volume to another owner."""
        request = MoveClusterDisk(call.path_params["volume"], _target_node(call), True)
        return await self._move(request, self._volume_reply)

    @route("POST", "/volumes/{volume}/maintenance", Volume, body=SwitchBody)
    async def maintain_volume(self, call: Call) -> Reply:
        """Turn a shared volume's maintenance mode on or off."""
        volume = call.path_params["volume"]
        return await self._change_volume(MaintainDisk(volume, call.body.on, True), volume, OK)

    @route("POST", "/volumes/{volume}/redirect", Volume, body=SwitchBody)
    async def redirect_volume(self, call: Call) -> Reply:
        """Turn redirected access on or off."""
        volume = call.path_params["volume"]
        return await self._change_volume(RedirectVolume(volume, call.body.on), volume, OK)

    @route("POST", "/volumes/{volume}/rename", Volume, body=RenameBody)
    async def rename_volume(self, call: Call) -> Reply:
        """Rename a shared volume's folder."""
        name = call.body.name
        return await self._change_volume(
            RenameSharedVolume(call.path_params["volume"], name), name, OK
        )

    @route("POST", "/volumes/{volume}/check", Checked)
    async def check_volume(self, call: Call) -> Reply:
        """Check a shared volume for errors on its owner."""
        return await self._core.ask(CheckSharedVolume(call.path_params["volume"]), OK)

    async def _change_volume(self, request: Request, volume: str, status: int) -> Reply:
        reply = await self._core.ask(request, status)
        if not is_success(reply):
            return reply
        await self._core.wait_until(lambda now: is_mode_applied(now.state, volume))
        return self._volume_reply(volume, status)


def _target_node(call: Call) -> NodeName | None:
    return None if call.body.to is None else NodeName(call.body.to)
