"""Cmdlets with several valid parameters and one that is refused. None of them may take effect."""

from tests.live.model.luns import DISK_BYTES
from tests.live.model.operations import places, subjects, vms
from tests.live.model.operations.places import path_literal
from tests.live.model.operations.registry import operation
from tests.live.model.shell import get_vm, literal

MISSING_DISK = r"C:\ClusterStorage\Volume1\missing.vhd"


async def refuse(lab, cmdlet, valid, refused):
    """Run a cmdlet with the `valid` parameters, and one entry of `refused` in their midst."""
    parameters = valid | lab.random.choice(refused)
    words = [f"-{name} {value}".rstrip() for name, value in parameters.items()]
    lab.random.shuffle(words)
    command = f"{cmdlet} {' '.join(words)}"
    result = await lab.run_cmdlet(command, is_invalid=True)
    assert not result, f"`{command}` was not refused"
    assert not result.may_have_happened or await lab.was_disturbed(), f"`{command}` was half done"
    lab.counts["refused parameters"] += 1


def usable(lab, candidates):
    return candidates if subjects.shell_is_usable(lab) else []


def shared_disks(lab):
    """Return the disks of VMs that every node sees."""
    attached = (at for vm in subjects.vms(lab) for at in lab.lists.disks_of(vm.name))
    return [at for at in attached if places.root_of(at) in lab.lists.volumes]


def attachable(lab):
    """Return the paths of detached disks, and of the real files in exports."""
    paths = [at for at in subjects.detached(lab) if places.root_of(at) in lab.lists.volumes]
    for export in lab.exports:
        if export.volume and export.ledgers:
            paths.append(f"{export.path}/Virtual Hard Disks/disk1.vhd")
    return [path_literal(at) for at in paths]


@operation(1, on=lambda lab: usable(lab, subjects.vms(lab)), killable=False)
async def set_vm(lab, vm):
    valid = {"Notes": f"note{next(lab.numbers)}", "AutomaticStartDelay": next(lab.numbers)}
    if unused := subjects.unused_names(lab):
        valid["NewVMName"] = literal(lab.random.choice(unused))
    taken = [{"NewVMName": literal(name)} for name in lab.lists.vms if name != vm.name]
    refused = [
        *taken,
        {"NewVMName": "x" * 101},
        {"MemoryStartupBytes": 1},
        {"ProcessorCount": 9999},
    ]
    await refuse(lab, f"{get_vm(vm)} | Set-VM", valid, refused)


@operation(1.5, on=lambda lab: usable(lab, attachable(lab) and subjects.vms(lab)), killable=False)
async def add_drive(lab, vm):
    valid = {
        "Path": lab.random.choice(attachable(lab)),
        "ControllerType": "SCSI",
        "ControllerNumber": lab.random.randrange(3),
    }
    refused = [{"Path": MISSING_DISK}, {"ControllerLocation": 99}, {"ControllerNumber": 9}]
    await refuse(lab, f"{get_vm(vm)} | Add-VMHardDiskDrive", valid, refused)


@operation(0.5, on=lambda lab: usable(lab, subjects.vms(lab)), killable=False)
async def add_adapter(lab, vm):
    valid = {"Name": f"n{next(lab.numbers)}"}
    refused = [{"SwitchName": "missing"}, {"StaticMacAddress": "no-address"}]
    await refuse(lab, f"{get_vm(vm)} | Add-VMNetworkAdapter", valid, refused)


@operation(1, on=lambda lab: usable(lab, vms.new_names(lab)), killable=False)
async def new_vm(lab, name):
    valid = {
        "Name": literal(name),
        "MemoryStartupBytes": "2MB",
        "Path": path_literal(f"{subjects.any_volume(lab)}/{places.any_folder(lab)}"),
    }
    if attachable(lab) and lab.random.random() < 0.5:
        valid["VHDPath"] = lab.random.choice(attachable(lab))
    else:
        valid |= {"NewVHDPath": path_literal(places.any_path(lab)), "NewVHDSizeBytes": DISK_BYTES}
    taken = [{"Name": literal(name)} for name in lab.lists.vms]
    await refuse(
        lab, "New-VM", valid, [*taken, {"SwitchName": "missing"}, {"MemoryStartupBytes": 1}]
    )


@operation(1, on=lambda lab: usable(lab, shared_disks(lab)), killable=False)
async def convert_disk_of_vm(lab, at):
    valid = {"Path": path_literal(at), "DestinationPath": path_literal(places.any_path(lab))}
    refused = [{"DeleteSource": ""}, {"DestinationPath": path_literal(at)}]
    await refuse(lab, "Convert-VHD", valid, refused)
