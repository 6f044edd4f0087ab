"""Routing of agent connections when one coordinator leads several clusters."""

import pytest

from coordinator.multicluster.routing import (
    SLOTS_MAX,
    SlotMatch,
    nodes_to_reconnect,
    route_connection,
    slot_for_new_cluster,
)
from coordinator.requests import Declined
from protocol.messages import Hello
from protocol.names import ClusterId
from tests.coordinator.builders import A, B, C
from tests.support.coordinator.leadership_hello_checks import stranger

NOTHING = SlotMatch(node=False, cluster=False)
NAMED = SlotMatch(node=True, cluster=False)
ITS_OWN = SlotMatch(node=True, cluster=True)
REMOVED = SlotMatch(node=False, cluster=True)
FREE, MEMBER = stranger(), stranger(cluster=ClusterId("c2"))


@pytest.mark.parametrize(
    ("said", "known", "wanted_by", "place"),
    [
        (FREE, [], 0, 0),
        (FREE, [NOTHING, NOTHING], 0, 0),
        (FREE, [NOTHING, NOTHING], 1, 1),
        (FREE, [NOTHING, NAMED], 0, 1),  # it was taken in, and was not told yet
        (FREE, [NAMED, NOTHING], 1, 0),
        (MEMBER, [NOTHING, ITS_OWN], 0, 1),
        (MEMBER, [NAMED, ITS_OWN], 0, 1),  # another cluster has a node that is called the same
        (MEMBER, [NOTHING, REMOVED], 0, 1),
        (MEMBER, [NOTHING, NOTHING], 1, 0),
    ],
)
def test_connection_is_routed_to_best_matching_slot(
    said: Hello, known: list[SlotMatch], wanted_by: int, place: int
) -> None:
    assert route_connection(said, known, wanted_by) == place


def test_only_free_nodes_in_other_slots_are_asked_to_reconnect() -> None:
    assert nodes_to_reconnect((A, B, C), {A: 0, B: 1}, to=1) == {A}
    assert nodes_to_reconnect((), {A: 0}, to=1) == set()


def test_new_cluster_uses_first_vacant_slot() -> None:
    assert slot_for_new_cluster([False, True, True], grows=True) == 1
    assert slot_for_new_cluster([True], grows=False) == 0
    assert slot_for_new_cluster([False, False], grows=True) == 2


def test_new_cluster_is_refused_when_no_slot_is_available() -> None:
    shared, full = (
        slot_for_new_cluster([False], False),
        slot_for_new_cluster([False] * SLOTS_MAX, True),
    )
    assert isinstance(shared, Declined)
    assert shared.code == "cluster-exists"
    assert shared.is_lab_limit
    assert isinstance(full, Declined)
    assert full.code == "too-many-clusters"
    assert full.is_lab_limit
