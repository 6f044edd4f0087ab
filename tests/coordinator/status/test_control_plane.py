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
from coordinator.vms.vm_checks import check_spec
from protocol.event_ids import EventId
from protocol.names import Fill, VmSpec
from protocol.workload import parse_workload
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


@pytest.mark.parametrize(
    ("revision", "workload", "is_refused"),
    [(4, "service+hotspot", True), (4, "hotspot", False), (5, "service+hotspot", False)],
)
def test_vm_is_refused_if_a_standby_would_drop_its_settings(revision, workload, is_refused):
    state = formed().core.state
    standby = CoordinatorHealth("other", CoordinatorState.STANDBY, revision=revision)
    state.control_plane = ControlPlane((standby,))

    refusal = check_spec(state, VmSpec(16 << 20, parse_workload(workload), Fill.ZERO, seed=1))

    assert (refusal is not None) is is_refused, refusal
