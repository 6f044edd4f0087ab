"""Routes and handlers for virtual disks and their files."""

from typing import Literal

from pydantic import Field

from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.models import Body, Bytes, DiskSize, DryRunQuery, Name, NewKind, VhdPath
from coordinator.io.api.route import CREATED, NOT_FOUND, OK, Call, Reply, error, route
from coordinator.status.io.list_schemas import VhdsQuery
from coordinator.status.io.listing import list_vhds
from coordinator.storage.io.schemas import Named
from coordinator.storage.io.vhd_schemas import (
    PATH_DESCRIPTION,
    SIZE_DESCRIPTION,
    CreateVhdBody,
    VhdNamed,
    VhdQuery,
)
from coordinator.storage.vm.vhd_files import CopyVhd, DeleteVhdFile, ReserveSpace
from coordinator.storage.vm.vhd_jobs import (
    CompactVhd,
    ConvertVhd,
    CreateVhd,
    InspectVhd,
    MergeVhd,
    ResizeVhd,
    SetVhdParent,
)
from coordinator.storage.vm.vhd_mounts import MountVhd
from coordinator.storage.vm.vhds import DeleteVhd
from coordinator.vms.io.transfers import Folder
from protocol.api.vms import Vhd, VhdDetails
from protocol.error_codes import ErrorCode
from protocol.messages.disk_jobs import VhdAction
from protocol.names import NodeName, VhdKind


class InspectVhdQuery(VhdQuery):
    check: bool = Field(False, description="true or false; true also verifies the whole chain")


class DeleteVhdQuery(VhdQuery, DryRunQuery):
    pass


class VhdBody(Body):
    path: VhdPath = Field(description=PATH_DESCRIPTION)


class ResizeVhdBody(VhdBody):
    size: DiskSize = Field(description=SIZE_DESCRIPTION)


class MergeVhdBody(VhdBody):
    into: VhdPath | None = Field(None, description="a disk of its chain (default: its parent)")


class VhdParentBody(VhdBody):
    parent: VhdPath = Field(description=PATH_DESCRIPTION)


class ConvertVhdBody(VhdBody):
    to: VhdPath = Field(description=PATH_DESCRIPTION)
    kind: Literal["fixed", "dynamic"] | None = Field(
        None, description="fixed or dynamic (default: the original's; dynamic for a chain)"
    )
    base: bool = Field(
        False,
        description="true or false; true leaves out what was written since the oldest checkpoint",
    )


class CopyVhdBody(VhdBody):
    to: VhdPath = Field(description=PATH_DESCRIPTION)
    replace: bool = Field(False, description="true or false; true overwrites a disk at `to`")
    dry_run: bool = Field(False, description="true or false; true only checks that it is possible")


class ImportVhdBody(VhdBody):
    file: Folder = Field(description="the absolute path of a VHD or VHDX file on the nodes")
    size: DiskSize = Field(description="the virtual size of that file")
    kind: NewKind = Field(description="fixed or dynamic")


class MountVhdBody(VhdBody):
    node: Name = Field(description="the name of a node")
    on: bool = Field(True, description="true (mount) or false (dismount)")


class ReserveBody(Body):
    size: Bytes = Field(description="a size such as 64MiB, or bytes; 0 frees the space")


class VhdJob(VhdNamed):
    action: VhdAction
    node: str


class VhdHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("GET", "/vhds/details", VhdDetails, query=InspectVhdQuery, errors=(NOT_FOUND, 409))
    async def inspect_vhd(self, call: Call) -> Reply:
        """Have a node read a virtual disk's file."""
        return await self._core.ask(InspectVhd(call.query.path, call.query.check), OK)

    @route("GET", "/vhds/jobs", list[VhdJob])
    async def vhd_jobs(self, call: Call) -> Reply:
        """List the jobs that are working on virtual disks."""
        jobs = self._core.snapshot.state.cache.disk_jobs.values()
        rows = [
            {
                "path": f"{step.disk.volume}/{step.disk.path}",
                "action": step.action.value,
                "node": job.node,
            }
            for job in jobs
            for step in job.steps[-1:]
        ]
        return Reply(OK, rows)

    @route("POST", "/vhds/resize", Vhd, body=ResizeVhdBody, errors=(NOT_FOUND,))
    async def resize_vhd(self, call: Call) -> Reply:
        """Resize a virtual disk."""
        return await self._core.ask(ResizeVhd(call.body.path, call.body.size), OK)

    @route("POST", "/vhds/compact", Vhd, body=VhdBody, errors=(NOT_FOUND,))
    async def compact_vhd(self, call: Call) -> Reply:
        """Free the blocks of a dynamic or differencing disk that hold only zeros."""
        return await self._core.ask(CompactVhd(call.body.path), OK)

    @route("POST", "/vhds/merge", VhdNamed, body=MergeVhdBody, errors=(NOT_FOUND,))
    async def merge_vhd(self, call: Call) -> Reply:
        """Merge a differencing disk into a disk below it, and delete it."""
        return await self._core.ask(MergeVhd(call.body.path, call.body.into or ""), OK)

    @route("POST", "/vhds/set-parent", Vhd, body=VhdParentBody, errors=(NOT_FOUND,))
    async def set_vhd_parent(self, call: Call) -> Reply:
        """Reconnect a differencing disk to its parent at another path."""
        return await self._core.ask(SetVhdParent(call.body.path, call.body.parent), OK)

    @route("POST", "/vhds/convert", Vhd, CREATED, body=ConvertVhdBody, errors=(NOT_FOUND,))
    async def convert_vhd(self, call: Call) -> Reply:
        """Copy a virtual disk, with the data of its parents, to a new detached one."""
        body: ConvertVhdBody = call.body
        kind = None if body.kind is None else VhdKind(body.kind)
        return await self._core.ask(ConvertVhd(body.path, body.to, kind, body.base), CREATED)

    @route("POST", "/vhds/copy", Vhd, CREATED, body=CopyVhdBody, errors=(NOT_FOUND,))
    async def copy_vhd(self, call: Call) -> Reply:
        """Copy a virtual disk's file, with its kind, parent and identity."""
        body: CopyVhdBody = call.body
        request = CopyVhd(body.path, body.to, body.replace, dry_run=body.dry_run)
        return await self._core.ask(request, CREATED)

    @route("POST", "/vhds/move", Vhd, body=CopyVhdBody, errors=(NOT_FOUND,))
    async def move_vhd(self, call: Call) -> Reply:
        """Move or rename a virtual disk's file. A VM that has it keeps the old path."""
        body: CopyVhdBody = call.body
        request = CopyVhd(body.path, body.to, body.replace, is_move=True, dry_run=body.dry_run)
        return await self._core.ask(request, OK)

    @route("POST", "/vhds/import", Vhd, CREATED, body=ImportVhdBody)
    async def import_vhd(self, call: Call) -> Reply:
        """Create a detached virtual disk with the content of a file that is not the lab's."""
        body: ImportVhdBody = call.body
        request = CreateVhd(body.path, body.size, VhdKind(body.kind), file=body.file)
        return await self._core.ask(request, CREATED)

    @route("POST", "/vhds/delete", VhdNamed, body=VhdBody, errors=(NOT_FOUND,))
    async def delete_vhd_file(self, call: Call) -> Reply:
        """Delete a virtual disk's file, even if a VM that is off has it."""
        return await self._core.ask(DeleteVhdFile(call.body.path), OK)

    @route("POST", "/vhds/mount", Vhd, body=MountVhdBody, errors=(NOT_FOUND,))
    async def mount_vhd(self, call: Call) -> Reply:
        """Mount a detached virtual disk on a node, which locks it, or dismount it."""
        body: MountVhdBody = call.body
        return await self._core.ask(MountVhd(body.path, NodeName(body.node), body.on), OK)

    @route("POST", "/volumes/{volume}/reserve", Named, body=ReserveBody)
    async def reserve_space(self, call: Call) -> Reply:
        """Set how much of a shared volume the files of PowerShell scripts take."""
        return await self._core.ask(ReserveSpace(call.path_params["volume"], call.body.size), OK)

    @route("GET", "/vhds", list[Vhd], query=VhdsQuery, errors=(NOT_FOUND,))
    async def vhds(self, call: Call) -> Reply:
        """List virtual disks."""
        return await list_vhds(self._core, call.query)

    @route("POST", "/vhds", Vhd, CREATED, body=CreateVhdBody, query=DryRunQuery)
    async def create_vhd(self, call: Call) -> Reply:
        """Create a detached virtual disk."""
        body: CreateVhdBody = call.body
        if (body.kind and body.parent) or not (body.size or body.parent):
            message = "Give either a size and perhaps a kind, or the parent of a differencing disk."
            return error(ErrorCode.BAD_REQUEST, message)
        kind = VhdKind(body.kind or "fixed")
        request = CreateVhd(body.path, body.size or 0, kind, body.parent or "")
        if call.query.dry_run:
            return await self._core.dry_run(request)
        return await self._core.ask(request, CREATED)

    @route("DELETE", "/vhds", VhdNamed, query=DeleteVhdQuery)
    async def delete_vhd(self, call: Call) -> Reply:
        """Delete a detached virtual disk."""
        request = DeleteVhd(call.query.path)
        if call.query.dry_run:
            return await self._core.dry_run(request)
        return await self._core.ask(request, OK)
