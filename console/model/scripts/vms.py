"""The commands for a VM and its disks, drives, adapters and checkpoints."""

import itertools
from collections.abc import Iterator

from cli.paths import path
from console.model.scripts.lines import (
    Code,
    Line,
    Request,
    literal,
    on_off,
    ps,
    ps_remark,
    sh,
    size,
)
from console.model.state import ClusterState, Data
from protocol.api.vms import Vm
from protocol.names import PAGE_BYTES
from protocol.naming import same_name
from protocol.units import SECTOR_BYTES
from protocol.vm_files import on_drive_c
from protocol.vm_settings.setting import Kind
from protocol.vm_settings.table import SETTINGS

POWER_CMDLETS = {
    "start": "Start-VM",
    "stop": "Stop-VM -TurnOff",
    "shut-down": "Stop-VM",
    "save": "Save-VM",
    "pause": "Suspend-VM",
    "resume": "Resume-VM",
}
"""By the last segment of the route, which is also the name of the `hvlab vm` command."""

VM_PARAMETERS = {
    "memory": "MemoryStartupBytes",
    "processor_count": "ProcessorCount",
    "notes": "Notes",
}
VLAN_PARAMETERS = {
    "Untagged": {},
    "Access": {"VlanId": "vlan_id"},
    "Trunk": {"NativeVlanId": "vlan_id", "AllowedVlanIdList": "vlan_list"},
    "Isolated": {"PrimaryVlanId": "vlan_id", "SecondaryVlanId": "secondary_vlan_id"},
    "Community": {"PrimaryVlanId": "vlan_id", "SecondaryVlanId": "secondary_vlan_id"},
    "Promiscuous": {"PrimaryVlanId": "vlan_id", "SecondaryVlanIdList": "vlan_list"},
}
IN_PARENT = ps_remark("It also turns on the VM's setting Configuration in the parent folder.")
LINUX_PARAMETERS = {"kernel": "KernelPath", "initrd": "InitrdPath", "disk_image": "DiskImagePath"}


def _place(state: ClusterState, place: str) -> str:
    """Return the Windows path for the API's `VOLUME/FILE` or `NODE:/FILE`. Others are kept."""
    first, slash, rest = place.partition("/")
    if first in state.volumes:
        return on_drive_c(state.volumes[first]["path"] + slash + rest)
    return on_drive_c(rest) if first.endswith(":") else place


