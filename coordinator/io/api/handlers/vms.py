"""Routes and handlers for VMs, their virtual disks and their storage moves."""

import asyncio
import os
import secrets
from dataclasses import replace
from http import HTTPStatus

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.listing import list_vhds, list_vms
from coordinator.io.api.route import Call, Reply, Route, error
from coordinator.io.api.schemas import from_status, requests, responses
from coordinator.io.api.schemas.lists import VhdsQuery, VmsQuery
from coordinator.io.api.schemas.requests import CreateBody
from coordinator.io.api.schemas.vms import (
    AddVmDiskBody,
    CreateVhdBody,
    DefaultPaths,
    DefaultPathsBody,
    DeleteVmQuery,
    HighAvailabilityReport,
    MoveVmBody,
    RemoveVmDiskQuery,
    RenameVmBody,
    Vhd,
    VhdNamed,
    VhdQuery,
    VirtualSwitch,
)
from coordinator.requests import (
    AddVmDisk,
    CancelStorageMove,
    CreateVhd,
    CreateVm,
    DeleteVhd,
    DeleteVm,
    MoveStoppedVm,
    MoveVmStorage,
    RemoveVmDisk,
    RenameVm,
    SetDefaultPaths,
    SetVm,
    SetVmRole,
    StartVm,
    StopVm,
)
from protocol.errors import Refused
from protocol.io.boot_files import check_boot_files
from protocol.io.disk_image import inspect_image
from protocol.names import (
    NO_VOLUME,
    PAGE_BYTES,
    Fill,
    LinuxGuest,
    NodeName,
    VmDisk,
    VmName,
    VmSpec,
    VolumeName,
)
from protocol.units import exact_size
from protocol.workload import LINUX_WORKLOAD

CREATED, ACCEPTED = HTTPStatus.CREATED, HTTPStatus.ACCEPTED
NOT_FOUND, CONFLICT = HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT
INVALID = HTTPStatus.UNPROCESSABLE_ENTITY


class VmHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    async def vms(self, call: Call) -> Reply:
        return await list_vms(self._core, call.query)

    async def vm(self, call: Call) -> Reply:
        return self._vm_reply(call.path_params["vm"], HTTPStatus.OK)

    def _vm_reply(self, name: str, status: int) -> Reply:
        found = self._core.snapshot.vm(name)
        if found is None:
            return self._core.unknown_vm(name)
        return Reply(status, from_status.vm(found))

    async def create(self, call: Call) -> Reply:
        body: requests.CreateBody = call.body
        if refusal := check_guest(body):
            return refusal
        if body.boot == "disk" and not (body.disk_image or body.attach):
            message = "There is nothing on the disk to boot: give a disk image, or attach a disk."
            return error(INVALID, "bad-guest", message)
        if body.disk_image:
            try:
                body = await asyncio.to_thread(_with_disk_for_image, body, body.disk_image)
            except Refused as refused:
                return error(INVALID, "bad-disk-image", refused.message)
        if body.start and (refusal := await self._check_boot_files(body.kernel, body.initrd)):
            return refusal
        created = await self._core.ask(create_vm_request(body), HTTPStatus.CREATED)
        return self._with_vm(created, body.name)

    async def _check_boot_files(self, kernel: str | None, initrd: str | None) -> Reply | None:
        """Refuse a start that would fail on every node, if the nodes use this machine's files."""
        paths, folders = (
            [path for path in (kernel, initrd) if path],
            self._core.snapshot.state.config.node_folders,
        )
        if not paths or not all(path.startswith("/") and path.isprintable() for path in paths):
            return None  # the core refuses an invalid path
        is_shared = await asyncio.to_thread(lambda: all(map(os.path.isdir, folders)))
        try:
            if folders and is_shared:
                await asyncio.to_thread(check_boot_files, kernel, initrd)
        except Refused as refused:
            return error(INVALID, "bad-guest", refused.message)
        return None

    async def set_vm(self, call: Call) -> Reply:
        body: requests.VmSettingsBody = call.body
        vm = VmName(call.path_params["vm"])
        request = SetVm(
            vm, body.compatible, body.memory, body.switch, body.processor_count, body.notes
        )
        if request == SetVm(vm):
            fields = ", ".join(requests.VmSettingsBody.model_fields)
            return error(
                INVALID, "bad-request", f"There is nothing to change: give one of {fields}."
            )
        return self._with_vm(await self._core.ask(request, HTTPStatus.OK), vm)

    async def rename(self, call: Call) -> Reply:
        body: RenameVmBody = call.body
        request = RenameVm(VmName(call.path_params["vm"]), VmName(body.name))
        return self._with_vm(await self._core.ask(request, HTTPStatus.OK), body.name)

    async def move(self, call: Call) -> Reply:
        body: MoveVmBody = call.body
        vm = VmName(call.path_params["vm"])
        request = MoveStoppedVm(vm, NodeName(body.to))
        return self._with_vm(await self._core.ask(request, HTTPStatus.OK), vm)

    async def set_default_paths(self, call: Call) -> Reply:
        body: DefaultPathsBody = call.body
        request = SetDefaultPaths(NodeName(call.path_params["node"]), body.vm_path, body.vhd_path)
        return await self._core.ask(request, HTTPStatus.OK)

    async def make_ha(self, call: Call) -> Reply:
        return await self._core.ask(SetVmRole(VmName(call.path_params["vm"]), True), HTTPStatus.OK)

    async def remove_role(self, call: Call) -> Reply:
        vm = VmName(call.path_params["vm"])
        return self._with_vm(await self._core.ask(SetVmRole(vm, False), HTTPStatus.OK), vm)

    async def start(self, call: Call) -> Reply:
        vm = VmName(call.path_params["vm"])
        row = self._core.snapshot.vm(vm)
        files = (row["kernel"], row["initrd"]) if row and row["state"] != "Online" else (None, None)
        if refusal := await self._check_boot_files(*files):
            return refusal
        return self._with_vm(await self._core.ask(StartVm(vm), HTTPStatus.ACCEPTED), vm)

    async def stop(self, call: Call) -> Reply:
        vm = VmName(call.path_params["vm"])
        return self._with_vm(await self._core.ask(StopVm(vm), HTTPStatus.ACCEPTED), vm)

    def _with_vm(self, reply: Reply, vm: str) -> Reply:
        return self._vm_reply(vm, reply.status) if is_success(reply) else reply

    async def delete(self, call: Call) -> Reply:
        query: DeleteVmQuery = call.query
        request = DeleteVm(VmName(call.path_params["vm"]), query.keep_disks)
        return await self._core.ask(request, HTTPStatus.OK)

    async def switches(self, call: Call) -> Reply:
        return Reply(HTTPStatus.OK, self._core.snapshot.switches())

    # ---- Virtual disks

    async def add_disk(self, call: Call) -> Reply:
        body: AddVmDiskBody = call.body
        if (body.size is None) == (body.path is None) or (body.path and body.volume):
            message = (
                "Give either the size of a new virtual disk, or only the path of a detached one."
            )
            return error(INVALID, "bad-request", message)
        vm = VmName(call.path_params["vm"])
        request = AddVmDisk(vm, body.size or 0, body.volume or "", body.path or "")
        return self._with_vm(await self._core.ask(request, CREATED), vm)

    async def remove_disk(self, call: Call) -> Reply:
        query: RemoveVmDiskQuery = call.query
        vm, number = VmName(call.path_params["vm"]), call.path_params["number"]
        if not (number.isascii() and number.isdigit() and len(number) < 10):
            message = f"There is no virtual disk {number[:80]!r}: name it by its number, from 1."
            return error(NOT_FOUND, "unknown-vhd", message)
        request = RemoveVmDisk(vm, int(number), query.delete_file)
        return self._with_vm(await self._core.ask(request, HTTPStatus.OK), vm)

    async def vhds(self, call: Call) -> Reply:
        return await list_vhds(self._core, call.query)

    async def create_vhd(self, call: Call) -> Reply:
        body: CreateVhdBody = call.body
        return await self._core.ask(CreateVhd(body.path, body.size), CREATED)

    async def delete_vhd(self, call: Call) -> Reply:
        query: VhdQuery = call.query
        return await self._core.ask(DeleteVhd(query.path), HTTPStatus.OK)

    # ---- Storage moves

    async def move_storage(self, call: Call) -> Reply:
        vm = VmName(call.path_params["vm"])
        body: requests.MoveStorageBody = call.body
        return await self._core.ask(MoveVmStorage(vm, body.to), HTTPStatus.ACCEPTED)

    async def cancel_storage_move(self, call: Call) -> Reply:
        vm = VmName(call.path_params["vm"])
        return await self._core.ask(CancelStorageMove(vm), HTTPStatus.ACCEPTED)


