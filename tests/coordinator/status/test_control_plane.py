"""The coordinators and etcd's members in a leader's status and events."""

import pytest

from coordinator.events import ControlPlaneObserved
from coordinator.store.control_plane import (
    ControlPlane,
    CoordinatorHealth,
    CoordinatorState,
    EtcdMemberHealth,
    EtcdMemberState,
)
from protocol.event_ids import EventId
from protocol.version import UNSTATED_RELEASE, VERSION
from tests.coordinator.driver import formed


def observe(world, other="Standby", etcd="Up Up Up"):
    coordinators = (
        CoordinatorHealth(world.core.state.config.leader, CoordinatorState.STANDBY),
        CoordinatorHealth("other", CoordinatorState(other)),
    )
    members = tuple(
        EtcdMemberHealth(f"e{number}", EtcdMemberState(state))
        for number, state in enumerate(etcd.split(), 1)
    )
    world.inbox.append(ControlPlaneObserved(ControlPlane(coordinators, members)))
    world.drain()
    return world.core.snapshot().status


def test_the_leader_lists_its_standbys():
    status = observe(formed())

    assert [row["state"] for row in status["coordinators"]] == ["Leader", "Standby"]
    assert status["followers"] == ["other"]


@pytest.mark.parametrize(
    ("other", "etcd", "remedies"),
    [
        ("Standby", "Up Up Up", []),
        ("Unknown", "Up Up Unknown", []),
        ("Standby", "Up Up Up Up Unreachable", []),
        ("Down", "Up Up Up", ["start other."]),
        ("Standby", "Up NoLeader Up", ["start or reconnect e2."]),
        ("Standby", "Up", ["run three members."]),
    ],
)
def test_a_warning_names_what_to_start(other, etcd, remedies):
    warnings = observe(formed(), other, etcd)["no_spare"]

    assert [warning.partition(": ")[2] for warning in warnings] == remedies


@pytest.mark.parametrize(("lost_s", "count"), [(2, 0), (20, 2)])
def test_a_lasting_loss_and_its_end_are_logged_once(lost_s, count):
    world = formed()
    observe(world, "Down", "Up Up Unreachable")
    world.after(lost_s)
    observe(world)
    world.after(5)

    assert world.events().count(EventId.CONTROL_PLANE_PART_LOST) == count
    assert world.events().count(EventId.CONTROL_PLANE_PART_RETURNED) == count


def test_coordinator_of_another_release_is_a_warning():
    old = CoordinatorHealth("c2", CoordinatorState.STANDBY, release=None)

    (warning,) = ControlPlane((old,)).warnings("c1")

    assert "c2" in warning
    assert UNSTATED_RELEASE in warning
    assert VERSION in warning
