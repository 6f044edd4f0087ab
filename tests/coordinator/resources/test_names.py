"""Renaming resources, disks, shared volumes and networks."""

import pytest

from coordinator.properties import SetProperty
from coordinator.resources.control import FailResource, SetResource, SwitchResource
from coordinator.resources.names import RenameNetwork, RenameResource
from coordinator.status.lookup import stored_name
from coordinator.storage.disks.plans import AddClusterDisk, RemoveClusterDisk
from coordinator.storage.volumes.plans import AddSharedVolume, RenameSharedVolume
from coordinator.vms.create_request import CreateVm
from coordinator.vms.reconfigure import RenameVm
from tests.coordinator.builders import spec
from tests.coordinator.driver import another, formed, with_vm
from tests.coordinator.leadership import lost_stores
from tests.coordinator.operating import accepted, add_vm, group, placement, refusal, resource
from tests.coordinator.storage.clusters import clustered, owners_on, shared

MACHINE, CONFIGURATION = "Virtual Machine sql01", "Virtual Machine Configuration sql01"
DISK, ADDRESS = "Cluster Disk 1", "Cluster IP Address"


def rename(world, old, new):
    accepted(world, RenameResource(old, new), 0.5)


def disk_names(world):
    return [row["name"] for row in world.core.snapshot().disks if row["clustered"]]


def network_names(world):
    return {row["name"]: row["display_name"] for row in world.core.snapshot().networks}


@pytest.mark.parametrize("old", [MACHINE, CONFIGURATION, DISK, ADDRESS, "Cluster Name"])
def test_renamed_resource_keeps_all_else_and_is_found_by_its_new_name_only(old):
    world, san, disk = shared()
    add_vm(world, "sql01", shared=True)
    before = resource(world, old), world.vm("sql01")["epoch"], owners_on(san, disk)

    rename(world, old.upper(), "Größe 1")

    row = resource(world, "gröSSe 1")
    assert row["name"] == "Größe 1"
    assert ({**row, "name": old}, world.vm("sql01")["epoch"], owners_on(san, disk)) == before
    assert resource(world, old) is None
    assert refusal(world, SwitchResource(old, online=False)).code == "unknown-resource"
    accepted(world, SwitchResource("größe 1", online=False), 5)
    assert resource(world, "Größe 1")["state"] == "Offline"
    rename(world, "Größe 1", old)
    assert resource(world, old)["guid"] == row["guid"]


def test_dependencies_settings_and_events_use_the_new_names():
    world, _ = clustered()
    accepted(world, CreateVm("sql01", spec(), "a", True, disk=DISK), 5)
    for old, new in ((DISK, "data"), (CONFIGURATION, "config"), (MACHINE, "vm"), (ADDRESS, "ip")):
        rename(world, old, new)

    dependencies = [(row["name"], row["depends_on"]) for row in group(world, "sql01")["resources"]]
    assert dependencies == [("data", []), ("config", ["data"]), ("vm", ["config"])]
    assert resource(world, "Cluster Name")["depends_on"] == ["ip"]
    accepted(world, SetResource("vm", (("RestartAction", 0),)))
    accepted(world, FailResource("vm"))
    assert placement(world, "sql01") == ["Failed@a"]
    log = world.store.range("event/", limit=1000)
    assert any("Resource vm in group sql01 failed" in str(row.value) for row in log)


@pytest.mark.parametrize(
    ("old", "new", "code"),
    [
        (MACHINE, "DATA", "name-exists"),
        (MACHINE, "config", "name-exists"),
        (DISK, "Config", "name-exists"),
        (DISK, "IP", "name-exists"),
        (ADDRESS, "volume1", "name-exists"),
        ("data", "Volume1", "name-exists"),
        ("data", DISK, "name-exists"),
        (MACHINE, "Virtual Machine later", "bad-name"),
        (MACHINE, "Cluster Disk 9", "bad-name"),
        (DISK, "File Share Witness", "bad-name"),
        *((DISK, new, "bad-name") for new in ("a/b", "a\\b", "{a}", "..", " a", "a\n", "")),
        ("nothing", "a", "unknown-resource"),
    ],
)
def test_name_that_is_taken_reserved_or_invalid_is_refused(old, new, code):
    world, _, _ = shared()
    add_vm(world, "sql01", shared=True)
    for old_name, other in (("Cluster Disk 2", "data"), (CONFIGURATION, "config")):
        rename(world, old_name, other)
    rename(world, "Cluster Name", "ip")

    assert refusal(world, RenameResource(old, new)).code == code


def test_new_disk_takes_the_lowest_name_that_is_free():
    world, _ = clustered()
    second = resource(world, "Cluster Disk 2")["disk_id"]
    for first, expected in (("data", DISK), ("Cluster Disk 2", DISK), (DISK, "Cluster Disk 2")):
        accepted(world, RemoveClusterDisk(second))
        rename(world, disk_names(world)[0], first)
        accepted(world, AddClusterDisk(second))
        assert disk_names(world) == [first, expected]


def test_folder_of_a_volume_never_has_the_name_of_another_disk():
    world, _ = clustered()
    accepted(world, SetProperty("EnableSharedVolumes", "Enabled"))
    rename(world, "Cluster Disk 2", "Volume1")

    assert accepted(world, AddSharedVolume(DISK))["volume"] == "Volume2"
    assert refusal(world, RenameSharedVolume("Volume2", "volume1")).code == "volume-exists"
    assert accepted(world, AddSharedVolume("Volume1"))["volume"] == "Volume1"


def test_renamed_resource_keeps_its_name_when_its_vm_is_renamed():
    world = with_vm(formed(), start=False)
    rename(world, MACHINE, "database")
    accepted(world, RenameVm("sql01", "sql02"))

    names = [row["name"] for row in group(world, "sql02")["resources"]]
    assert names == ["Virtual Machine Configuration sql02", "database"]
    assert resource(world, "database")["group"] == "sql02"


def test_network_is_found_by_both_names_and_no_other_may_take_either():
    world = formed()
    accepted(world, RenameNetwork("migration", "Live Migration"))

    assert network_names(world)["migration"] == "Live Migration"
    for name in ("live migration", "MIGRATION"):
        assert stored_name(world.core.snapshot(), "network", name) == "migration"
        assert refusal(world, RenameNetwork("csv", name)).code == "name-exists"
    assert refusal(world, RenameNetwork("nothing", "a")).code == "unknown-network"
    accepted(world, RenameNetwork("migration", "migration"))
    assert "label" not in world.row("network/migration")


def test_names_survive_a_new_leader_and_a_restore_from_the_witness():
    world = lost_stores.disk()
    for old, new in ((MACHINE, "vm"), (ADDRESS, "ip")):
        rename(world, old, new)
    accepted(world, RenameNetwork("csv", "Cluster"), 10)

    successor = another(world)
    successor.begin()
    successor.connect()
    restored = lost_stores.lost(world, "a", "b")
    for cluster in (successor, restored):
        cluster.after(20)
        assert [resource(cluster, name)["group"] for name in ("vm", "ip")] == [
            "sql01",
            "Cluster Group",
        ]
        assert network_names(cluster)["csv"] == "Cluster"


def test_reserved_name_is_a_lab_limit():
    world, _, _ = shared()

    assert refusal(world, RenameResource(DISK, "File Share Witness")).is_lab_limit
