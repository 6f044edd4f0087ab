"""Operations on a VM's configuration resource, and renaming of resources."""

from shlex import quote

from tests.live.model.operations import subjects
from tests.live.model.operations.registry import operation


def configuration(vm):
    return quote(f"Virtual Machine Configuration {vm.name}")


def groups(lab, *states):
    """Return the clustered VMs that are not paused, and whose configuration has one of `states`."""
    candidates = (vm for vm in subjects.vms(lab) if vm.clustered and not vm.paused)
    return [vm for vm in candidates if vm.configuration_state in states]


@operation(2, on=lambda lab: groups(lab, "Online", "Failed"))
async def stop_configuration(lab, vm):
    await lab.run(
        f"resource stop {configuration(vm)}",
        holds=lambda now: not now.vms[vm.name].running,
        shows=lambda now: now.vms[vm.name].configuration_state == "Offline",
    )


@operation(3, on=lambda lab: groups(lab, "Offline", "Failed"))
async def start_configuration(lab, vm):
    await lab.run(
        f"resource start {configuration(vm)}",
        holds=lambda now: now.vms[vm.name].wish == vm.wish,
        shows=lambda now: now.vms[vm.name].configuration_state == "Online",
    )


@operation(2, on=lambda lab: groups(lab, "Online"))
async def fail_configuration(lab, vm):
    await lab.run(
        f"resource fail {configuration(vm)}", holds=lambda now: now.vms[vm.name].wish == vm.wish
    )


@operation(1, on=lambda lab: [vm for vm in subjects.vms(lab) if vm.clustered], killable=False)
async def rename_vm_resource(lab, vm):
    if group := await lab.run(f"group show {quote(vm.name)}"):
        old, new = group.answer["resources"][-1]["name"], f"resource{next(lab.numbers)}"
        if await lab.run(f"resource rename {quote(old)} {new}"):
            assert (await lab.require(f"resource show {new}")).answer["group"] == vm.name


@operation(1, on=subjects.volumes)
async def rename_disk(lab, volume):
    name = f"disk{next(lab.numbers)}"
    await lab.run(
        f"disk rename {quote(volume.disk)} {name}",
        lambda now: now.volumes[volume.name].disk == name,
    )
