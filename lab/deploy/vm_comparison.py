"""Compare the keys of a VM that `up` does not set with the cluster's VM.

A result of None means that the VM already has the change.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.deploy.disk_comparison import DISK_KEYS, disks_remedy
from lab.deploy.remedy import ONLY_NEW_VM, Remedy, by_commands
from lab.topology.changes import Settings
from lab.topology.checks import VM_PROGRAM_KEYS
from lab.topology.roles import ROLE_KEYS
from lab.topology.topology import Adapter, Vm
from protocol.api.vms import Vm as VmData
from protocol.naming import same_name
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.table import SETTINGS

_ADJUSTABLE_KEYS = {"node", "start", *VM_PROGRAM_KEYS, *ROLE_KEYS, *SETTINGS}


@dataclass(frozen=True, slots=True, kw_only=True)
class EditedVm:
    before: Settings
    now: Settings
    wanted: Vm
    """`now`, with its defaults."""

    row: VmData
    checkpoints: Sequence[str]
    """The names of those that it has."""

    has_volumes: bool
    """Whether the cluster has shared volumes."""


def vm_remedy(key: str, vm: EditedVm) -> Remedy | None:
    if key in _COMPARISONS:
        return _COMPARISONS[key](vm)
    return None if has_value(vm.row, key, getattr(vm.wanted, key)) else ONLY_NEW_VM


def has_value(row: VmData, key: str, value: object) -> bool:
    """Return whether the row is known to have this value of a topology's key."""
    fields: dict[str, object] = {**row, "memory": row["memory_bytes"]}
    fields["boot"] = row["boot"] or "kernel"
    if row["guest"] == "linux":
        fields |= {unused: Vm.model_fields[unused].default for unused in ("workload", "fill")}
    if row.get("container_image"):
        fields["disk_image"] = None
    return key in fields and fields[key] == value


def find_renames(before: Mapping[str, Settings], now: Mapping[str, Settings]) -> dict[str, str]:
    """Return the earlier name of each new VM that has the guest and disks of a removed one."""

    def lasting(vm: Settings) -> Settings:
        return {key: value for key, value in vm.items() if key not in _ADJUSTABLE_KEYS}

    removed = [name for name in before if name not in now]
    renames = {}
    for name in (name for name in now if name not in before):
        equal = [old for old in removed if before[old] == now[name]]
        similar = equal or [old for old in removed if lasting(before[old]) == lasting(now[name])]
        if similar:
            renames[name] = similar[0]
            removed.remove(similar[0])
    return renames


def _disks(vm: EditedVm) -> Remedy | None:
    return disks_remedy(vm.before, vm.now, vm.row)


def _node(vm: EditedVm) -> Remedy | None:
    if vm.wanted.node in (None, vm.row["node"]):
        return None
    return Remedy("up moves no VM", ("migrate", "group move"))


def _power(vm: EditedVm) -> Remedy | None:
    if (vm.row["wish"] == "on") == vm.wanted.start:
        return None
    return Remedy("up starts and stops no existing VM", ("vm start", "vm shut-down"))


def _role(vm: EditedVm) -> Remedy | None:
    if vm.row["clustered"] == vm.wanted.ha or (vm.wanted.ha and vm.wanted.local):
        return None
    return by_commands("vm make-ha" if vm.wanted.ha else "vm remove-role")


def _storage(vm: EditedVm) -> Remedy | None:
    row = vm.row
    wanted = vm.wanted
    move = by_commands("vm move-storage")
    if wanted.local:
        return move if row["shared_storage"] else None
    was_local = bool(vm.before.get("local"))
    if wanted.volume is None and was_local and not row["shared_storage"]:
        if vm.has_volumes:
            return move
        return None if row["highly_available"] else ONLY_NEW_VM
    if wanted.volume is not None and not same_name(wanted.volume, row["home"]):
        return move
    if was_local and wanted.ha and not row["clustered"]:
        return by_commands("vm make-ha")
    return None


def _iso(vm: EditedVm) -> Remedy | None:
    inserted = [drive["path"] for drive in vm.row["drives"] if drive["kind"] == "dvd"]
    if vm.wanted.iso is None:
        return by_commands("vm eject") if any(inserted) else None
    return None if vm.wanted.iso in inserted else by_commands("vm insert")


def _adapters(vm: EditedVm) -> Remedy | None:
    defaults = Adapter().model_dump()
    earlier = vm.before.get("adapters", [{"switch": ""}] if "switch" in vm.before else [{}])
    wanted = vm.now.get("adapters", [{"switch": vm.wanted.switch or ""}])
    adapters: Sequence[Mapping[str, Any]] = vm.row["adapters"]
    if len(wanted) > len(adapters):
        return by_commands("vm add-adapter")
    if len(wanted) < min(len(earlier), len(adapters)):
        return by_commands("vm remove-adapter")
    for index, (given, adapter) in enumerate(zip(wanted, adapters, strict=False)):
        dropped = {key: defaults[key] for entry in earlier[index : index + 1] for key in entry}
        if not all(_adapter_has(adapter, key, value) for key, value in (dropped | given).items()):
            return by_commands("vm set-adapter")
    return None


def _adapter_has(adapter: Mapping[str, Any], key: str, given: object) -> bool:
    value = ADAPTER_SETTINGS[key].default if given is None else given
    if key == "static_mac":
        value = "".join(filter(str.isalnum, str(value))).upper()
    return bool(value == adapter[key])


def _checkpoints(vm: EditedVm) -> Remedy | None:
    wanted = set(vm.wanted.checkpoints)
    dropped = set(vm.before.get("checkpoints", ())) - wanted
    if wanted.issubset(vm.checkpoints) and dropped.isdisjoint(vm.checkpoints):
        return None
    return by_commands("checkpoint create", "checkpoint rename")


def _ports(vm: EditedVm) -> Remedy | None:
    declared = {int(port) for port in vm.row["ports"] if port.isdecimal()}
    return None if declared == set(vm.wanted.ports or ()) else ONLY_NEW_VM


_COMPARISONS: Mapping[str, Callable[[EditedVm], Remedy | None]] = {
    **dict.fromkeys(DISK_KEYS, _disks),
    "adapters": _adapters,
    "checkpoints": _checkpoints,
    "ha": _role,
    "iso": _iso,
    "local": _storage,
    "node": _node,
    "ports": _ports,
    "start": _power,
    "volume": _storage,
}
