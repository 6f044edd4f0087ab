"""Starting and stopping single resources."""

from coordinator.migration.migrate_request import MigrateVm
from coordinator.resources.control import RefreshGroup, SwitchResource
from coordinator.storage.disks.plans import RemoveClusterDisk
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import StartGroup
from coordinator.vms.lifecycle import StartVm
from coordinator.vms.saving import StopGroup
from protocol.names import Verify
from tests.coordinator.builders import spec
from tests.coordinator.driver import formed, with_vm
from tests.coordinator.operating import accepted, add_vm, placement, refusal, resource
from tests.coordinator.storage.clusters import clustered, owners_on, shared

MACHINE, CONFIGURATION = "Virtual Machine sql01", "Virtual Machine Configuration sql01"
DISK = "Cluster Disk 1"


def states(world, *names):
    return [resource(world, name)["state"] for name in names]


def test_a_vm_depends_on_its_configuration():
    world = with_vm(formed())
    steps = [
        (MACHINE, False, ["Online", "Offline"]),
        (MACHINE, False, ["Online", "Offline"]),
        (CONFIGURATION, False, ["Offline", "Offline"]),
        (CONFIGURATION, True, ["Online", "Offline"]),
        (MACHINE, True, ["Online", "Online"]),
        (MACHINE, True, ["Online", "Online"]),
        (CONFIGURATION, False, ["Offline", "Offline"]),
    ]
    for name, online, expected in steps:
        accepted(world, SwitchResource(name, online))
        assert states(world, CONFIGURATION, MACHINE) == expected, (name, online)
        assert bool(world["a"].vms) == (expected[1] == "Online")


def test_stopping_a_group_takes_a_configuration_offline_that_was_left_online():
    world = with_vm(formed())
    accepted(world, SwitchResource(MACHINE, online=False))
    accepted(world, StopGroup("sql01"))

    assert states(world, CONFIGURATION) == ["Offline"]
    assert refusal(world, StopGroup("sql01")).code == "vm-off"


def test_a_volume_is_released_only_after_its_vms_are_saved():
    world, san, disk = shared()
    add_vm(world, "sql01", "b", shared=True)
    link = world.links.pop("b")  # its node hears nothing for a moment

    accepted(world, SwitchResource(DISK, online=False), 1)
    assert (states(world, DISK), len(owners_on(san, disk))) == (["OfflinePending"], 1)

    world.links["b"] = link
    world.after(3)
    assert (states(world, DISK, MACHINE), owners_on(san, disk)) == (["Offline", "Offline"], [])
    assert world.vm("sql01")["saved"]
    assert "offline" in refusal(world, StartVm("sql01")).message


def test_a_started_volume_returns_to_its_owner_and_leaves_its_vms_off():
    world, san, disk = shared()
    add_vm(world, "sql01", shared=True)
    before = owners_on(san, disk)
    accepted(world, SwitchResource(DISK, online=False), 30)
    accepted(world, SwitchResource(DISK, online=True))

    assert (states(world, DISK, MACHINE), owners_on(san, disk)) == (["Online", "Offline"], before)
    accepted(world, StartVm("sql01"))
    assert placement(world, "sql01") == ["Online@a"]


def test_a_volume_stays_online_while_one_of_its_vms_migrates():
    world, _, _ = shared()
    add_vm(world, "sql01", shared=True)
    world["a"].requests_commit = False
    accepted(world, MigrateVm("sql01", "b", "2008r2", Verify.OFF), 0)

    assert refusal(world, SwitchResource(DISK, online=False)).code == "vm-busy"


def test_starting_a_vm_brings_its_own_disk_online():
    world, _ = clustered()
    accepted(world, CreateVm("sql01", spec(), "a", True, disk=DISK), 5)
    accepted(world, SwitchResource(DISK, online=False))
    assert states(world, DISK, MACHINE) == ["Offline", "Offline"]

    accepted(world, SwitchResource(MACHINE, online=True), 5)
    assert states(world, DISK, MACHINE) == ["Online", "Online"]
    accepted(world, StopGroup("sql01"))
    assert states(world, DISK) == ["Online"]


def test_available_storage_goes_offline_as_a_whole_and_a_disk_can_then_be_removed():
    world, _ = clustered()
    accepted(world, StopGroup("Available Storage"))
    assert states(world, DISK, "Cluster Disk 2") == ["Offline", "Offline"]

    accepted(world, RemoveClusterDisk("Cluster Disk 2"))
    accepted(world, StartGroup("Available Storage"))
    assert (states(world, DISK), resource(world, "Cluster Disk 2")) == (["Online"], None)


def test_unknown_resource_error_suggests_nearest_name():
    world, _ = clustered()

    declined = refusal(world, SwitchResource("Cluster Dsk 2", online=True))
    assert declined.code == "unknown-resource"
    assert "Cluster Disk 2" in declined.message


def test_a_refresh_names_the_possible_owner_that_cannot_reach_the_files():
    world, san, disk = shared()
    add_vm(world, "sql01", shared=True)
    assert accepted(world, RefreshGroup("sql01"))["warnings"] == []

    del san.volumes[world["c"].incarnation, disk]
    san.report(world["c"])
    san.silent.add("c")
    (warning,) = accepted(world, RefreshGroup("sql01"))["warnings"]
    assert "Node c cannot reach Volume1" in warning
