"""Routes and handlers that save, export and import VMs."""

from dataclasses import replace
from typing import Annotated, Any

from pydantic import Field

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.models import PATH_CHARS_MAX, Body, Name, VhdPath
from coordinator.io.api.route import ACCEPTED, OK, Call, Reply, error, route
from coordinator.networks.io.adapter_schemas import AdapterBody
from coordinator.requests import Request
from coordinator.vms.io.api import check_guest, create_vm_request
from coordinator.vms.io.creation_schemas import CreateBody
from coordinator.vms.io.schemas import TransferAsked
from coordinator.vms.saving import DiscardState, SaveVm
from coordinator.vms.transfers import CancelTransfer, ExportVm, ImportVm
from protocol.api.vms import Vm
from protocol.error_codes import ErrorCode
from protocol.errors import BadFrame
from protocol.names import Epoch, VhdKind, VmDisk, VmName, VmSpec
from protocol.naming import file_name
from protocol.records import read_all
from protocol.schema import Schema
from protocol.vm_files import ANY_VHDX, is_vhdx
from protocol.vm_settings import adapter_list

_SPEC = Schema().serializer(VmSpec)
Folder = Annotated[str, Field(min_length=2, max_length=PATH_CHARS_MAX, pattern=r"^/[^\x00-\x1f]+$")]


class ExportBody(Body):
    folder: Folder = Field(
        description="the absolute path of a folder on the VM's node, such as /srv/backup; the "
        "export creates a subfolder in it"
    )


class ImportBody(CreateBody):
    folder: Folder = Field(
        description="the folder that an export created for the VM, such as /srv/backup/sql01"
    )
    processor: Name | None = Field(
        None, description="the name of the processor that the saved guest ran on, such as Xeon 5500"
    )
    machine: str | None = Field(
        None,
        pattern=r"^[a-z0-9.-]{1,40}$",
        description="the machine type with which a saved Linux guest ran, such as pc-i440fx-7.2",
    )
    saved: int | None = Field(
        None, ge=0, lt=2**63, description="the number in the folder's saved/state.json, if any"
    )
    hardware: dict[str, Any] = Field({}, description="the export's `hardware` object, if any")
    disk_folder: VhdPath | None = Field(
        None,
        description="a folder of the volume for its disks, such as VMs/Disks (default: its own)",
    )
    adapter_changes: dict[str, AdapterBody | None] = Field(
        {}, description="an object with changes to network adapters by number; null removes one"
    )


class TransferHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("POST", "/vms/{vm}/save", Vm, ACCEPTED)
    async def save_vm(self, call: Call) -> Reply:
        """Save a VM's memory to a file and stop the VM."""
        return await self._change_vm(call, SaveVm(_vm(call)), ACCEPTED)

    @route("POST", "/vms/{vm}/discard-state", Vm)
    async def discard_state(self, call: Call) -> Reply:
        """Discard a VM's saved state."""
        return await self._change_vm(call, DiscardState(_vm(call)), OK)

    async def _change_vm(self, call: Call, request: Request, status: int) -> Reply:
        reply = await self._core.ask(request, status)
        vm = self._core.snapshot.vm(call.path_params["vm"])
        return Reply(status, vm) if is_success(reply) and vm is not None else reply

    @route("POST", "/vms/{vm}/export", TransferAsked, ACCEPTED, body=ExportBody)
    async def export_vm(self, call: Call) -> Reply:
        """Export a stopped VM to a folder."""
        return await self._core.ask(ExportVm(_vm(call), call.body.folder), ACCEPTED)

    @route("POST", "/imports", TransferAsked, ACCEPTED, body=ImportBody)
    async def import_vm(self, call: Call) -> Reply:
        """Import a VM from an exported folder."""
        request = import_request(call.body)
        return request if isinstance(request, Reply) else await self._core.ask(request, ACCEPTED)

    @route("POST", "/vms/{vm}/cancel-transfer", TransferAsked, ACCEPTED)
    async def cancel_transfer(self, call: Call) -> Reply:
        """Cancel an export or import."""
        return await self._core.ask(CancelTransfer(_vm(call)), ACCEPTED)


def import_request(body: ImportBody) -> ImportVm | Reply:
    if refusal := check_guest(body):
        return refusal
    if body.container_image:
        return error(ErrorCode.BAD_GUEST, "An export has its own disk: leave out container_image.")
    saved = None if body.saved is None else Epoch(body.saved)
    create = create_vm_request(body)
    try:
        spec = _with_adapter_changes(_with_hardware(create.spec, body.hardware), body)
    except ValueError as exc:
        return error(ErrorCode.BAD_REQUEST, f"The export's hardware is invalid: {exc}.")
    if body.machine and spec.guest:
        spec = replace(spec, guest=replace(spec.guest, machine=body.machine))
    if body.disk_folder is not None:
        spec = _with_disks_in(spec, body.disk_folder, body.name)
    return ImportVm(replace(create, spec=spec), body.folder, body.processor or "", saved)


def _with_adapter_changes(spec: VmSpec, body: ImportBody) -> VmSpec:
    """Raises ValueError."""
    for number, settings in body.adapter_changes.items():
        adapters = {str(adapter.number): adapter for adapter in adapter_list.adapters_of(spec)}
        if number not in adapters:
            raise ValueError(f"it has no network adapter {number[:80]!r}")
        if settings is None:
            del adapters[number]
        else:
            changes = dict(settings.changes())
            adapters[number] = adapter_list.changed(spec, adapters[number], changes)
        spec = adapter_list.with_adapters(spec, adapters.values())
    return spec


def _with_hardware(spec: VmSpec, hardware: dict[str, Any]) -> VmSpec:
    """Return `spec` with the exported fields of the VM and its disks. Raises ValueError."""
    own = dict(hardware)
    of_disks = own.pop("disks", [{}] * len(spec.disks))
    if not isinstance(of_disks, list) or len(of_disks) != len(spec.disks):
        raise ValueError("disks: expected an object for each disk")
    disks = tuple(map(_with_exported_fields, spec.disks, of_disks))
    spec = replace(spec, disks=disks, **read_all(VmSpec, own, "exported"))
    try:
        _SPEC.pack(spec)  # a value that cannot be sent must not be stored
    except BadFrame as exc:
        raise ValueError(str(exc)) from None
    return spec


def _with_disks_in(spec: VmSpec, folder: str, vm: str) -> VmSpec:
    """Return `spec` with its disks in a folder that other VMs may use too."""
    stem = f"{folder.strip('/')}/{file_name(vm)}".lstrip("/")
    disks = tuple(
        replace(disk, path=f"{stem}-disk{number}.{'vhdx' if is_vhdx(disk.path) else 'vhd'}")
        for number, disk in enumerate(spec.disks, start=1)
    )
    return replace(spec, disks=disks)


def _with_exported_fields(disk: VmDisk, named: object) -> VmDisk:
    if not isinstance(named, dict):
        raise ValueError("disks: expected an object for each disk")
    fields = {"kind": disk.kind, "format": "vhd", **named}
    kind, extension = fields.pop("kind"), fields.pop("format")
    if kind not in ("fixed", "dynamic") or extension not in ("vhd", "vhdx"):
        raise ValueError("disks: expected the kind fixed or dynamic, and the format vhd or vhdx")
    disk = replace(disk, kind=VhdKind(kind), path=ANY_VHDX if extension == "vhdx" else "")
    return replace(disk, **read_all(VmDisk, fields, "exported"))


def _vm(call: Call) -> VmName:
    return VmName(call.path_params["vm"])
