"""Routes and handlers that create, change, start, stop and delete VMs."""

import asyncio
import os
import secrets
from dataclasses import replace
from http import HTTPStatus

from coordinator.drives.firmware import generation_problem
from coordinator.drives.slots import first_dvd_slot
from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.models import DryRunQuery
from coordinator.io.api.route import (
    ACCEPTED,
    CREATED,
    NOT_FOUND,
    OK,
    Call,
    Reply,
    error,
    route,
)
from coordinator.status.io.list_schemas import VmsQuery
from coordinator.status.io.listing import list_vms
from coordinator.storage.vm import disk_images
from coordinator.vms.create_request import CreateVm
from coordinator.vms.io.creation_schemas import CreateBody
from coordinator.vms.io.merging import delete_after_merge
from coordinator.vms.io.programs import (
    apply_container_image,
    find_defaults,
    forwards_of,
    read_program_change,
    with_program,
)
from coordinator.vms.io.schemas import (
    DefaultPaths,
    DefaultPathsBody,
    DeleteVmQuery,
    HighAvailabilityReport,
    MoveVmBody,
    RenameVmBody,
    VmNamed,
    VmSettingsBody,
    VmStartBody,
)
from coordinator.vms.lifecycle import DeleteVm, StartVm, StopVm
from coordinator.vms.reconfigure import MoveStoppedVm, RenameVm, SetDefaultPaths, SetVm
from coordinator.vms.roles import SetVmRole
from protocol.api.vms import Vm
from protocol.container_image import ContainerImage
from protocol.error_codes import ErrorCode
from protocol.errors import Refused
from protocol.io.boot_files import check_boot_files
from protocol.io.disk_image import inspect_image
from protocol.io.image_claims import claim_image, release_image
from protocol.names import (
    NO_VOLUME,
    PAGE_BYTES,
    Fill,
    LinuxGuest,
    NodeName,
    VhdKind,
    VmDisk,
    VmName,
    VmSpec,
    VolumeName,
)
from protocol.units import exact_size
from protocol.vm_settings.adapter_list import with_adapters, with_new_adapter
from protocol.vm_settings.drives import DvdDrive
from protocol.vm_settings.table import (
    GENERATED_SETTINGS,
    SETTINGS,
    StoredSettings,
    with_spec_values,
)
from protocol.workload import BUILTIN_TRACES, LINUX_WORKLOAD


class VmHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("GET", "/vms", list[Vm], query=VmsQuery, errors=(NOT_FOUND,))
    async def vms(self, call: Call) -> Reply:
        """List VMs."""
        return await list_vms(self._core, call.query)

    @route("GET", "/vms/{vm}", Vm)
    async def vm(self, call: Call) -> Reply:
        """Get a VM."""
        return vm_reply(self._core, call.path_params["vm"], OK)

    @route("POST", "/vms", Vm, CREATED, body=CreateBody, query=DryRunQuery)
    async def create_vm(self, call: Call) -> Reply:
        """Create a VM and, by default, start it."""
        body: CreateBody = call.body
        if refusal := check_guest(body):
            return refusal
        cluster = self._core.snapshot.state.cache.cluster
        generation = 1 if body.any_personality else dict(body)["generation"]
        if cluster and (problem := generation_problem(generation, cluster.personality)):
            return error(ErrorCode.WRONG_GENERATION, problem)
        if body.boot == "disk" and not (body.disk_image or body.attach or body.parents):
            message = "There is nothing on the disk to boot: give a disk image, or attach a disk."
            return error(ErrorCode.BAD_GUEST, message)
        image = None
        try:
            if folder := body.container_image:
                body, image = await asyncio.to_thread(apply_container_image, body, folder)
            if body.disk_image:
                body = await asyncio.to_thread(_with_disk_for_image, body, body.disk_image)
            request = create_vm_request(body, image)
        except Refused as refused:
            return error(ErrorCode.BAD_DISK_IMAGE, refused.message)
        if body.start and (refusal := await self._check_boot_files(body.kernel, body.initrd)):
            return refusal
        if body.workload.trace and body.guest != "linux":
            folders = self._core.snapshot.state.config.node_folders
            if refusal := await asyncio.to_thread(_check_trace, request.spec, folders):
                return refusal
        if call.query.dry_run:
            return await self._core.dry_run(request)
        return with_vm(self._core, await self._create(request, body.disk_image), body.name)

    async def _create(self, request: CreateVm, disk_image: str | None) -> Reply:
        """Keep a converted image in the cache, unless the VM is known to need it no longer."""
        if not disk_image:
            return await self._core.ask(request, CREATED)
        claim = await asyncio.to_thread(claim_image, disk_image)
        reply = await self._core.ask(request, CREATED)
        row = self._core.snapshot.state.cache.vms.get(request.vm)
        if row is None:
            may_need_image = reply.status >= HTTPStatus.INTERNAL_SERVER_ERROR
        else:
            may_need_image = disk_images.pending_step(row.spec) is not None
        if not may_need_image:
            await asyncio.to_thread(release_image, claim)
        return reply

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
            return error(ErrorCode.BAD_GUEST, refused.message)
        return None

    @route("PATCH", "/vms/{vm}", Vm, body=VmSettingsBody)
    async def set_vm(self, call: Call) -> Reply:
        """Change the settings of a VM."""
        body: VmSettingsBody = call.body
        vm = VmName(call.path_params["vm"])
        program = read_program_change(body)
        if program is not None and (row := self._core.snapshot.vm(vm)) and row["disk_image"]:
            defaults = await asyncio.to_thread(find_defaults, row["disk_image"])
            program = replace(program, defaults=defaults)
        request = SetVm(vm, body.model_dump(include=set(SETTINGS), exclude_none=True), program)
        if not request.changes and program is None:
            fields = ", ".join(VmSettingsBody.model_fields)
            message = f"There is nothing to change: give one of {fields}."
            return error(ErrorCode.BAD_REQUEST, message)
        return with_vm(self._core, await self._core.ask(request, OK), vm)

    @route("POST", "/vms/{vm}/rename", Vm, body=RenameVmBody, query=DryRunQuery)
    async def rename_vm(self, call: Call) -> Reply:
        """Rename a VM and its group."""
        body: RenameVmBody = call.body
        request = RenameVm(VmName(call.path_params["vm"]), VmName(body.name))
        if call.query.dry_run:
            return await self._core.dry_run(request)
        return with_vm(self._core, await self._core.ask(request, OK), body.name)

    @route("POST", "/vms/{vm}/move", Vm, body=MoveVmBody)
    async def move_stopped_vm(self, call: Call) -> Reply:
        """Move a stopped VM to another node."""
        body: MoveVmBody = call.body
        vm = VmName(call.path_params["vm"])
        request = MoveStoppedVm(vm, NodeName(body.to))
        return with_vm(self._core, await self._core.ask(request, OK), vm)

    @route(
        "PATCH",
        "/nodes/{node}/default-paths",
        DefaultPaths,
        body=DefaultPathsBody,
        query=DryRunQuery,
        errors=(NOT_FOUND,),
    )
    async def set_default_paths(self, call: Call) -> Reply:
        """Set the folders that New-VM and New-VHD use on a node."""
        body: DefaultPathsBody = call.body
        request = SetDefaultPaths(NodeName(call.path_params["node"]), body.vm_path, body.vhd_path)
        if call.query.dry_run:
            return await self._core.dry_run(request)
        return await self._core.ask(request, OK)

    @route("POST", "/vms/{vm}/make-ha", HighAvailabilityReport, query=DryRunQuery)
    async def make_vm_highly_available(self, call: Call) -> Reply:
        """Make a VM a cluster group."""
        request = SetVmRole(VmName(call.path_params["vm"]), True)
        if call.query.dry_run:
            return await self._core.dry_run(request)
        return await self._core.ask(request, OK)

    @route("POST", "/vms/{vm}/remove-role", Vm)
    async def remove_vm_role(self, call: Call) -> Reply:
        """Delete a VM's cluster group and keep the VM."""
        vm = VmName(call.path_params["vm"])
        return with_vm(self._core, await self._core.ask(SetVmRole(vm, False), OK), vm)

    @route("POST", "/vms/{vm}/start", Vm, ACCEPTED, body=VmStartBody)
    async def start_vm(self, call: Call) -> Reply:
        """Start a VM; returns before it is running."""
        vm = VmName(call.path_params["vm"])
        row = self._core.snapshot.vm(vm)
        files = (row["kernel"], row["initrd"]) if row and row["state"] != "Online" else (None, None)
        if refusal := await self._check_boot_files(*files):
            return refusal
        body: VmStartBody = call.body
        request = StartVm(vm, resumes_paused=body.paused)
        return with_vm(self._core, await self._core.ask(request, ACCEPTED), vm)

    @route("POST", "/vms/{vm}/stop", Vm, ACCEPTED)
    async def stop_vm(self, call: Call) -> Reply:
        """Stop a VM; returns before it has stopped."""
        vm = VmName(call.path_params["vm"])
        return with_vm(self._core, await self._core.ask(StopVm(vm), ACCEPTED), vm)

    @route("DELETE", "/vms/{vm}", VmNamed, query=DeleteVmQuery)
    async def delete_vm(self, call: Call) -> Reply:
        """Delete a stopped VM."""
        query: DeleteVmQuery = call.query
        request = DeleteVm(VmName(call.path_params["vm"]), query.keep_disks)
        return await delete_after_merge(self._core, request)


