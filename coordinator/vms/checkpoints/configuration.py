"""The configuration that a checkpoint holds, and what applying it gives back."""

import json
from dataclasses import replace

from coordinator.store.rows import VmRow
from protocol.checkpoints.tree import Checkpoint
from protocol.json_text import parse_json
from protocol.names import SavedState, VmDisk, VmSpec
from protocol.naming import file_key
from protocol.vm_settings.adapter_list import adapters_of, with_adapters
from protocol.vm_settings.table import SETTINGS, StoredSettings

KEPT_SETTINGS = (
    "notes",
    "tags",
    "checkpoint_type",
    "automatic_checkpoints",
    "checkpoint_path",
    "configuration_folder",
    "configuration_in_parent",
    "version",
)
"""The settings that describe the VM itself, so that applying a checkpoint leaves them."""


def held_spec(spec: VmSpec, saved: SavedState | None) -> VmSpec:
    """Return `spec` with all adapters listed, because a plain one's MAC address is not sent."""
    return replace(spec, saved=saved, adapters=adapters_of(spec), mac="", image_defaults=None)


def held_settings(vm: VmRow) -> tuple[tuple[str, str], ...]:
    changed = vm.settings.changed().items()
    return tuple((name, json.dumps(value)) for name, value in changed if name not in KEPT_SETTINGS)


def applied_settings(vm: VmRow, checkpoint: Checkpoint) -> StoredSettings:
    """Raises ValueError for an invalid value, which can come from an import."""
    values = {name: parse_json(text) for name, text in checkpoint.settings}
    for name, value in values.items():
        if name not in SETTINGS or not SETTINGS[name].accepts(value):
            raise ValueError(f"it has an invalid value for the setting {name[:80]!r}")
    kept = {name: value for name, value in vm.settings.values().items() if name in KEPT_SETTINGS}
    return StoredSettings.read(values | kept)


def applied_spec(spec: VmSpec, checkpoint: Checkpoint) -> VmSpec:
    """Return the checkpoint's hardware, with the VM's identity and the places of its files now."""
    now = {file_key(disk.path): disk for disk in spec.disks}
    disks = tuple(
        replace(now[key], drive=disk.drive)
        for disk in checkpoint.spec.disks
        if (key := file_key(disk.path)) in now
    )
    identity = ("seed", "home", "folder", "address", "import_id", "has_layers", "saved")
    old = replace(checkpoint.spec, disks=disks, **{name: getattr(spec, name) for name in identity})
    old = replace(old, image_defaults=spec.image_defaults)
    return with_adapters(old, adapters_of(old))


def later_disks(spec: VmSpec, checkpoint: Checkpoint) -> list[VmDisk]:
    """Return the VM's disks that it did not have at the checkpoint."""
    held = {file_key(disk.path) for disk in checkpoint.spec.disks}
    return [disk for disk in spec.disks if file_key(disk.path) not in held]