def check_guest(body: CreateBody) -> Reply | None:
    """Refuse the options of a Linux guest for a synthetic one, which would ignore them."""
    given = (body.kernel, body.initrd, body.append, body.disk_image, body.boot == "disk")
    if body.guest != "linux" and any(given):
        message = (
            "The fields kernel, initrd, append, disk_image and boot are for Linux guests: set "
            "guest to linux."
        )
        return error(HTTPStatus.UNPROCESSABLE_ENTITY, "bad-guest", message)
    return None


def _with_disk_for_image(body: CreateBody, path: str) -> CreateBody:
    """Check the disk image, and add a disk of its size if the body has none. Raises `Refused`."""
    if not (path.startswith("/") and path.isprintable()):
        raise Refused(f"Invalid disk image {path!r}: expected an absolute path on the nodes.")
    if body.attach or body.local:
        raise Refused("A disk image needs a new disk on shared storage: omit attach and local.")
    image = inspect_image(path)
    if body.boot == "disk" and not image.is_bootable:
        raise Refused(
            f"The disk image {path} has no boot loader for a BIOS: boot it with a kernel instead."
        )
    if body.disks and body.disks[0] < image.size_bytes:
        raise Refused(
            f"The disk image {path} has {exact_size(image.size_bytes)}, which does not fit a disk "
            f"of {exact_size(body.disks[0])}: give a larger size, or none."
        )
    size_bytes = image.size_bytes + -image.size_bytes % PAGE_BYTES
    return body if body.disks else body.model_copy(update={"disks": [size_bytes]})


def create_vm_request(body: CreateBody) -> CreateVm:
    """Build the core request for a new VM, with a random seed if the body has none."""
    spec = VmSpec(
        body.memory,
        body.workload,
        body.fill,
        secrets.randbits(32) if body.seed is None else body.seed,
        switch=body.switch or "",
        compatible=body.compatible,
    )
    if body.guest == "linux":
        guest = LinuxGuest(body.kernel or "", body.initrd or "", body.append or "")
        guest = replace(guest, disk_image=body.disk_image or "", boot=body.boot)
        workload = LINUX_WORKLOAD if body.workload.name == "idle" else body.workload
        spec = replace(spec, guest=guest, workload=workload, fill=Fill.ZERO)
    node = None if body.node is None else NodeName(body.node)
    vm, disk = VmName(body.name), body.disk_resource or ""
    request = CreateVm(vm, _with_storage(body, spec), node, body.start, body.local, disk)
    return replace(request, clustered=body.ha, attach=tuple(body.attach), notes=body.notes)


def _with_storage(body: CreateBody, spec: VmSpec) -> VmSpec:
    """Place the VM's configuration and disk files on the requested volume.

    Without a volume in the request, the core chooses one. It also chooses the paths.
    """
    volume = NO_VOLUME if body.volume is None else VolumeName(body.volume)
    disks = tuple(VmDisk(volume, "", size) for size in body.disks)
    return replace(spec, disks=disks, home=volume)


def vm_routes(handlers: VmHandlers) -> tuple[Route, ...]:
    return (
        *_lifecycle_routes(handlers),
        *_change_routes(handlers),
        *_disk_routes(handlers),
        *_storage_move_routes(handlers),
    )


