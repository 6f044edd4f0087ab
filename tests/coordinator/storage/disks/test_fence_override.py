"""A disk that cannot be fenced fails over only on operator confirmation, which is logged."""

from coordinator.requests import Accepted, Declined
from coordinator.storage.disks.fence_override import ForceDisk
from coordinator.vms.create_request import CreateVm
from protocol.disks import DiskId
from protocol.names import NodeName
from tests.coordinator.driver import World
from tests.coordinator.storage.clusters import (
    DETECTED_S,
    SQL,
    disk_row,
    on_volume,
    owner_of,
    shared,
)
from tests.coordinator.storage.san import San


def unfenced() -> tuple[World, San, DiskId, str]:
    """Kill the disk's owner, which runs a VM, while the target cannot remove keys."""
    world, san, disk = shared()
    owner = owner_of(world, disk)
    assert isinstance(world.ask(CreateVm(SQL, on_volume(), NodeName(owner), True)), Accepted)
    world.after(3)
    san.cannot_fence = "the target is half broken"
    world.die(owner)
    world.after(3 * DETECTED_S)
    return world, san, disk, owner


def test_unfenced_disk_stays_offline_without_confirmation() -> None:
    world, _, disk, owner = unfenced()
    incarnation = world[owner].incarnation

    assert disk_row(world, disk)["state"] == "Offline"
    assert world.row("vm/sql01")["live"] is False
    refusal = world.ask(ForceDisk("Volume1", False))
    assert isinstance(refusal, Declined)
    assert (refusal.status, refusal.code) == (409, "confirmation-missing")
    assert f"The keys of {incarnation} have not been removed from Cluster Disk 1" in refusal.message
    assert disk_row(world, disk)["state"] == "Offline"
    assert 9075 not in world.events()


def test_confirmed_override_fails_over_disk_and_vm_and_is_logged() -> None:
    world, _, disk, owner = unfenced()

    assert world.ask(ForceDisk("Volume1", True)) == Accepted({"disk": "Volume1", "forced": True})
    world.after(10)

    assert owner_of(world, disk) != owner
    vm = world.row("vm/sql01")
    assert vm["owner"] != owner
    assert vm["live"] is True
    assert world.events().count(9075) == 1


def test_override_is_refused_if_no_fence_is_pending() -> None:
    world, _, _ = shared()

    for disk, code in (("Cluster Disk 1", "nothing-to-force"), ("ghost", "unknown-disk")):
        refusal = world.ask(ForceDisk(disk, True))
        assert isinstance(refusal, Declined)
        assert refusal.code == code


def test_override_is_refused_for_node_that_is_alive() -> None:
    world, san, disk = shared()
    owner = owner_of(world, disk)
    san.cannot_fence = "the target is half broken"
    san.gives_up(world[owner], disk)
    world.after(3)

    refusal = world.ask(ForceDisk("Volume1", True))

    assert isinstance(refusal, Declined)
    assert refusal.code == "node-alive"
    assert world[owner].incarnation in refusal.message
    assert disk_row(world, disk)["state"] == "Offline"
