"""Routes and handlers that attach and detach a VM's virtual disks, and move its files."""

from dataclasses import replace

from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.route import (
    ACCEPTED,
    CREATED,
    OK,
    Call,
    Reply,
    error,
    route,
)
from coordinator.storage.io.vhd_schemas import (
    AddVmDiskBody,
    MoveStorageBody,
    RemoveVmDiskQuery,
    StorageMoveAsked,
)
from coordinator.storage.vm.moves import CancelStorageMove, MoveVmStorage
from coordinator.storage.vm.vhds import AddVmDisk, RemoveVmDisk
from coordinator.vms.io.api import with_vm
from protocol.api.vms import Vm
from protocol.error_codes import ErrorCode
from protocol.names import VhdKind, VmName


class VmFileHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("POST", "/vms/{vm}/disks", Vm, CREATED, body=AddVmDiskBody)
    async def add_vm_disk(self, call: Call) -> Reply:
        """Add a new or detached virtual disk to a VM."""
        body: AddVmDiskBody = call.body
        if (body.size is None) == (body.path is None) or (body.path and body.volume):
            message = (
                "Give either the size of a new virtual disk, or only the path of a detached one."
            )
            return error(ErrorCode.BAD_REQUEST, message)
        vm = VmName(call.path_params["vm"])
        request = AddVmDisk(
            vm, body.size or 0, body.volume or "", body.path or "", kind=VhdKind(body.kind)
        )
        request = replace(request, slot=body.choice, settings=body.settings)
        return with_vm(self._core, await self._core.ask(request, CREATED), vm)

    @route("DELETE", "/vms/{vm}/disks/{number}", Vm, query=RemoveVmDiskQuery)
    async def remove_vm_disk(self, call: Call) -> Reply:
        """Detach a virtual disk from a VM."""
        query: RemoveVmDiskQuery = call.query
        vm, number = VmName(call.path_params["vm"]), call.path_params["number"]
        if not (number.isascii() and number.isdigit() and len(number) < 10):
            message = f"There is no virtual disk {number[:80]!r}: name it by its number, from 1."
            return error(ErrorCode.UNKNOWN_VHD, message)
        request = RemoveVmDisk(vm, int(number), query.delete_file)
        return with_vm(self._core, await self._core.ask(request, OK), vm)

    @route(
        "POST",
        "/vms/{vm}/move-storage",
        StorageMoveAsked,
        ACCEPTED,
        body=MoveStorageBody,
    )
    async def move_storage(self, call: Call) -> Reply:
        """Move a VM's files to another volume."""
        vm = VmName(call.path_params["vm"])
        body: MoveStorageBody = call.body
        return await self._core.ask(
            MoveVmStorage(vm, body.to, tuple(body.disk_paths.items())), ACCEPTED
        )

    @route("POST", "/vms/{vm}/cancel-storage-move", StorageMoveAsked, ACCEPTED)
    async def cancel_storage_move(self, call: Call) -> Reply:
        """Cancel a storage move."""
        vm = VmName(call.path_params["vm"])
        return await self._core.ask(CancelStorageMove(vm), ACCEPTED)