def lines(request: Request, state: ClusterState, row: Vm) -> Iterator[Line]:
    name = row.get("name")
    vm = {"Name": name, "ComputerName": row.get("node")}
    of_vm = {"VMName": name, "ComputerName": row.get("node")}
    match request.method, *request.segments:
        case "POST", "vms":
            yield from _create(request, state)
        case "POST", "vhds", "resize" | "merge" as verb:
            where, wanted = request["path"], request["size"]
            node, is_local, _ = where.partition(":/")
            yield ps(
                f"{verb.title()}-VHD",
                Path=_place(state, where),
                SizeBytes=None if wanted is None else size(wanted, SECTOR_BYTES),
                ComputerName=node if is_local else None,
            )
            yield sh(f"vhd {verb}", where, wanted)
        case "POST", "vms", _, verb if verb in POWER_CMDLETS:
            yield ps(POWER_CMDLETS[verb], **vm)
            yield sh(f"vm {verb}", name)
        case "POST", "vms", _, "discard-state":
            yield ps("Remove-VMSavedState", **of_vm)
            yield sh("vm discard-state", name)
        case "DELETE", "vms", _:
            yield ps("Remove-VM", **vm, Force=True)
            if row["disks"]:
                yield ps_remark("Remove-VM keeps the virtual disks, which the console deletes.")
            yield sh("vm delete", name)
        case "PATCH", "vms", _:
            values = request.all()
            if "memory" in values and values.get("dynamic_memory", row["dynamic_memory"]):
                # Set-VM would fix an automatic minimum at the old memory size.
                values.setdefault("memory_minimum", row["memory_minimum"])
            yield from _settings(values, "", vm, of_vm)
            yield sh("vm set", name, **_options(request.all()))
        case "POST", "vms", _, "rename":
            yield ps("Rename-VM", **vm, NewName=request["name"])
            yield sh("vm rename", name, request["name"])
        case "POST", "vms", _, "make-ha":
            yield ps("Add-ClusterVirtualMachineRole", VMName=name)
            yield sh("vm make-ha", name)
        case "POST", "vms", _, "remove-role":
            yield ps("Remove-ClusterGroup", Name=name, RemoveResources=True, Force=True)
            yield sh("vm remove-role", name)
        case "POST", "vms", _, "migrate":
            to, rate, storage = request["to"], request["rate"], request["storage"]
            if storage is None:
                yield ps("Move-ClusterVirtualMachineRole", Name=name, Node=to)
            else:
                where = _place(state, storage)
                yield ps("Move-VM", **vm, DestinationHost=to, DestinationStoragePath=where)
                yield from [] if storage in state.volumes else [IN_PARENT]
            if rate:
                yield ps_remark(f"It has no rate limit, so it is not slowed to {rate}.")
            yield sh("migrate", name, to=to, rate=rate, storage=storage)
        case "POST", "vms", _, "move-storage":
            yield ps("Move-VMStorage", **vm, DestinationStoragePath=_place(state, request["to"]))
            yield from [] if request["to"] in state.volumes else [IN_PARENT]
            yield sh("vm move-storage", name, to=request["to"])
        case _, "vms", _, "disks" | "drives" | "dvd-drives", *_:
            yield from _drives(request, state, row, of_vm)
        case _, "vms", _, "adapters", *_:
            yield from _adapter(request, row, of_vm)
        case _, "vms", _, "checkpoints", *_:
            yield from _checkpoint(request, state, row, vm)


def _options(values: Data) -> Data:
    options = on_off(values)
    if options.get("switch") == "":
        options |= {"switch": None, "no_switch": True}
    return options


def _settings(values: Data, pipe: str, vm: Data, of_vm: Data) -> Iterator[Line]:
    if (is_on := values.pop("compatible", None)) is not None:
        yield ps("Set-VMProcessor", **of_vm, CompatibilityForMigrationEnabled=literal(is_on))
    for key, value in values.items():
        values[key] = size(value, PAGE_BYTES) if SETTINGS[key].kind is Kind.MEMORY else value
    if values:
        own = {name: values.pop(key, None) for key, name in VM_PARAMETERS.items()}
        yield ps(f"{pipe}Set-VM", **vm, **own, Setting=values or None)


def _create(request: Request, state: ClusterState) -> Iterator[Line]:
    name, node, volume = request["name"], request["node"], request["volume"]
    disks, parents, workload = request["disks"], request["parents"], request["workload"]
    in_use, generation = request["memory_in_use"], request["generation"]
    is_dynamic, boots_disk = request["disk_kind"] == "dynamic", request["boot"] == "disk"
    same = ("memory", "node", "volume", "local", "switch", "workload", "guest", *LINUX_PARAMETERS)
    yield sh(
        "vm create",
        name,
        **{key: request[key] for key in same},
        boot="disk" if boots_disk else None,
        memory_in_use=in_use or None,
        generation=None if generation == 1 else generation,
        parent=parents,
        disk=disks,
        dynamic_disks=is_dynamic and bool(disks),
        no_ha=not request["ha"],
        off=not request["start"],
    )
    yield ps(
        "$vm = New-VM",
        Name=name,
        ComputerName=node,
        MemoryStartupBytes=size(request["memory"], PAGE_BYTES),
        Generation=None if generation == 1 else generation,
        Path=volume and _place(state, volume),
        SwitchName=request["switch"],
        Guest=request["guest"] and "Linux",
        **{parameter: request[key] for key, parameter in LINUX_PARAMETERS.items()},
        BootFromDisk=boots_disk,
    )
    # New-VM has other defaults for these two.
    defaults = {} if in_use is None else {"memory_in_use": in_use}
    yield from _settings(
        defaults | ({"secure_boot": False} if generation > 1 else {}), "$vm | ", {}, {}
    )
    kinds: list[Data] = [{"ParentPath": _place(state, parent)} for parent in parents]
    kinds += [
        {"SizeBytes": size(disk_size, SECTOR_BYTES), "Fixed": not is_dynamic} for disk_size in disks
    ]
    for number, kind in enumerate(kinds, start=2 if request["disk_image"] else 1):
        yield from _new_disk(volume and _place(state, volume), name, number, generation, kind)
    if request["ha"]:
        yield ps("$vm | Add-ClusterVirtualMachineRole")
    if request["start"]:
        yield ps("$vm | Start-VM")
    if workload not in (None, "idle"):
        yield ps_remark(f"New-VM has no workload: this guest is idle, and does not run {workload}.")
    if node is None:
        yield ps_remark("New-VM does not choose the best node: it takes that of the session.")


