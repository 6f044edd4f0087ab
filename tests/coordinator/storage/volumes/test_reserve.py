"""In a strict cluster, a running VM reserves the room to be saved."""

from dataclasses import replace

import pytest

from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.storage.vm import vhds
from coordinator.storage.volumes import reserve
from coordinator.store.disk_rows import DiskRow, DiskState, Registrant, disk_key
from coordinator.store.rows import CLUSTER, vm_key
from protocol.disks import DiskRole, VolumeAccess
from protocol.names import Fill, SavedState
from protocol.vm_settings.table import StoredSettings
from protocol.windows.personalities import Personality
from tests.coordinator.builders import MIB
from tests.coordinator.plan_harness import PlanHarness, incarnation_of
from tests.support.coordinator.vm_requirements import DISK, V1, reports

VOLUME = DiskRow(
    DISK,
    1,
    100 * MIB,
    DiskRole.CSV,
    DiskState.ONLINE,
    volume=V1,
    epoch=3,
    owner="a",
    owner_incarnation=incarnation_of("a"),
    registrants=tuple(Registrant(incarnation_of(node), 1) for node in "ab"),
)


def cluster(personality="2008r2", strict=True):
    harness = PlanHarness("ab")
    row = replace(harness.state.cache.cluster, strict=strict, personality=Personality(personality))
    harness.put(CLUSTER, row.data())
    harness.put(disk_key(DISK), VOLUME.data())
    for node in "ab":
        reports(harness, node, VolumeAccess.DIRECT, size_bytes=100 * MIB, free_bytes=100 * MIB)
    return harness


def add(harness, name, *, on, stop_action="Default", saved=None):
    row = harness.vm(name, on=on, live=on, memory_bytes=64 * MIB)
    spec = replace(row.spec, home=V1, saved=saved, fill=Fill.ZERO)
    row = replace(row, spec=spec, settings=StoredSettings(stop_action=stop_action))
    harness.put(vm_key(name), row.data())
    return row


@pytest.mark.parametrize(
    ("personality", "strict", "stop_action", "free_mib"),
    [
        ("2008r2", False, "Save", 100),
        ("2008r2", True, "ShutDown", 36),
        ("2012", True, "ShutDown", 100),
        ("2012", True, "Default", 36),
        ("2022", True, "Save", 36),
    ],
)
def test_free_space_falls_by_the_memory_of_a_running_vm(personality, strict, stop_action, free_mib):
    harness = cluster(personality, strict)
    add(harness, "running", on=True, stop_action=stop_action)
    add(harness, "off", on=False)

    assert reserve.known_free_bytes(harness.state, VOLUME) == free_mib * MIB


@pytest.mark.parametrize("first", [{"on": True}, {"on": False, "saved": SavedState(1)}])
def test_reserved_room_is_refused_to_a_start_and_a_disk(first):
    harness = cluster()
    second = add(harness, "second", on=False)
    assert Candidates(harness.state, second, Arrival.START).accepts("a")

    add(harness, "first", **first)

    assert Candidates(harness.state, second, Arrival.START).check("a").code == "no-space"
    assert vhds.check_space(harness.state, VOLUME, [50 * MIB], "a disk").code == "no-space"


@pytest.mark.parametrize("arrival", [Arrival.START, Arrival.QUICK, Arrival.LIVE])
def test_vms_that_an_earlier_release_started_without_room_still_move_and_fail_over(arrival):
    harness = cluster()
    add(harness, "first", on=True)
    second = add(harness, "second", on=True)

    assert Candidates(harness.state, second, arrival).check("b") is None
    assert reserve.known_free_bytes(harness.state, VOLUME) == 0


def test_new_vm_needs_the_room_only_if_it_starts():
    harness = cluster()
    new = replace(add(harness, "first", on=True), name="new", live=False)

    assert Candidates(harness.state, new, Arrival.NEW).check("b").code == "no-space"
    assert Candidates(harness.state, replace(new, on=False), Arrival.NEW).check("b") is None


def test_vm_reserves_no_more_than_its_memory_in_use():
    harness = cluster()
    vm = add(harness, "model", on=True)
    vm = replace(vm, spec=replace(vm.spec, memory_in_use=16 * MIB))

    assert reserve.needed_bytes(harness.state, vm) == 16 * MIB
