"""Creating, starting, stopping, saving, changing and deleting VMs."""

from shlex import quote

from tests.live.model.luns import DISK_BYTES
from tests.live.model.operations import subjects
from tests.live.model.operations.registry import operation

LEDGER_GUEST = f"--memory 1MiB --disk {DISK_BYTES}B --workload ledger:rate=20/s"


def new_names(lab):
    return subjects.unused_names(lab) if subjects.has_room(lab) else []


async def create_with(lab, name, options):
    is_on = "--off" not in options
    return await lab.run(
        f"vm create {quote(name)} {options}",
        holds=lambda now: now.vms[name].clustered == ("--no-ha" not in options),
        shows=lambda now: now.vms[name].state == ("Online" if is_on else "Offline"),
    )


@operation(8, on=new_names, takes_space=True)
async def create(lab, name):
    extra = lab.random.choice(("", "", "", " --off", " --no-ha"))
    place = f"--volume {subjects.any_volume(lab)} --node {subjects.other_node(lab)}"
    await create_with(lab, name, f"{LEDGER_GUEST} --seed {next(lab.numbers)} {place}{extra}")


@operation(1, on=new_names)
async def create_local(lab, name):
    await create_with(lab, name, f"--memory 1MiB --local --no-ha --node {subjects.other_node(lab)}")


@operation(10, on=subjects.not_running, takes_space=True)
async def start(lab, vm):
    """This may fail only if a file is gone, a volume full or the cluster disturbed."""
    disks = lab.lists.disks_of(vm.name)
    is_parent = any(lab.lists.children_of(at) or lab.parents.has_evicted_child(at) for at in disks)
    has_files = all(at in lab.files for at in disks) and not is_parent
    is_hindered = lab.interruption or lab.lists.fillers
    is_intact = has_files and not is_hindered and vm.node in lab.lists.nodes_in("Up")
    result = await lab.run(
        f"vm start {quote(vm.name)}", shows=lambda now: now.vms[vm.name].state == "Online"
    )
    assert result or not is_intact or await lab.was_disturbed(), f"{vm.name} does not start"


@operation(5, on=subjects.vms)
async def stop(lab, vm):
    lab.promises.saved.discard(vm.created_at)
    return await lab.run(
        f"vm stop {quote(vm.name)}",
        holds=lambda now: now.vms[vm.name].wish == "off" and not now.vms[vm.name].running,
        shows=lambda now: now.vms[vm.name].state == "Offline",
    )


@operation(2, on=subjects.running)
async def restart(lab, vm):
    if await stop(lab, vm):
        await start(lab, vm)


@operation(1, on=lambda lab: [vm for vm in subjects.running(lab) if vm.clustered])
async def fail(lab, vm):
    await lab.run(f"group fail {quote(vm.name)}")


@operation(5, on=subjects.running, takes_space=True)
async def save(lab, vm):
    """A VM that cannot be saved keeps running."""
    is_interrupted = lab.interruption is not None
    result = await lab.run(f"vm save {quote(vm.name)}", holds=lambda now: now.vms[vm.name].saved)
    if not (result.may_have_happened or is_interrupted or await lab.was_disturbed()):
        assert lab.lists.vms[vm.name].state == vm.state, f"a failed save stopped {vm.name}"
    return result


@operation(1, on=lambda lab: [vm for vm in subjects.vms(lab) if vm.saved])
async def discard_state(lab, vm):
    lab.promises.saved.discard(vm.created_at)
    await lab.run(
        f"vm discard-state {quote(vm.name)}", holds=lambda now: not now.vms[vm.name].saved
    )


@operation(2, on=lambda lab: subjects.unused_names(lab) and subjects.not_running(lab))
async def rename(lab, vm):
    name = lab.random.choice(subjects.unused_names(lab))
    await lab.run(
        f"vm rename {quote(vm.name)} {quote(name)}",
        holds=lambda now: vm.name not in now.vms and now.vms[name].guid == vm.guid,
    )


@operation(2, on=subjects.vms)
async def toggle_role(lab, vm):
    await lab.run(
        f"vm {'remove-role' if vm.clustered else 'make-ha'} {quote(vm.name)}",
        holds=lambda now: now.vms[vm.name].clustered != vm.clustered,
    )


@operation(7, on=subjects.not_running, takes_space=True)
async def delete(lab, vm):
    lab.frozen.names.pop(vm.created_at, None)
    keep_disks = lab.random.random() < 0.4
    disks = lab.lists.disks_of(vm.name)
    result = await lab.run(
        f"vm delete {quote(vm.name)}{' --keep-disks' if keep_disks else ''}",
        holds=lambda now: vm.name not in now.vms,
    )
    if result.may_have_happened:
        del lab.promises.vms[vm.created_at]
        lab.promises.give_up([] if keep_disks else disks)
