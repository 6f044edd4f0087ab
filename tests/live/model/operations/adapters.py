"""Network adapters, and the virtual switches that they need."""

from shlex import quote

from tests.live.model.operations import subjects
from tests.live.model.operations.registry import operation


@operation(1, on=subjects.off)
async def add(lab, vm):
    await lab.run(
        f"vm add-adapter {quote(vm.name)} --adapter-name n{(number := next(lab.numbers))}",
        holds=lambda now: now.vms[vm.name].adapters[-1]["name"] == f"n{number}",
    )


@operation(0.5, on=lambda lab: [vm for vm in subjects.off(lab) if vm.adapters])
async def remove(lab, vm):
    gone = lab.random.choice(vm.adapters)
    await lab.run(
        f"vm remove-adapter {quote(vm.name)} {gone['number']}",
        holds=lambda now: now.vms[vm.name].adapters != vm.adapters,
    )


@operation(1, on=lambda lab: [vm for vm in subjects.running(lab) if vm.adapters])
async def connect_and_repair(lab, vm):
    """Block a migration with a switch that only the VM's node has, then undo that."""
    name, adapter = (
        f"s{next(lab.numbers)}",
        f"vm set-adapter {quote(vm.name)} {vm.adapters[-1]['number']}",
    )
    if not await lab.run(f"switch create {vm.node} {name} --type private"):
        return
    if await lab.run(f"{adapter} --switch {name}"):
        assert not await lab.run(f"migrate {quote(vm.name)}"), f"{vm.name} moved without its switch"
    await lab.insist(
        f"{adapter} --no-switch", holds=lambda now: not now.vms[vm.name].adapters[-1]["switch"]
    )
    await lab.run(f"switch remove {vm.node} {name}")