def check_guest(body: CreateBody) -> Reply | None:
    """Refuse invalid adapters, and options of a Linux guest that a synthetic one would ignore."""
    given = (body.kernel, body.initrd, body.append, body.disk_image, body.boot == "disk")
    if body.guest != "linux" and any(given):
        message = (
            "The fields kernel, initrd, append, disk_image and boot are for Linux guests: set "
            "guest to linux."
        )
        return error(ErrorCode.BAD_GUEST, message)
    if body.guest != "linux" and (body.container_image or body.ports):
        message = "A container image and ports are for Linux guests: set guest to linux."
        return error(ErrorCode.BAD_GUEST, message)
    if (body.env or body.command or body.files or body.cap_add) and not body.container_image:
        message = "The fields env, command, files and cap_add are for a container image: name one."
        return error(ErrorCode.BAD_GUEST, message)
    other_sources = (body.kernel, body.initrd, body.disk_image, body.attach, body.parents)
    if body.container_image and (any(other_sources) or body.boot == "disk"):
        message = (
            "A container image runs in the built-in guest, from a new disk: leave out kernel, "
            "initrd, disk_image, boot, attach and parents."
        )
        return error(ErrorCode.BAD_GUEST, message)
    try:
        _with_adapters(body, VmSpec(body.memory, body.workload, body.fill, 0))
    except ValueError as invalid:
        return error(ErrorCode.BAD_ADAPTER, str(invalid))
    return None


def _check_trace(spec: VmSpec, node_folders: tuple[str, ...]) -> Reply | None:
    """Refuse a trace that no node could replay, if the nodes read the same file as this process.

    A large one is left to the node's worker, because parsing it here would delay the leases.
    """
    from protocol.traces.io.files import is_quick_to_load, load_trace_for  # deferred: numpy

    name, is_shared = spec.workload.trace, node_folders and all(map(os.path.isdir, node_folders))
    try:
        if name in BUILTIN_TRACES or (
            is_shared and name.startswith("/") and is_quick_to_load(name)
        ):
            load_trace_for(spec)
    except Refused as refused:
        return error(ErrorCode.BAD_WORKLOAD, refused.message)
    return None


def _with_disk_for_image(body: CreateBody, path: str) -> CreateBody:
    """Check the disk image, and add a disk of its size if the body has none. Raises `Refused`."""
    if not (path.startswith("/") and path.isprintable()):
        raise Refused(f"Invalid disk image {path!r}: expected an absolute path on the nodes.")
    if body.attach or body.parents:
        raise Refused("A disk image needs a blank disk: omit attach and parents.")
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


def create_vm_request(body: CreateBody, image: ContainerImage | None = None) -> CreateVm:
    """Build the core request for a new VM, with a random seed if the body has none."""
    spec = VmSpec(
        body.memory,
        body.workload,
        body.fill,
        secrets.randbits(32) if body.seed is None else body.seed,
        switch=body.switch or "",
        compatible=body.compatible,
    )
    values = dict(body)
    spec = with_spec_values(
        spec, {setting.name: values[setting.name] for setting in GENERATED_SETTINGS}
    )
    if body.guest == "linux":
        guest = LinuxGuest(body.kernel or "", body.initrd or "", body.append or "")
        guest = replace(guest, disk_image=body.disk_image or "", boot=body.boot)
        workload = LINUX_WORKLOAD if body.workload.name == "idle" else body.workload
        spec = replace(spec, guest=guest, workload=workload, fill=Fill.ZERO)
        spec = replace(spec, ports=forwards_of(body))
    if image is not None:
        spec = with_program(spec, body, image)
    spec = _with_adapters(body, spec)
    node = None if body.node is None else NodeName(body.node)
    vm, disk = VmName(body.name), body.disk_resource or ""
    request = CreateVm(vm, _with_storage(body, spec), node, body.start, body.local, disk)
    settings = StoredSettings.read(values)
    if body.iso is not None:
        dvds = (DvdDrive(first_dvd_slot(settings.generation), body.iso),)
        request = replace(request, spec=replace(request.spec, dvds=dvds))
    return replace(
        request,
        clustered=body.ha,
        attach=tuple(body.attach),
        parents=tuple(body.parents),
        settings=settings,
    )


def _with_adapters(body: CreateBody, spec: VmSpec) -> VmSpec:
    """Raises ValueError."""
    if body.adapters is None:
        return spec
    if body.switch:
        raise ValueError("Give either switch or adapters: each adapter names its own switch.")
    spec = with_adapters(spec, ())
    for adapter in body.adapters:
        spec = with_new_adapter(spec, dict(adapter.changes()))
    return spec


def _with_storage(body: CreateBody, spec: VmSpec) -> VmSpec:
    """Place the VM's configuration and disk files on the requested volume.

    Without a volume in the request, the core chooses one. It also chooses the paths.
    """
    volume = NO_VOLUME if body.volume is None else VolumeName(body.volume)
    disks = tuple(VmDisk(volume, "", size, kind=VhdKind(body.disk_kind)) for size in body.disks)
    return replace(spec, disks=disks, home=volume)


def vm_reply(core: CoreClient, name: str, status: int) -> Reply:
    vm = core.snapshot.vm(name)
    if vm is None:
        return core.unknown_vm(name)
    return Reply(status, vm)


def with_vm(core: CoreClient, reply: Reply, vm: str) -> Reply:
    return vm_reply(core, vm, reply.status) if is_success(reply) else reply
