"""Starting points for storage tests: a cluster with disks, and one with a shared volume."""

import dataclasses

from coordinator.properties import SetProperty
from coordinator.requests import Accepted
from coordinator.storage.disks.plans import AddClusterDisk
from coordinator.storage.volumes.plans import AddSharedVolume
from protocol.disks import DiskId
from protocol.names import NodeName, VmDisk, VmName, VmSpec, VolumeName
from tests.coordinator.builders import TIMING, spec
from tests.coordinator.driver import World, formed
from tests.coordinator.storage.san import San, with_san

A, B, C = map(NodeName, "abc")
SQL = VmName("sql01")
V1 = VolumeName("Volume1")
DETECTED_S = 3 * TIMING.grant_expiry_s


def on_volume(size_bytes: int = 1 << 20) -> VmSpec:
    disk = VmDisk(V1, "sql01/disk1.vhd", size_bytes)
    return dataclasses.replace(spec(), disks=(disk,), home=V1)


def clustered(names: str = "abc", count: int = 2, strict: bool = False) -> tuple[World, San]:
    """All LUNs are in Available Storage, and online."""
    world = formed(names, strict)
    san = with_san(world, count)
    for disk in san.luns:
        assert isinstance(world.ask(AddClusterDisk(disk)), Accepted)
    world.after(5)
    return world, san


def shared(names: str = "abc", strict: bool = False) -> tuple[World, San, DiskId]:
    """The first LUN is Volume1 on all nodes."""
    world, san = clustered(names, strict=strict)
    world.ask(SetProperty("EnableSharedVolumes", "Enabled"))
    disk = next(iter(san.luns))
    added = world.ask(AddSharedVolume("Cluster Disk 1"))
    assert added == Accepted({"disk": "Cluster Disk 1", "volume": "Volume1"})
    world.after(5)
    return world, san, disk


def disk_row(world: World, disk: DiskId) -> dict[str, object]:
    return world.row(f"disk/{disk}")


def owner_of(world: World, disk: DiskId) -> str:
    row = disk_row(world, disk)
    assert row["state"] == "Online", row
    return str(row["owner"])


def owners_on(san: San, disk: DiskId) -> list[str]:
    return [
        incarnation
        for (incarnation, of), use in san.uses.items()
        if of == disk and use.owns is not None
    ]
