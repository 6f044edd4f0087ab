"""Conditions that exempt a cluster from the recovery deadlines."""

import pytest

from lab.verify.checker.finding import NotCheckable
from lab.verify.checker.record import Event, Line, Program, Wires
from lab.verify.checker.recovery import (
    check_dead_nodes_removed,
    check_failover,
    check_live_nodes_stay,
)
from tests.lab.verify.checker.lines import NODES, knows, record, runs, view, violations

WHOLE = [Wires(at=0.0, hurt=0), *knows(0.0, 1), view(0.0, 1)]
GONE = Program(at=50.0, name="node3", does="gone")
LOST = [*WHOLE, *runs("node3", 1.0, 50.0), GONE, *runs("node1", 1.0, 99.0, vm="other")]


@pytest.mark.parametrize(
    "excuse",
    [
        Wires(at=55.0, hurt=1),
        Program(at=55.0, name="node2", does="frozen"),
        Program(at=55.0, name="c1", does="gone"),
        Program(at=52.0, name="node3", does="runs"),
    ],
)
def test_recovery_is_not_checked_while_another_fault_is_active(excuse: Line) -> None:
    assert violations(check_dead_nodes_removed(record(*LOST)))
    with pytest.raises(NotCheckable):
        violations(check_dead_nodes_removed(record(*LOST, excuse)))


def test_failover_is_not_required_if_no_node_can_host_the_group() -> None:
    nowhere = Event(at=60.0, id=1205, vm="vm1")

    assert violations(check_failover(record(*LOST)))
    assert not violations(check_failover(record(*LOST, nowhere)))


def test_partitioned_node_may_be_removed_from_membership() -> None:
    fewer = view(90.0, 2, NODES[:2])

    assert violations(check_live_nodes_stay(record(*WHOLE, fewer)))
    assert not violations(check_live_nodes_stay(record(*WHOLE, Wires(at=80.0, hurt=1), fewer)))


def test_needless_removal_is_found_although_the_node_rejoined_between_two_polls() -> None:
    removed = Event(at=90.0, id=1135, node="node3")

    assert violations(check_live_nodes_stay(record(*WHOLE, removed, view(90.4, 3))))