def _lifecycle_routes(handlers: VmHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "GET",
            "/vms",
            "vms",
            "List VMs",
            list[responses.Vm],
            handlers.vms,
            query=VmsQuery,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "POST",
            "/vms",
            "createVm",
            "Create a VM and, by default, start it",
            responses.Vm,
            handlers.create,
            CREATED,
            body=requests.CreateBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "GET",
            "/vms/{vm}",
            "vm",
            "Get a VM",
            responses.Vm,
            handlers.vm,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "PATCH",
            "/vms/{vm}",
            "setVm",
            "Change the settings of a stopped VM",
            responses.Vm,
            handlers.set_vm,
            body=requests.VmSettingsBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "DELETE",
            "/vms/{vm}",
            "deleteVm",
            "Delete a stopped VM",
            responses.VmNamed,
            handlers.delete,
            query=DeleteVmQuery,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/vms/{vm}/start",
            "startVm",
            "Start a VM; returns before it is running",
            responses.Vm,
            handlers.start,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/vms/{vm}/stop",
            "stopVm",
            "Stop a VM; returns before it has stopped",
            responses.Vm,
            handlers.stop,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
    )


def _change_routes(handlers: VmHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "POST",
            "/vms/{vm}/move",
            "moveStoppedVm",
            "Move a stopped VM to another node",
            responses.Vm,
            handlers.move,
            body=MoveVmBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "PATCH",
            "/nodes/{node}/default-paths",
            "setDefaultPaths",
            "Set the folders that New-VM and New-VHD use on a node",
            DefaultPaths,
            handlers.set_default_paths,
            body=DefaultPathsBody,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "POST",
            "/vms/{vm}/rename",
            "renameVm",
            "Rename a stopped VM and its group",
            responses.Vm,
            handlers.rename,
            body=RenameVmBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/vms/{vm}/make-ha",
            "makeVmHighlyAvailable",
            "Make a VM a cluster group",
            HighAvailabilityReport,
            handlers.make_ha,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/vms/{vm}/remove-role",
            "removeVmRole",
            "Delete a VM's cluster group and keep the VM",
            responses.Vm,
            handlers.remove_role,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "GET",
            "/switches",
            "switches",
            "List virtual switches",
            list[VirtualSwitch],
            handlers.switches,
        ),
    )


def _disk_routes(handlers: VmHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "POST",
            "/vms/{vm}/disks",
            "addVmDisk",
            "Add a new or detached virtual disk to a stopped VM",
            responses.Vm,
            handlers.add_disk,
            CREATED,
            body=AddVmDiskBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "DELETE",
            "/vms/{vm}/disks/{number}",
            "removeVmDisk",
            "Detach a virtual disk from a stopped VM",
            responses.Vm,
            handlers.remove_disk,
            query=RemoveVmDiskQuery,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "GET",
            "/vhds",
            "vhds",
            "List virtual disks",
            list[Vhd],
            handlers.vhds,
            query=VhdsQuery,
            error_statuses=(NOT_FOUND,),
        ),
        Route(
            "POST",
            "/vhds",
            "createVhd",
            "Create a detached virtual disk",
            Vhd,
            handlers.create_vhd,
            CREATED,
            body=CreateVhdBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "DELETE",
            "/vhds",
            "deleteVhd",
            "Delete a detached virtual disk",
            VhdNamed,
            handlers.delete_vhd,
            query=VhdQuery,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
    )


def _storage_move_routes(handlers: VmHandlers) -> tuple[Route, ...]:
    return (
        Route(
            "POST",
            "/vms/{vm}/move-storage",
            "moveStorage",
            "Move a VM's files to another volume",
            responses.StorageMoveAsked,
            handlers.move_storage,
            ACCEPTED,
            body=requests.MoveStorageBody,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
        Route(
            "POST",
            "/vms/{vm}/cancel-storage-move",
            "cancelStorageMove",
            "Cancel a storage move",
            responses.StorageMoveAsked,
            handlers.cancel_storage_move,
            ACCEPTED,
            error_statuses=(NOT_FOUND, CONFLICT),
        ),
    )
