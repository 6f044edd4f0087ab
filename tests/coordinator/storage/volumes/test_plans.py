"""Adding, changing and removing Cluster Shared Volumes."""

import dataclasses

from coordinator import properties
from coordinator.properties import SetProperty
from coordinator.requests import Accepted, Declined
from coordinator.resources.maintenance import MaintainDisk
from coordinator.storage.disks.plans import (
    AddClusterDisk,
    MoveClusterDisk,
    RemoveClusterDisk,
)
from coordinator.storage.volumes.checks import CheckSharedVolume
from coordinator.storage.volumes.plans import (
    AddSharedVolume,
    RedirectVolume,
    RemoveSharedVolume,
    RenameSharedVolume,
)
from coordinator.vms.create_request import CreateVm
from protocol.disks import DiskContent, VolumeAccess, VolumeMode
from protocol.messages import VolumeLocation
from protocol.names import VmDisk, VolumeName
from protocol.windows.personalities import Personality
from tests.coordinator.driver import formed
from tests.coordinator.operating import formed_as
from tests.coordinator.storage.clusters import (
    SQL,
    V1,
    A,
    clustered,
    disk_row,
    on_volume,
    owner_of,
    shared,
)
from tests.coordinator.storage.san import with_san


def test_shared_volumes_need_no_enabling_from_2012():
    world = formed_as(Personality.V2012)
    world.ask(AddClusterDisk(next(iter(with_san(world, 1).luns))))
    world.after(5)

    assert properties.value(world.core.state.cache, "EnableSharedVolumes") == "Enabled"
    assert isinstance(world.ask(AddSharedVolume("Cluster Disk 1")), Accepted)
    assert world.ask(SetProperty("EnableSharedVolumes", "Disabled")).code == "cannot-disable"


def test_enabling_shared_volumes_is_idempotent_and_irreversible() -> None:
    world, _ = clustered()

    assert isinstance(world.ask(AddSharedVolume("Cluster Disk 1")), Declined)
    for wish in ("Enabled", "enabled", 1):
        assert world.ask(SetProperty("EnableSharedVolumes", wish)) == Accepted(
            {"EnableSharedVolumes": "Enabled"}
        )
    assert world.events().count(9068) == 1
    refusal = world.ask(SetProperty("EnableSharedVolumes", "Disabled"))
    assert isinstance(refusal, Declined)
    assert "cannot be disabled once enabled (5947)" in refusal.message


def test_a_volume_is_on_every_node_under_the_same_name_and_epoch() -> None:
    world, san, disk = shared()
    row = disk_row(world, disk)

    assert san.luns[disk].content is DiskContent.OURS
    for name in "abc":
        at = san.volumes[world[name].incarnation, disk]
        assert (at.volume, at.root, at.epoch) == (V1, "ClusterStorage", row["epoch"])
        assert at.owner is not None
        assert (at.owner.node, at.mode) == (row["owner"], VolumeMode.DIRECT)
        assert at.networks[0] == "csv"


def test_only_a_clustered_disk_becomes_a_shared_volume() -> None:
    """A volume thus has a clustered disk's requirements, such as visibility to all nodes."""
    world = formed()
    (disk,) = with_san(world, 1).luns
    world.ask(SetProperty("EnableSharedVolumes", "Enabled"))

    refusal = world.ask(AddSharedVolume(disk))
    assert isinstance(refusal, Declined)
    assert refusal.code == "unknown-disk"
    world.ask(AddClusterDisk(disk))
    world.after(5)
    assert isinstance(world.ask(AddSharedVolume(disk)), Accepted)


def test_volumes_root_can_be_renamed_only_while_unused() -> None:
    world, san, disk = shared()

    assert isinstance(world.ask(SetProperty("SharedVolumesRoot", "Shares")), Accepted)
    world.after(3)
    assert {san.volumes[world[name].incarnation, disk].root for name in "abc"} == {"Shares"}
    world.ask(CreateVm(SQL, on_volume(), A, False))
    refusal = world.ask(SetProperty("SharedVolumesRoot", "Others"))
    assert isinstance(refusal, Declined)
    assert refusal.code == "volume-in-use"


def test_a_foreign_disk_is_formatted_by_force_only() -> None:
    world, san = clustered()
    world.ask(SetProperty("EnableSharedVolumes", "Enabled"))
    disk = next(iter(san.luns))
    san.luns[disk].content = DiskContent.FOREIGN
    for agent in world.agents.values():
        san.report(agent)
    world.drain()

    refusal = world.ask(AddSharedVolume(disk))
    assert isinstance(refusal, Declined)
    assert (refusal.code, san.luns[disk].content) == ("disk-not-blank", DiskContent.FOREIGN)
    assert refusal.is_lab_limit
    assert isinstance(world.ask(AddSharedVolume(disk, force=True)), Accepted)
    world.after(5)
    assert san.luns[disk].content is DiskContent.OURS


def test_moving_a_shared_volume_as_a_disk_names_the_right_command() -> None:
    world, _, _ = shared()

    refusal = world.ask(MoveClusterDisk("Cluster Disk 1", None))
    assert isinstance(refusal, Declined)
    assert refusal.code == "use-csv"
    assert "5948" in refusal.message