def _new_disk(
    home: str | None, folder: str, number: int, generation: int, kind: Data
) -> Iterator[Line]:
    file = f"{folder}\\disk{number}.{'vhdx' if generation > 1 else 'vhd'}"
    where = literal(home + "\\" + file) if home else f"Join-Path $vm.Path {literal(file)}"
    yield ps(f"$disk = {where}")
    yield ps("New-VHD", Path=Code("$disk"), **kind, ComputerName=Code("$vm.ComputerName"))
    yield ps("$vm | Add-VMHardDiskDrive", Path=Code("$disk"))


def _drives(request: Request, state: ClusterState, row: Vm, of_vm: Data) -> Iterator[Line]:
    name, iso = row["name"], request["path"]
    match request.method, *request.segments[2:]:
        case "POST", "disks":
            taken = " ".join(disk["path"] for disk in row["disks"])
            number = next(n for n in itertools.count(1) if f"/disk{n}." not in taken)
            is_fixed = request["kind"] == "fixed"
            kind = {"SizeBytes": size(request["size"], SECTOR_BYTES), "Fixed": is_fixed}
            yield ps("$vm = Get-VM", Name=name, ComputerName=row["node"])
            home, folder = row["home"] and _place(state, row["home"]), row["folder"] or name
            yield from _new_disk(home, folder, number, row["generation"], kind)
            yield ps_remark(
                "If that file exists, choose another name. The console finds a free one."
            )
            yield sh("vm add-disk", name, request["size"], dynamic=not is_fixed)
        case "POST", "dvd-drives":
            yield ps("Add-VMDvdDrive", **of_vm, Path=iso or None)
            yield sh("vm add-dvd", name, iso or None)
        case method, "drives", slot:
            bus, controller, location = slot.split(":")
            at = {"ControllerNumber": int(controller), "ControllerLocation": int(location)}
            if method == "PATCH":
                yield ps("Set-VMDvdDrive", **of_vm, **at, Path=iso or Code("$null"))
                yield sh("vm insert" if iso else "vm eject", name, iso or None, slot=slot)
                return
            if any(drive["slot"] == slot and drive["kind"] == "dvd" for drive in row["drives"]):
                yield ps("Remove-VMDvdDrive", **of_vm, **at)
            else:
                yield ps("Remove-VMHardDiskDrive", **of_vm, ControllerType=bus, **at)
            yield sh("vm remove-drive", name, slot)


