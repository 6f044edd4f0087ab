"""Creating, attaching, detaching and deleting virtual disks."""

from shlex import quote

from tests.live.model.file_names import same_file
from tests.live.model.luns import DISK_BYTES
from tests.live.model.operations import places, subjects, vms
from tests.live.model.operations.registry import operation


def has_room(lab):
    return len(subjects.disks(lab)) < subjects.DISKS_MAX


def with_free_slot(lab):
    """A guest overwrites its first disk, so only VMs that have one get others."""
    return [vm for vm in subjects.off(lab) if 0 < len(vm.disks) < 3]


async def create_at(lab, at):
    is_taken = at in lab.lists.vhds
    result = await lab.run(
        f"vhd create {quote(at)} {DISK_BYTES}B", lambda now: now.vhds[at].vm is None
    )
    assert not (result and is_taken), f"{at} was created twice"
    return result


@operation(1, on=lambda lab: has_room(lab) and subjects.volumes(lab), takes_space=True)
async def create(lab, volume):
    await create_at(lab, places.any_path(lab, volume.name))


@operation(2, on=lambda lab: has_room(lab) and with_free_slot(lab), takes_space=True)
async def add(lab, vm):
    await lab.run(
        f"vm add-disk {quote(vm.name)} {DISK_BYTES}B --volume {subjects.any_volume(lab)}",
        holds=lambda now: len(now.vms[vm.name].disks) == len(vm.disks) + 1,
    )


async def attach_to(lab, name, at):
    return await lab.run(
        f"vm add-disk {quote(name)} --path {quote(at)}", lambda now: now.vhds[at].vm == name
    )


@operation(4, on=lambda lab: subjects.detached(lab) and with_free_slot(lab))
async def attach(lab, vm):
    await attach_to(lab, vm.name, lab.random.choice(subjects.detached(lab)))


@operation(2, on=lambda lab: has_room(lab) and subjects.volumes(lab) and with_free_slot(lab))
async def create_and_attach(lab, vm):
    at = places.any_path(lab, near=lab.lists.disks_of(vm.name))
    if await create_at(lab, at):
        await attach_to(lab, vm.name, at)


@operation(4, on=lambda lab: [vm for vm in subjects.off(lab) if len(vm.disks) > 1])
async def detach(lab, vm):
    number, deletes = lab.random.randint(2, len(vm.disks)), lab.random.random() < 0.3
    at = lab.lists.disks_of(vm.name)[number - 1]
    result = await lab.run(
        f"vm remove-disk {quote(vm.name)} {number}{' --delete-file' if deletes else ''}",
        holds=lambda now: at not in (now.vhds if deletes else now.disks_of(vm.name)),
    )
    if deletes and result.may_have_happened:
        lab.promises.give_up([at])


@operation(2, on=subjects.detached)
async def delete(lab, at):
    if (await lab.run(f"vhd delete {quote(at)}", lambda now: at not in now.vhds)).may_have_happened:
        lab.promises.give_up([at])


def detached_ledgers(lab):
    return [at for at in subjects.detached(lab) if lab.files.get(at) and vms.new_names(lab)]


@operation(3, on=detached_ledgers, killable=False)
async def adopt(lab, at):
    """Give a detached ledger to a new VM as its first disk, which its guest must continue."""
    name, ledger = lab.random.choice(vms.new_names(lab)), lab.files[at]
    if (
        await vms.create_with(lab, name, f"{vms.LEDGER_GUEST} --seed {ledger.seed} --off")
        and await attach_to(lab, name, at)
        and await lab.run(
            f"vm remove-disk {quote(name)} 1 --delete-file",
            lambda now: len(now.disks_of(name)) == 1 and same_file(now.disks_of(name)[0], at),
        )
    ):
        lab.promises.vms[(await lab.settle()).vms[name].created_at] = ledger
