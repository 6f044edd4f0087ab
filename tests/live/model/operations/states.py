"""Pausing, shutting down and dynamic memory. A VM stays paused while other steps are taken."""

from shlex import quote

from tests.live.model.operations import subjects, vms
from tests.live.model.operations.registry import operation


def paused(lab):
    return [vm for vm in subjects.vms(lab) if vm.paused]


@operation(3, on=subjects.running)
async def pause(lab, vm):
    await lab.run(
        f"vm pause {quote(vm.name)}", shows=lambda now: now.vms[vm.name].power_state == "Paused"
    )


@operation(4, on=paused)
async def resume(lab, vm):
    await lab.run(f"vm resume {quote(vm.name)}", holds=lambda now: not now.vms[vm.name].paused)


@operation(3, on=lambda lab: [vm for vm in paused(lab) if vm.highly_available])
async def migrate_paused(lab, vm):
    node = subjects.other_node(lab, vm.node)
    await lab.run(
        f"migrate {quote(vm.name)} --to {node}",
        shows=lambda now: (now.vms[vm.name].node, now.vms[vm.name].power_state) == (node, "Paused"),
    )


@operation(2, on=paused)
async def save_paused(lab, vm):
    await vms.save(lab, vm)


@operation(2, on=subjects.running)
async def shut_down(lab, vm):
    await lab.run(
        f"vm shut-down {quote(vm.name)}",
        holds=lambda now: now.vms[vm.name].wish == "off" and not now.vms[vm.name].running,
    )


@operation(2, on=subjects.off)
async def toggle_dynamic_memory(lab, vm):
    await lab.run(
        f"vm set {quote(vm.name)} --dynamic-memory {'off' if vm.dynamic_memory else 'on'}",
        holds=lambda now: now.vms[vm.name].dynamic_memory != vm.dynamic_memory,
    )


@operation(3, on=lambda lab: [vm for vm in subjects.running(lab) if vm.dynamic_memory])
async def change_demand(lab, vm):
    """The demands are small, because the other operations count on free memory."""
    demand = lab.random.choice((0, 4, 16)) << 20
    await lab.run(
        f"vm set {quote(vm.name)} --memory-demand {demand}",
        holds=lambda now: now.vms[vm.name].memory_demand == demand,
    )
