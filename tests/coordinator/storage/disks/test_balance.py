"""Disk ownership is balanced automatically in 2012 R2, and not in 2008 R2."""

from dataclasses import replace

import pytest

from coordinator.events import RequestId
from coordinator.storage.disks import balance
from coordinator.storage.disks.plans import MoveClusterDisk, MoveClusterDiskPlan
from coordinator.storage.vm import group_disks
from coordinator.store.disk_rows import DiskRow, DiskState, Registrant, disk_key
from coordinator.store.rows import CLUSTER
from protocol.disks import DiskContent, DiskId, DiskRole, DiskStatus, registration_key
from protocol.messages import DiskReport
from protocol.names import NodeName, Term
from protocol.windows.personalities import Personality
from tests.coordinator.plan_harness import LAB, PlanHarness, incarnation_of


def owned_by(nodes: str, personality: Personality = Personality.R2012) -> PlanHarness:
    """A disk for each letter, owned by that node; all nodes reach all of them."""
    harness = PlanHarness()
    cluster = harness.state.cache.cluster
    assert cluster is not None
    harness.put(CLUSTER, replace(cluster, personality=personality).data())
    for name in "abc":
        harness.state.regroup.confirmed.add(incarnation_of(name))
    disks = [DiskId(f"600{number}") for number in range(len(nodes))]
    incarnations = tuple(Registrant(incarnation_of(name), 1) for name in "abc")
    for number, (disk, node) in enumerate(zip(disks, nodes, strict=True), start=1):
        row = DiskRow(disk, number, 1 << 30, state=DiskState.ONLINE, registrants=incarnations)
        row = replace(row, owner=NodeName(node), owner_incarnation=incarnation_of(node))
        harness.put(disk_key(disk), row.data())
    for name in "abc":
        key = registration_key(LAB, incarnation_of(name), 1)
        seen = tuple(
            DiskStatus(
                d, 1 << 30, 512, "", 2, 2, DiskContent.OURS, key=key, registrations=1, granted=1
            )
            for d in disks
        )
        harness.agent(name).storage = DiskReport(LAB, Term(3), incarnation_of(name), seen, ())
    return harness


def test_disk_moves_from_node_with_most_disks_to_node_with_fewest() -> None:
    harness = owned_by("aaab")

    assert balance.next_move(harness.state) == MoveClusterDiskPlan(
        None, MoveClusterDisk(DiskId("6000"), NodeName("c"))
    )


@pytest.mark.parametrize("nodes", ["", "a", "ab", "abc", "aabc", "aabbcc", "aabbc"])
def test_no_rebalancing_if_disk_counts_differ_by_at_most_one(nodes: str) -> None:
    assert balance.next_move(owned_by(nodes).state) is None


def test_2008r2_does_not_rebalance_disks() -> None:
    assert balance.next_move(owned_by("aaaa", Personality.R2008).state) is None


def test_an_operators_move_suspends_balancing_until_the_members_change() -> None:
    harness = owned_by("aaab")
    harness.write(MoveClusterDiskPlan(RequestId(1), MoveClusterDisk("6003", NodeName("a"))))
    row = harness.state.cache.disks[DiskId("6003")]
    row = replace(
        row, state=DiskState.ONLINE, owner=row.move_to, owner_incarnation=incarnation_of("a")
    )
    harness.put(disk_key(row.id), row.data())
    assert balance.next_move(harness.state) is None

    harness.node("b", paused=True)
    assert balance.next_move(harness.state) == MoveClusterDiskPlan(
        None, MoveClusterDisk(DiskId("6000"), NodeName("c"))
    )


def test_no_rebalancing_while_a_disk_is_being_released() -> None:
    harness = owned_by("aaab")
    row = harness.state.cache.disks[DiskId("6003")]
    harness.put(disk_key(row.id), replace(row, state=DiskState.RELEASING).data())

    assert balance.next_move(harness.state) is None


@pytest.mark.parametrize("role", [DiskRole.WITNESS, DiskRole.CSV])
def test_offline_disk_neither_stops_the_balancer_nor_counts(role) -> None:
    harness = owned_by("aabc")
    row = harness.state.cache.disks[DiskId("6003")]
    harness.put(disk_key(row.id), replace(row, state=DiskState.OFFLINE, role=role).data())

    assert balance.next_move(harness.state) == MoveClusterDiskPlan(
        None, MoveClusterDisk(DiskId("6000"), NodeName("c"))
    )


@pytest.mark.parametrize("lag", [{"storage": None}, {"acked": 0}])
def test_disk_stays_with_an_owner_that_answers_later_than_the_other_nodes(lag):
    harness = owned_by("a")
    for name, value in lag.items():
        setattr(harness.agent("a"), name, value)

    (row,) = harness.state.cache.disks.values()
    assert group_disks.move_target(harness.state, row) is None


def test_disk_leaves_an_owner_that_reports_no_path_to_it():
    harness = owned_by("a")
    harness.agent("a").storage = replace(harness.agent("a").storage, disks=())

    (row,) = harness.state.cache.disks.values()
    assert group_disks.move_target(harness.state, row) == "b"


@pytest.mark.parametrize(
    ("paths_up", "target", "is_awaited"), [(2, "b", True), (2, None, True), (0, "b", False)]
)
def test_move_waits_only_for_a_node_that_has_a_path_and_awaits_its_grant(
    paths_up, target, is_awaited
):
    harness = owned_by("a")
    for name in "bc":
        report = harness.agent(name).storage
        status = replace(report.disks[0], granted=0, paths_up=paths_up)
        harness.agent(name).storage = replace(report, disks=(status,))

    plan = MoveClusterDiskPlan(RequestId(1), MoveClusterDisk("6000", target))

    assert bool(plan.prepare(harness.state).waits_for) is is_awaited
