"""VMs with disks on a node's local storage, and moving a VM together with its files."""

from shlex import quote

from tests.live.model.file_names import same_file
from tests.live.model.operations import places, subjects, vms
from tests.live.model.operations.registry import operation


def any_folder(lab, node):
    """The folder may lie inside that of a VM."""
    folder = lab.random.choice(("VMs", "VMs", f"VMs/{places.any_folder(lab)}", "Other"))
    return f"{node}:/{folder}".rstrip("/")


def is_whole_at(vm, place):
    used = {vm.home, *(disk["volume"] for disk in vm.disks)}
    return all(same_file(at, place) or same_file(f"{at}/{vm.folder}", place) for at in used)


@operation(2, on=vms.new_names)
async def create(lab, name):
    place = any_folder(lab, subjects.other_node(lab))
    await vms.create_with(
        lab, name, f"{vms.LEDGER_GUEST} --seed {next(lab.numbers)} --volume {quote(place)} --no-ha"
    )


@operation(2, on=subjects.vms, is_job=True)
async def move_storage(lab, vm):
    place = any_folder(lab, vm.node if vm.running else subjects.other_node(lab))
    return await lab.run(
        f"vm move-storage {quote(vm.name)} --to {quote(place)}",
        holds=lambda now: is_whole_at(now.vms[vm.name], place),
    )


@operation(
    4,
    on=lambda lab: lab.personality != "2008r2" and subjects.running(lab),
    is_job=True,
    takes_space=True,
)
async def migrate(lab, vm):
    node = subjects.other_node(lab, vm.node)
    place = any_folder(lab, node) if lab.random.random() < 0.7 else subjects.any_volume(lab)
    return await lab.run(
        f"migrate {quote(vm.name)} --to {node} --storage {quote(place)}",
        holds=lambda now: is_whole_at(now.vms[vm.name], place),
        shows=lambda now: (now.vms[vm.name].node, now.vms[vm.name].state) == (node, "Online"),
    )
