"""Exporting and importing VMs, also into the folders of the lab and beside the export."""

from shlex import quote

from tests.live.model.driver import Export
from tests.live.model.lists import location
from tests.live.model.operations import places, subjects, vms
from tests.live.model.operations.places import path_literal
from tests.live.model.operations.registry import operation
from tests.live.model.shell import get_vm, literal

ON_VOLUMES_MAX = 4
"""They take space, and no step removes them."""


def remember(lab, vm, folder, ledgers, is_saved, volume=""):
    """`folder` is the one that the command was given."""
    lab.exports.append(Export(vm.name, str(folder), ledgers, is_saved, volume))


def ledgers_of(lab, vm):
    """A differencing disk that has no file yet stands for its parent."""
    places_of_data = (
        location(disk) if location(disk) in lab.files else disk["parent"] or "" for disk in vm.disks
    )
    return [lab.files.get(at) for at in places_of_data]


@operation(2, on=subjects.not_running, is_job=True)
async def export(lab, vm):
    folder, ledgers = lab.new_export_folder(), ledgers_of(lab, vm)
    if await lab.run(f"vm export {quote(vm.name)} {folder}"):
        remember(lab, vm, folder, ledgers, vm.saved)


def exportable(lab):
    has_room = sum(bool(export.volume) for export in lab.exports) < ON_VOLUMES_MAX
    return has_room and subjects.volumes(lab) and subjects.not_running(lab)


@operation(4, on=exportable, killable=False)
async def export_to_volume(lab, vm):
    volume, ledgers = subjects.any_volume(lab), ledgers_of(lab, vm)
    folder = f"{volume}/{lab.random.choice(('', '', places.any_folder(lab, volume)))}".rstrip("/")
    if await lab.run_cmdlet(f"{get_vm(vm)} | Export-VM -Path {path_literal(folder)}"):
        remember(lab, vm, folder, ledgers, vm.saved, volume)


async def check_import(lab, export, earlier_vms):
    """The new VM has the export's ledgers, on disks of its own."""
    now = await lab.settle()
    [name] = now.vms.keys() - earlier_vms
    assert now.vms[name].saved == export.is_saved, f"{name} is {now.vms[name].power_state}"
    for at, ledger in zip(now.disks_of(name), export.ledgers, strict=True):
        assert lab.files.get(at) == ledger, f"{at} holds {lab.files.get(at)}, and not {ledger}"


def importable(lab):
    unused = subjects.unused_names(lab) if subjects.has_room(lab) else []
    return [export for export in lab.exports if export.vm in unused and not export.volume]


@operation(3, on=importable, is_job=True, takes_space=True)
async def import_(lab, export):
    earlier_vms = set(lab.lists.vms)
    if await lab.run(
        f"vm import {quote(export.path)} --volume {subjects.any_volume(lab)}",
        holds=lambda now: export.vm in now.vms,
    ):
        await check_import(lab, export, earlier_vms)


def importable_by_cmdlet(lab):
    can_make_room = subjects.has_room(lab) or subjects.not_running(lab)
    return can_make_room and subjects.shell_is_usable(lab) and lab.exports[-4:]


async def make_room(lab, export):
    """Delete a VM if there are too many. The export's original may go in any case."""
    candidates = subjects.not_running(lab)
    originals = [vm for vm in candidates if vm.name == export.vm]
    if not subjects.has_room(lab) or (originals and lab.random.random() < 0.5):
        await vms.delete(lab, lab.random.choice(originals or candidates))
        await lab.check()


@operation(6, on=importable_by_cmdlet, killable=False)
async def import_copy(lab, export):
    await make_room(lab, export)
    volume = export.volume or subjects.any_volume(lab)
    beside = export.folder if export.volume else volume
    home = lab.random.choice((beside, subjects.any_volume(lab)))
    source = path_literal(export.path) if export.volume else literal(export.path)
    command = f"Import-VM {source} -Copy -GenerateNewId -VirtualMachinePath {path_literal(home)}"
    if lab.random.random() < 0.7:
        root = places.root_of(home)
        disks = f"{root}/{places.any_folder(lab, root)}"
        command += f" -VhdDestinationPath {path_literal(disks)}"
    earlier_vms = set(lab.lists.vms)
    if await lab.run_cmdlet(f"$null = {command}"):
        await check_import(lab, export, earlier_vms)