def test_volume_maintenance_is_refused_for_plain_disk() -> None:
    world, _, _ = shared()
    world.ask(RemoveSharedVolume("Volume1"))
    world.after(2)

    refusal = world.ask(MaintainDisk("Cluster Disk 1", True, is_volume=True))

    assert isinstance(refusal, Declined)
    assert refusal.code == "unknown-volume"
    assert isinstance(world.ask(MaintainDisk("Cluster Disk 1", True)), Accepted)


def test_redirection_and_maintenance_reach_all_nodes() -> None:
    world, san, disk = shared()
    world.ask(CreateVm(SQL, on_volume(), A, True))
    world.after(2)
    world.ask(RedirectVolume("Volume1", True))
    world.after(2)
    assert {san.volumes[world[n].incarnation, disk].mode for n in "abc"} == {VolumeMode.REDIRECTED}
    assert 5136 in world.events()
    world.ask(RedirectVolume("Volume1", False))
    world.ask(MaintainDisk("Volume1", True))
    world.after(4)
    assert not any(SQL in agent.vms for agent in world.agents.values())
    assert {san.volumes[world[n].incarnation, disk].mode for n in "abc"} == {VolumeMode.MAINTENANCE}
    world.ask(MaintainDisk("Volume1", False))
    world.after(4)
    assert {san.volumes[world[n].incarnation, disk].mode for n in "abc"} == {VolumeMode.DIRECT}
    assert not any(SQL in agent.vms for agent in world.agents.values()), "started by hand"


def test_a_volume_goes_back_to_available_storage_once_no_vm_has_files_there() -> None:
    world, san, disk = shared()
    world.ask(CreateVm(SQL, on_volume(), A, False))
    refusal = world.ask(RemoveSharedVolume("Volume1"))
    assert isinstance(refusal, Declined)
    assert "files of sql01 (5947)" in refusal.message
    assert refusal.is_lab_limit
    assert isinstance(world.ask(RenameSharedVolume("Volume1", "Data")), Declined)

    world, san, disk = shared()
    assert isinstance(world.ask(RenameSharedVolume("Volume1", "Data")), Accepted)
    world.after(3)
    assert san.volumes[world["b"].incarnation, disk].volume == "Data"
    assert isinstance(world.ask(RemoveSharedVolume("Data")), Accepted)
    world.after(5)
    assert disk_row(world, disk)["role"] == "Available Storage"
    assert not san.volumes
    owner = world[owner_of(world, disk)]
    assert not san.use(owner, disk).mounted
    assert isinstance(world.ask(RemoveClusterDisk(disk)), Accepted)
    world.after(3)
    assert not san.luns[disk].keys
    assert world.store.get(f"gone-disk/{disk}").value is not None


def test_a_vm_is_created_on_nodes_that_reach_its_volume_only() -> None:
    world, san, disk = shared()
    bad = dataclasses.replace(on_volume(), home=VolumeName("Volume9"))
    refusal = world.ask(CreateVm(SQL, bad, None, True))
    assert isinstance(refusal, Declined)
    assert refusal.code == "unknown-volume"
    outside = dataclasses.replace(on_volume(), disks=(VmDisk(V1, "../x.vhd", 512),))
    refusal = world.ask(CreateVm(SQL, outside, None, True))
    assert isinstance(refusal, Declined)
    assert refusal.code == "bad-path"
    del san.volumes[world["a"].incarnation, disk]
    san.report(world["a"])
    san.silent.add("a")
    world.drain()
    refusal = world.ask(CreateVm(SQL, on_volume(), A, True))
    assert isinstance(refusal, Declined)
    assert refusal.code == "volume-not-reached"
    assert isinstance(world.ask(CreateVm(SQL, on_volume(), None, True)), Accepted)
    world.after(2)
    assert SQL not in world["a"].vms


def test_volume_check_times_out_without_owner_reply() -> None:
    world, _, _ = shared()
    assert world.ask(CheckSharedVolume("Volume1")) is None
    assert isinstance(world.ask(CheckSharedVolume("Volume7")), Declined)
    world.after(30)
    assert any("did not respond" in getattr(a, "message", "") for a in world.answers.values())


def test_path_loss_and_recovery_are_each_logged_once() -> None:
    world, san, disk = shared()
    other = next(n for n in "abc" if n != owner_of(world, disk))
    san.pathless.add((other, disk))
    san.report(world[other])
    world.drain()
    world.after(3)
    assert world.events().count(5121) == 1
    san.pathless.discard((other, disk))
    san.report(world[other])
    world.drain()
    world.after(3)
    assert (world.events().count(5121), world.events().count(9073)) == (1, 1)
    assert VolumeAccess.DIRECT.value == "direct"
    assert world.sent(VolumeLocation)


def test_io_counts_as_paused_only_once_the_volume_has_been_mounted() -> None:
    world, san = clustered()
    world.ask(SetProperty("EnableSharedVolumes", "Enabled"))
    warnings = []

    for step, is_mounting in enumerate((True, False, True)):
        san.is_mounting = is_mounting
        if step == 0:
            world.ask(AddSharedVolume("Cluster Disk 1"))
        san.report(world["b"])
        world.after(3)
        warnings.append(world.events().count(5120))

    assert warnings[:2] == [0, 0]
    assert warnings[2] > 0
