"""VMs on differencing disks. Random steps alone would seldom bring these operations together."""

from shlex import quote

from tests.live.model.luns import DISK_BYTES
from tests.live.model.operations import (
    chains,
    checkpoints,
    files,
    local,
    moves,
    places,
    subjects,
    vms,
)
from tests.live.model.operations.registry import operation


def clones(lab):
    return [vm for vm in subjects.vms(lab) if lab.lists.parents_of(vm.name)]


def parents(lab):
    return [at for at in subjects.detached(lab) if lab.lists.children_of(at)]


@operation(5, on=lambda lab: vms.new_names(lab) and chains.bases(lab), takes_space=True)
async def create(lab, parent):
    """Run a VM on a child of a disk, whose ledger its guest must continue."""
    name, ledger = lab.random.choice(vms.new_names(lab)), lab.files.get(parent)
    guest = vms.LEDGER_GUEST.replace(f" --disk {DISK_BYTES}B", "")
    seed = ledger.seed if ledger else next(lab.numbers)
    place = chains.place_for_child(lab, parent)
    role = "" if place in lab.lists.volumes else " --no-ha"
    options = f"{guest} --seed {seed} --parent {quote(parent)} --volume {quote(place)}{role}"
    if await vms.create_with(lab, name, options):
        lab.promises.vms[(await lab.settle()).vms[name].created_at] = ledger


@operation(5, on=lambda lab: not clones(lab) and vms.new_names(lab), killable=False)
async def create_with_parent(lab, _):
    parent = places.any_path(lab, places.any_root(lab, subjects.other_node(lab)))
    if await lab.run(
        f"vhd create {quote(parent)} {DISK_BYTES}B --dynamic", lambda now: parent in now.vhds
    ):
        await create(lab, parent)


def without_checkpoint(lab):
    return [
        vm for vm in clones(lab) if vm in checkpoints.with_room(lab) and not vm.checkpoint_count
    ]


@operation(8, on=without_checkpoint)
async def checkpoint(lab, vm):
    await checkpoints.create(lab, vm)


@operation(4, on=clones, is_job=True, takes_space=True)
async def move(lab, vm):
    ways = [moves.move_storage, local.move_storage]
    if vm.running and lab.personality != "2008r2":
        ways.append(local.migrate)
    await lab.random.choice(ways)(lab, vm)


@operation(2, on=parents)
async def take_parent(lab, parent):
    """The invariants notice if this succeeds."""
    await lab.random.choice((files.delete, files.move))(lab, parent)
