"""Storage moves, virtual disks, clustered disks and volumes."""

from tests.live.model.sequences.reads import SPARE_BYTES
from tests.live.model.sequences.table import each, result_of

FILES = ("a.vhd", "b.vhd")


def storage_moves(now):
    moves = each(now.vms_in("Running", "Off", "Saved"), now.usable_volumes())
    return [(vm, to) for vm, to in moves if to != now.vms[vm].home and is_large(now, to)]


def is_large(now, volume):
    return now.volumes[volume].size_bytes > SPARE_BYTES


@result_of("vm move-storage {} --to {}", on=storage_moves, weight=2)
def move_storage(done, vm, volume):
    assert done.now.vms[vm].home == volume
    assert {disk["volume"] for disk in done.now.vms[vm].disks} == {volume}
    assert done.now.vms[vm].power_state == done.before.vms[vm].power_state


def places(now):
    volumes = [name for name in now.usable_volumes() if is_large(now, name)]
    return [f"{volume}/{file}" for volume in volumes for file in FILES]


def free_places(now):
    return [at for at in places(now) if at not in now.vhds]


def detached(now):
    return [at for at in places(now) if at in now.vhds]


@result_of("vhd create {} 1MiB --dynamic", on=free_places)
def create_vhd(done, at):
    assert done.now.vhds[at].size_bytes == 1 << 20


@result_of(
    "vhd resize {} {}",
    on=lambda now: [(at, now.vhds[at].size_bytes + (1 << 20)) for at in detached(now)],
    weight=0.5,
)
def resize_vhd(done, at, size_bytes):
    assert done.now.vhds[at].size_bytes == size_bytes


def copies(now):
    return each(detached(now), free_places(now))


@result_of("vhd copy {} {}", "vhd convert {} {} --dynamic", on=copies, weight=0.5)
def copy_vhd(done, at, to):
    assert done.now.vhds[to].size_bytes == done.now.vhds[at].size_bytes


@result_of("vhd move {} {}", on=copies, weight=0.5)
def move_vhd(done, at, to):
    assert at not in done.now.vhds
    assert done.now.vhds[to].size_bytes == done.before.vhds[at].size_bytes


@result_of("vhd delete {}", on=detached, weight=1.5)
def delete_vhd(done, at):
    assert at not in done.now.vhds


def is_reached_by_all(done, volume):
    row = done.now.volumes[volume]
    access = {entry["node"]: entry["access"] for entry in row.nodes}
    assert row.resource_state == "Online"
    assert row.state == ("redirected" if row.redirected else "direct")
    for node in done.now.nodes_in("Up", "Paused"):
        is_redirected = row.redirected and node != row.owner
        assert access[node] == ("redirected" if is_redirected else "direct")


def volume_moves(now):
    volumes = now.usable_volumes()
    return [(name, node) for name in volumes for node in now.other_nodes(now.volumes[name].owner)]


@result_of("csv move {} --to {}", on=volume_moves, weight=2)
def move_volume(done, volume, node):
    assert done.now.volumes[volume].owner == node
    is_reached_by_all(done, volume)


def redirections(now):
    volumes = now.usable_volumes()
    return [(name, "off" if now.volumes[name].redirected else "on") for name in volumes]


@result_of("csv redirect {} {}", on=redirections)
def redirect(done, volume, state):
    assert done.now.volumes[volume].redirected == (state == "on")
    is_reached_by_all(done, volume)


def vms_on(before, volume, *others):
    return before.volumes[volume].vms


def whole_volumes(now):
    """Return all volumes if all are in service, so that one remains."""
    return list(now.volumes) if now.usable_volumes() == list(now.volumes) else []


@result_of("csv maintenance {} on", on=whole_volumes, weight=0.4, restarts=vms_on)
def begin_maintenance(done, volume):
    assert done.now.volumes[volume].state == "maintenance"
    for vm in done.now.volumes[volume].vms:
        assert done.now.vms[vm].state == "Offline"


@result_of(
    "csv maintenance {} off",
    on=lambda now: [name for name, volume in now.volumes.items() if volume.maintenance],
    weight=10,
)
def end_maintenance(done, volume):
    is_reached_by_all(done, volume)


def disks_of(now, volumes):
    return [(now.volumes[name].disk, name) for name in volumes]


@result_of("resource stop {}", on=lambda now: disks_of(now, whole_volumes(now)), weight=0.4)
def stop_volume(done, disk, volume):
    assert done.now.volumes[volume].state == "offline"
    for vm in done.now.volumes[volume].vms:
        assert done.now.vms[vm].state == "Offline"


def offline_volumes(now):
    return [name for name, volume in now.volumes.items() if volume.state == "offline"]


@result_of("resource start {}", on=lambda now: disks_of(now, offline_volumes(now)), weight=10)
def start_volume(done, disk, volume):
    is_reached_by_all(done, volume)


def spare(now):
    return now.disk_of_size(SPARE_BYTES)


def available(now):
    """Return the spare disk's name while it is in Available Storage."""
    return [spare(now).name] if spare(now) and not spare(now).volume else []


def spare_volume(now):
    return [name for name in now.usable_volumes() if not is_large(now, name)]


@result_of("disk add $SPARE", on=lambda now: [] if spare(now) else [()])
def add_disk(done):
    assert available(done.now)
    assert spare(done.now).state == "Online"


@result_of("disk remove {}", on=available)
def remove_disk(done, disk):
    assert spare(done.now) is None


@result_of(
    "disk owner {} {}",
    on=lambda now: [
        (disk, to) for disk in available(now) for to in now.other_nodes(spare(now).owner)
    ],
)
def move_disk(done, disk, node):
    assert spare(done.now).owner == node
    assert spare(done.now).state == "Online"


@result_of("csv add {}", on=available, weight=2)
def add_volume(done, disk):
    is_reached_by_all(done, spare(done.now).volume)


def empty_spare_volume(now):
    return [name for name in spare_volume(now) if not now.volumes[name].vms]


@result_of("csv remove {}", on=empty_spare_volume)
def remove_volume(done, volume):
    assert volume not in done.now.volumes
    assert available(done.now)


@result_of(
    "csv rename {} {}",
    on=lambda now: each(empty_spare_volume(now), sorted({"Fast", "Slow"} - set(now.volumes))),
)
def rename_volume(done, volume, name):
    assert volume not in done.now.volumes
    is_reached_by_all(done, name)
