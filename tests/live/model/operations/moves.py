"""Moving a VM or its files."""

from shlex import quote

from tests.live.model.interruptions import CancelMove
from tests.live.model.operations import subjects
from tests.live.model.operations.registry import operation


def movable(lab):
    return [vm for vm in subjects.vms(lab) if vm.highly_available]


@operation(6, on=lambda lab: [vm for vm in movable(lab) if vm.running])
async def migrate(lab, vm):
    node = subjects.other_node(lab, vm.node)
    await lab.run(
        f"migrate {quote(vm.name)} --to {node}",
        shows=lambda now: (now.vms[vm.name].node, now.vms[vm.name].state) == (node, "Online"),
    )


@operation(5, on=movable, takes_space=True)
async def move(lab, vm):
    node, how = subjects.other_node(lab, vm.node), lab.random.choice(("Quick", "Quick", "TurnOff"))
    await lab.run(
        f"group move {quote(vm.name)} --to {node} --type {how}",
        shows=lambda now: now.vms[vm.name].node == node,
    )


def other_volume(lab, vm):
    return lab.random.choice([name for name in lab.lists.volumes if name != vm.home])


@operation(6, on=subjects.vms, is_job=True, takes_space=True)
async def move_storage(lab, vm):
    volume = other_volume(lab, vm)
    return await lab.run(
        f"vm move-storage {quote(vm.name)} --to {volume}",
        holds=lambda now: (
            {now.vms[vm.name].home, *(disk["volume"] for disk in now.vms[vm.name].disks)}
            == {volume}
        ),
    )


@operation(1, on=subjects.vms, killable=False)
async def cancel_storage_move(lab, vm):
    lab.interruption = CancelMove(vm.name)
    await move_storage(lab, vm)
