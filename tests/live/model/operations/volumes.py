"""Operations on shared volumes and the clustered disks under them."""

from tests.live.model.operations import subjects
from tests.live.model.operations.registry import operation


@operation(3, on=subjects.volumes)
async def move(lab, volume):
    node = subjects.other_node(lab, volume.owner)
    await lab.run(
        f"csv move {volume.name} --to {node}",
        shows=lambda now: now.volumes[volume.name].owner == node,
    )


@operation(2, on=subjects.volumes)
async def toggle_redirection(lab, volume):
    await lab.run(
        f"csv redirect {volume.name} {'off' if volume.redirected else 'on'}",
        holds=lambda now: now.volumes[volume.name].redirected != volume.redirected,
    )


def in_maintenance(lab):
    return [volume for volume in lab.lists.volumes.values() if volume.maintenance]


@operation(1, on=lambda lab: not in_maintenance(lab) and subjects.volumes(lab))
async def begin_maintenance(lab, volume):
    await lab.run(
        f"csv maintenance {volume.name} on", lambda now: now.volumes[volume.name].maintenance
    )


@operation(15, on=in_maintenance)
async def end_maintenance(lab, volume):
    await lab.run(
        f"csv maintenance {volume.name} off", lambda now: not now.volumes[volume.name].maintenance
    )


@operation(1, on=subjects.volumes, killable=False)
async def check(lab, volume):
    result = await lab.run(f"csv check {volume.name}")
    assert result or "error" in result.answer, f"{volume.name} is damaged: {result.answer}"


def unused(lab):
    return [volume for volume in subjects.volumes(lab) if not volume.vms]


@operation(2, on=unused, killable=False)
async def remove_and_add(lab, volume, option=""):
    """Take a volume out, sometimes its disk too, and add it again. Return whether it was out."""
    name, disk = volume.name, volume.disk_id
    if not await lab.run(f"csv remove {name}", lambda now: name not in now.volumes):
        return False
    if lab.random.random() < 0.5 and await lab.run(
        f"disk remove {disk}", lambda now: disk not in now.disks
    ):
        await lab.insist(f"disk add {disk}", lambda now: disk in now.disks)
    await lab.insist(f"csv add {disk}{option}", lambda now: name in now.volumes)
    return True


@operation(1, on=unused, killable=False)
async def format_(lab, volume):
    disks = [at for at, vhd in lab.lists.vhds.items() if vhd.volume == volume.name]
    if await remove_and_add(lab, volume, " --force"):
        lab.promises.give_up(disks)
        left = [vhd for vhd in (await lab.settle()).vhds.values() if vhd.volume == volume.name]
        assert not left, f"{volume.name} was formatted, but vhd list shows {left}"
