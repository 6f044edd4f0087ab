"""Changes to running VMs. Most are the steps for VMs that are off, and must not restart a guest."""

from shlex import quote

from protocol.windows.personalities import Feature
from tests.live.model.luns import DISK_BYTES
from tests.live.model.operations import adapters, subjects, vhds, vms
from tests.live.model.operations.registry import operation

MIB = 1 << 20


def running_with(feature, condition=lambda vm: True):
    return lambda lab: lab.supports(feature) and list(filter(condition, subjects.running(lab)))


def with_free_slot(lab):
    return [vm for vm in subjects.running(lab) if 0 < len(vm.disks) < 3]


async def without_restart(lab, vm, step):
    is_interrupted = lab.interruption is not None
    await step
    if not (is_interrupted or await lab.was_disturbed()):
        [now] = (other for other in lab.lists.vms.values() if other.created_at == vm.created_at)
        assert now.node == vm.node, f"{vm.name} has moved"
        assert now.uptime_s >= vm.uptime_s, f"{vm.name} was restarted"
        assert now.name != vm.name or now.epoch == vm.epoch, f"{vm.name} was restarted"


@operation(6, on=lambda lab: lab.supports(Feature.HOT_ADD_ADAPTERS) and vms.new_names(lab))
async def create_generation_2(lab, name):
    options = f"--generation 2 --seed {next(lab.numbers)} --volume {subjects.any_volume(lab)}"
    await vms.create_with(lab, name, f"{vms.LEDGER_GUEST} {options}")


@operation(3, on=lambda lab: vhds.has_room(lab) and with_free_slot(lab), takes_space=True)
async def add_disk(lab, vm):
    await without_restart(lab, vm, vhds.add(lab, vm))


@operation(2, on=lambda lab: subjects.detached(lab) and with_free_slot(lab), takes_space=True)
async def attach_disk(lab, vm):
    await without_restart(lab, vm, vhds.attach(lab, vm))


@operation(2, on=lambda lab: [vm for vm in subjects.running(lab) if len(vm.disks) > 1])
async def detach_disk(lab, vm):
    await without_restart(lab, vm, vhds.detach(lab, vm))


def with_blank_vhdx(lab):
    """Only blank disks grow, because a ledger's layout depends on its disk's size."""
    return [
        vm
        for vm in running_with(Feature.ONLINE_RESIZE, lambda vm: len(vm.disks) > 1)(lab) or []
        if (at := lab.lists.disks_of(vm.name)[-1]).endswith(".vhdx") and not lab.files.get(at)
    ]


@operation(4, on=with_blank_vhdx, is_job=True, takes_space=True)
async def grow_disk(lab, vm):
    at = lab.lists.disks_of(vm.name)[-1]
    size = lab.lists.vhds[at].size_bytes + DISK_BYTES // 4
    step = lab.run(f"vhd resize {quote(at)} {size}B", lambda now: now.vhds[at].size_bytes == size)
    await without_restart(lab, vm, step)


@operation(2, on=running_with(Feature.HOT_ADD_ADAPTERS, lambda vm: vm.generation == 2))
async def add_or_remove_adapter(lab, vm):
    step = adapters.remove if len(vm.adapters) > 1 else adapters.add
    await without_restart(lab, vm, step(lab, vm))


@operation(4, on=running_with(Feature.RUNTIME_MEMORY_RESIZE))
async def resize_memory(lab, vm):
    """Grow or shrink by 1 MiB. A guest refuses to give up memory with which it has booted."""
    size = vm.memory_bytes + (MIB if vm.memory_bytes // MIB % 2 else -MIB)
    step = lab.run(
        f"vm set {quote(vm.name)} --memory {size}B",
        lambda now: now.vms[vm.name].memory_bytes == size,
    )
    await without_restart(lab, vm, step)


@operation(2, on=lambda lab: subjects.unused_names(lab) and subjects.running(lab))
async def rename(lab, vm):
    await without_restart(lab, vm, vms.rename(lab, vm))