def _adapter(request: Request, row: Vm, of_vm: Data) -> Iterator[Line]:
    values = request.all()
    old_mode = "Untagged"
    options = {"adapter_name" if key == "name" else key: value for key, value in values.items()}
    mac, spoofs = values.get("static_mac"), values.get("mac_spoofing")
    if request.method == "POST":
        yield sh("vm add-adapter", row["name"], **on_off(options))
        yield ps(
            "$adapter = Add-VMNetworkAdapter",
            **of_vm,
            Name=values.get("name"),
            SwitchName=values.get("switch"),
            IsLegacy=values.get("legacy") and literal(True),
            Passthru=True,
        )
    else:
        # Adapters may share a name, so PowerShell takes one by its position.
        number = request.segments[3]
        for index, old in enumerate(row["adapters"]):
            if str(old["number"]) == number:
                old_mode = old["vlan_mode"]
                yield ps(f"$adapter = @({ps('Get-VMNetworkAdapter', **of_vm).text})[{index}]")
                break
        else:
            raise ValueError(f"{row['name']} no longer has this adapter")
        if request.method == "DELETE":
            yield ps("$adapter | Remove-VMNetworkAdapter")
            yield sh("vm remove-adapter", row["name"], number)
            return
        yield sh("vm set-adapter", row["name"], number, **_options(options))
        if "name" in values:
            yield ps("$adapter | Rename-VMNetworkAdapter", NewName=values["name"])
        if (switch := values.get("switch")) is not None:
            verb = "Connect" if switch else "Disconnect"
            yield ps(f"$adapter | {verb}-VMNetworkAdapter", SwitchName=switch or None)
        if "legacy" in values:
            yield ps_remark("No cmdlet changes whether an adapter is a legacy one.")
    if mac is not None or spoofs is not None:
        yield ps(
            "$adapter | Set-VMNetworkAdapter",
            StaticMacAddress=mac or None,
            DynamicMacAddress=mac == "",
            MacAddressSpoofing=None if spoofs is None else ("Off", "On")[spoofs],
        )
    if any("vlan" in key for key in values):
        mode = values.get("vlan_mode", old_mode)
        is_access = mode == "Untagged" and values.get("vlan_id") and "vlan_mode" not in values
        mode = "Access" if is_access else mode
        ids = {name: values.get(key) for name, key in VLAN_PARAMETERS[mode].items()}
        yield ps(f"$adapter | Set-VMNetworkAdapterVlan -{mode}", **ids)


def _checkpoint(request: Request, state: ClusterState, row: Vm, vm: Data) -> Iterator[Line]:
    name, new = row["name"], request["name"]
    if len(request.segments) == 3:
        is_wanted = request["memory"]
        yield ps("Checkpoint-VM", **vm, SnapshotName=new)
        if is_wanted is not None:
            does = "leaves out" if is_wanted else "includes"
            yield ps_remark(f"It follows the VM's checkpoint type, and so {does} the memory.")
        yield sh("checkpoint create", name, new, memory=is_wanted, no_memory=is_wanted is False)
        return
    id, *action = request.segments[3:]
    tree = state.details.get(path("vms", name, "checkpoints")) or {"checkpoints": ()}
    names = {checkpoint["id"]: checkpoint["name"] for checkpoint in tree["checkpoints"]}
    is_unique = (
        id in names and sum(same_name(other_name, names[id]) for other_name in names.values()) == 1
    )
    which = names[id] if is_unique else id
    by = {"VMName": name, "Name": which} if is_unique else {"Id": id}
    get = ps("Get-VMSnapshot", **by, ComputerName=row["node"]).text
    match action:
        case []:
            subtree = request.path.endswith("?subtree=true")
            yield ps(f"{get} | Remove-VMSnapshot", IncludeAllChildSnapshots=subtree)
            yield sh("checkpoint delete", name, which, subtree=subtree)
        case ["apply"]:
            yield ps(f"{get} | Restore-VMSnapshot -Confirm:$false")
            yield sh("checkpoint apply", name, which)
        case ["rename"]:
            yield ps(f"{get} | Rename-VMSnapshot", NewName=new)
            yield sh("checkpoint rename", name, which, new)
        case ["export"]:
            yield ps(f"{get} | Export-VMSnapshot", Path=request["folder"])
            yield sh("checkpoint export", name, which, request["folder"])
