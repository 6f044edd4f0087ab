"""A VM's JSON configuration file, as stored on its volume, on its node and in exports."""

import dataclasses
import json
import re
from collections.abc import Iterable, Mapping

from protocol.errors import Refused
from protocol.formats import EXPORT_FORMAT, check_format
from protocol.json_text import parse_json
from protocol.names import Epoch, VhdKind, VmDisk, VmName, VmSpec
from protocol.naming import file_key
from protocol.records import named_data
from protocol.vm_files import configuration_path, is_vhdx
from protocol.workload import format_workload

Identities = Mapping[str, str]
"""The UUIDs in the footers of a VM's disks, by `identity_key`."""


def identity_key(disk: VmDisk) -> str:
    """Return what names one attachment of a disk, on any volume and at any size."""
    return f"{disk.serial}:{file_key(disk.path)}"


def read_identities(text: str | None) -> Identities:
    """Return what a configuration has recorded. Those of releases before 0.4.0 have nothing."""
    identities = parse_json(text).get("identities") if text else None
    return identities if isinstance(identities, dict) else {}


def format_configuration(
    vm: VmName, spec: VmSpec, epoch: Epoch | None = None, identities: Identities | None = None
) -> str:
    """Serialise the configuration.

    Pass `epoch` only for the node's copy: elsewhere it goes stale.
    """
    content: dict[str, object] = {"name": vm}
    if epoch is not None:
        content["epoch"] = epoch
    content |= {
        "memory_bytes": spec.memory_bytes,
        "workload": format_workload(spec.workload),
        "fill": spec.fill.value,
        "seed": spec.seed,
        "disks": [disk.entry for disk in spec.disks],
        **_guest(spec),
        **({"import_id": spec.import_id} if spec.import_id else {}),
    }
    keys = map(identity_key, spec.disks)
    if identities and (own := {key: identities[key] for key in keys if key in identities}):
        content["identities"] = own
    return json.dumps(content, indent=1)


def _guest(spec: VmSpec) -> dict[str, object]:
    return {} if spec.guest is None else {"guest": dataclasses.asdict(spec.guest)}


def disks_to_create(text: str | None, spec: VmSpec) -> list[VmDisk]:
    """Return the disks of `spec` that have no file yet, by the order and the configuration."""
    listed = [entry[1:] for entry in parse_json(text).get("disks", ())] if text else []
    return [disk for disk in spec.disks if not (disk.must_exist or disk.entry[1:] in listed)]


def export_disk_path(vm: VmName, number: int) -> str:
    """Return the path of a virtual disk in an export. Numbers start at 1."""
    return f"/{vm}/disk{number}.vhd"


def format_export_configuration(
    vm: VmName,
    spec: VmSpec,
    settings: Iterable[tuple[str, bytes]],
    has_checkpoints: bool = False,
    export_id: str = "",
) -> str:
    """Serialise the configuration of an export, which `hvlab vm import` reads.

    `settings` has the name and JSON value of each stored setting that is not at its default.
    """
    content: dict[str, object] = {
        # A reader that knows no checkpoints would take the bases for the whole disks.
        **({"format": EXPORT_FORMAT, "checkpoints": True} if has_checkpoints else {"format": 1}),
        **({"export_id": export_id} if export_id else {}),
        "name": vm,
        "memory_bytes": spec.memory_bytes,
        "workload": format_workload(spec.workload),
        "fill": spec.fill.value,
        "seed": spec.seed,
        "disks": [disk.size_bytes for disk in spec.disks],
        "switch": spec.switch,
        "compatible": spec.compatible,
        "processor": None if spec.processor is None else spec.processor.exported_name,
        "saved": None if spec.saved is None else spec.saved.epoch,
        **_guest(spec),
    }
    if values := {name: json.loads(value) for name, value in settings}:
        content["settings"] = values
    hardware = named_data(spec, "exported")
    if any(of_disks := [_exported_fields(disk) for disk in spec.disks]):
        hardware["disks"] = of_disks
    if hardware:
        content["hardware"] = hardware
    return json.dumps(content, indent=1)


def read_export_id(text: str) -> str:
    """Return what tells an export from others of its VM. Those of 0.9.0 and earlier have none."""
    export_id = parse_json(text).get("export_id")
    is_valid = isinstance(export_id, str) and re.fullmatch("[0-9a-f]{16}", export_id)
    return export_id if is_valid else ""


def exported_kind(disk: VmDisk) -> VhdKind:
    return VhdKind.DYNAMIC if disk.parents else disk.kind


def _exported_fields(disk: VmDisk) -> dict[str, object]:
    fields = named_data(disk, "exported")
    if disk.kind is not VhdKind.FIXED:
        fields["kind"] = exported_kind(disk).value
    return fields | ({"format": "vhdx"} if is_vhdx(disk.path) else {})


def check_export_format(text: str, vm: VmName) -> None:
    """Raise `Refused` if an export's configuration is unreadable or has a newer format version."""
    try:
        data = parse_json(text)
    except ValueError as error:
        raise Refused(f"The export of {vm} has a damaged configuration: {error!r}.") from error
    check_format(data, f"The export of {vm}", EXPORT_FORMAT)


def is_provisioned(text: str | None, vm: VmName, spec: VmSpec) -> bool:
    """Return whether the VM's files exist, given the text of its configuration file.

    The seed distinguishes VMs of the same name. Raises `Refused` if the file is unreadable or
    belongs to another VM.
    """
    if not text:  # an empty file was never written completely
        return False
    try:
        data = parse_json(text)
        identity = data["name"], data["seed"]
    except (ValueError, KeyError, TypeError) as error:
        raise Refused(f"The VM's configuration cannot be read: {error!r}.") from error
    if identity != (vm, spec.seed):
        raise Refused(
            f"{configuration_path(vm)} on {spec.home} belongs to another VM: choose another "
            "name or volume for this one."
        )
    return True
