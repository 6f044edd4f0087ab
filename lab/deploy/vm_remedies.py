"""Compare the keys of a VM that `up` does not set with the cluster's VM.

A result of None means that the VM already has the change.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.deploy.disk_remedies import DISK_KEYS, disk_commands
from lab.deploy.remedy import Command, Remedy, by_commands, hvlab
from lab.topology.changes import Settings
from lab.topology.checks import VM_PROGRAM_KEYS
from lab.topology.roles import ROLE_KEYS
from lab.topology.topology import Adapter, Vm
from protocol.api.vms import Vm as VmData
from protocol.naming import NameIndex, same_name
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.table import SETTINGS

ONLY_NEW_VM = Remedy("only a new VM takes this from the file")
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

    volumes: Sequence[str]
    """The names of the cluster's shared volumes."""

    @property
    def name(self) -> str:
        return self.row["name"]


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


def replacement(name: str, names: Collection[str]) -> Remedy:
    """Make room for a new VM of this name, among VMs of these `names`."""
    old = f"{name}-old"
    while old in NameIndex(names):
        old += "-old"
    reason = f"{ONLY_NEW_VM.reason}, and this one can keep its data under another name"
    return Remedy(reason, [hvlab("vm rename", name, old)])


def removal(row: VmData) -> Remedy:
    delete = hvlab("vm delete", row["name"], "--keep-disks")
    reason = "up deletes no VM. It would keep its disks, but lose its memory and checkpoints"
    return Remedy(reason, [*_shut_down(row), delete])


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


def _shut_down(row: VmData) -> list[Command]:
    return [hvlab("vm shut-down", row["name"])] if row["wish"] == "on" else []


def while_off(row: VmData, commands: Sequence[Command]) -> Remedy | None:
    if not commands or row["wish"] != "on":
        return by_commands(commands)
    start = hvlab("vm start", row["name"])
    return Remedy("the VM must be off, and keeps its disks", [*_shut_down(row), *commands, start])


def _disks(vm: EditedVm) -> Remedy | None:
    commands = disk_commands(vm.before, vm.now, vm.row)
    return ONLY_NEW_VM if commands is None else while_off(vm.row, commands)


def _node(vm: EditedVm) -> Remedy | None:
    if vm.wanted.node in (None, vm.row["node"]):
        return None
    words = "group move" if vm.row["running"] is False else "migrate"
    return Remedy("up moves no VM", [hvlab(words, vm.name, "--to", vm.wanted.node)])


def _power(vm: EditedVm) -> Remedy | None:
    if (vm.row["wish"] == "on") == vm.wanted.start:
        return None
    commands = _shut_down(vm.row) or [hvlab("vm start", vm.name)]
    return Remedy("up starts and stops no existing VM", commands)


def _role(vm: EditedVm) -> Remedy | None:
    if vm.row["clustered"] == vm.wanted.ha or (vm.wanted.ha and vm.wanted.local):
        return None
    return by_commands([hvlab("vm make-ha" if vm.wanted.ha else "vm remove-role", vm.name)])


def _storage(vm: EditedVm) -> Remedy | None:
    row = vm.row
    wanted = vm.wanted
    commands = []
    if wanted.local:
        if row["shared_storage"]:
            commands += [hvlab("vm remove-role", vm.name)] if row["clustered"] else []
            commands.append(hvlab("vm move-storage", vm.name, "--to", f"{row['node']}:/VMs"))
        return by_commands(commands)
    volume = wanted.volume
    was_local = bool(vm.before.get("local"))
    if volume is None and was_local and not row["shared_storage"]:
        if not vm.volumes:
            return None if row["highly_available"] else ONLY_NEW_VM
        volume = vm.volumes[0]
    if volume is not None and not same_name(volume, row["home"]):
        commands.append(hvlab("vm move-storage", vm.name, "--to", volume))
    if was_local and wanted.ha and not row["clustered"]:
        commands.append(hvlab("vm make-ha", vm.name))
    return by_commands(commands)


def _iso(vm: EditedVm) -> Remedy | None:
    inserted = [drive["path"] for drive in vm.row["drives"] if drive["kind"] == "dvd"]
    iso = vm.wanted.iso
    if iso is None:
        return by_commands([hvlab("vm eject", vm.name)] if any(inserted) else [])
    return None if iso in inserted else by_commands([hvlab("vm insert", vm.name, iso)])


def _adapters(vm: EditedVm) -> Remedy | None:
    defaults = Adapter().model_dump()
    earlier = vm.before.get("adapters", [{"switch": ""}] if "switch" in vm.before else [{}])
    wanted = vm.now.get("adapters", [{"switch": vm.wanted.switch or ""}])
    adapters: Sequence[Mapping[str, Any]] = vm.row["adapters"]
    commands = []
    for index, (given, adapter) in enumerate(zip(wanted, adapters, strict=False)):
        dropped = {key: defaults[key] for entry in earlier[index : index + 1] for key in entry}
        if options := list(_adapter_options(dropped | given, adapter)):
            commands.append(hvlab("vm set-adapter", vm.name, adapter["number"], *options))
    for given in wanted[len(adapters) :]:
        commands.append(hvlab("vm add-adapter", vm.name, *_adapter_options(given, defaults)))
    for adapter in reversed(adapters[len(wanted) : len(earlier)]):
        commands.append(hvlab("vm remove-adapter", vm.name, adapter["number"]))
    return while_off(vm.row, commands)


def _adapter_options(wanted: Mapping[str, Any], adapter: Mapping[str, Any]) -> Iterator[object]:
    for key, given in wanted.items():
        value = ADAPTER_SETTINGS[key].default if given is None else given
        if key == "static_mac":
            value = "".join(filter(str.isalnum, str(value))).upper()
        if value == adapter[key]:
            continue
        yield "--adapter-name" if key == "name" else ADAPTER_SETTINGS[key].option
        if isinstance(value, bool):
            yield "on" if value else "off"
        else:
            yield value


def _checkpoints(vm: EditedVm) -> Remedy | None:
    wanted = vm.wanted.checkpoints
    commands = [
        hvlab("checkpoint rename", vm.name, name, f"{name}-old")
        for name in vm.before.get("checkpoints", ())
        if name not in wanted and name in vm.checkpoints
    ]
    missing = [name for name in wanted if name not in vm.checkpoints]
    return by_commands(commands + [hvlab("checkpoint create", vm.name, name) for name in missing])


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
