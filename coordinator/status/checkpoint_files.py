"""The layers of a VM's checkpoints as Windows shows them: .avhd or .avhdx files beside the disk."""

from pathlib import PureWindowsPath
from typing import Literal

from coordinator.storage.vm import usage
from coordinator.store import ids
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.api.vms import CheckpointFile
from protocol.checkpoints.files import layer_path
from protocol.checkpoints.tree import Layer
from protocol.names import VhdKind, VmDisk
from protocol.naming import same_file
from protocol.vm_files import is_vhdx
from protocol.windows.personalities import Feature


def checkpoint_files(state: CoreState, vm: VmRow) -> list[CheckpointFile]:
    """Return each layer in the form of a virtual disk. Only its `full_path` is Windows'."""
    layers = vm.checkpoints.tree.layers
    if not layers or not state.cache.supports(Feature.CHECKPOINT_FILES):
        return []
    return [
        _layer_data(state, vm, disk, layer)
        for disk in vm.spec.disks
        for layer in layers
        if same_file(layer.disk, disk.path)
    ]


def _layer_data(state: CoreState, vm: VmRow, disk: VmDisk, layer: Layer) -> CheckpointFile:
    base = usage.full_path_on(state, disk.volume, disk.path)
    extension: Literal["vhd", "vhdx"] = "vhdx" if is_vhdx(disk.path) else "vhd"

    def shown_path(name: str) -> str:
        guid = ids.guid(state.cache, "layer", f"{vm.folder}/{name}").upper()
        return f"{base.removesuffix(PureWindowsPath(base).suffix)}_{guid}.a{extension}"

    if layer.parent:
        parent, shown_parent = (
            vm.spec.home + layer_path(vm.folder, layer.parent),
            shown_path(layer.parent),
        )
    else:
        parent, shown_parent = f"{disk.volume}/{disk.path}", base
    return {
        "volume": vm.spec.home,
        "path": layer_path(vm.folder, layer.name).removeprefix("/"),
        "full_path": shown_path(layer.name),
        "size_bytes": disk.size_bytes,
        "vm": vm.name,
        "kind": VhdKind.DIFFERENCING.value,
        "format": extension,
        "parent": parent,
        "parent_full_path": shown_parent,
        "base_full_path": base,
        "active": layer.name in vm.checkpoints.tree.active,
    }
