"""What healing a host leaves, and must not call healed."""

import pytest

from lab.faults.effects import Killed, Paused, SanPathCut
from lab.faults.listing import ListedFault
from lab.faults.scope import HealScope
from lab.net.fabric.cuts import Cut
from lab.process.procfs import Process

LINK = Cut(host="node1", network="lan")
SCOPE = HealScope("node1", [LINK], is_whole=True)


@pytest.mark.parametrize(
    "effect",
    [
        Killed("node1"),
        Paused("node1"),
        SanPathCut("node1", "lan"),
        Cut(host="node2", network="lan"),
    ],
)
def test_other_fault_is_left_and_reported(effect):
    fault = ListedFault(id=1, name="some", effects=[effect])

    assert not SCOPE.selects(fault, effect)
    assert SCOPE.is_affected_by(fault)


@pytest.mark.parametrize("effect", [Killed("node2"), SanPathCut("node2", "lan")])
def test_fault_of_another_node_is_not_reported(effect):
    assert not SCOPE.is_affected_by(ListedFault(id=1, name="some", effects=[effect]))


@pytest.mark.parametrize("effects", [[], [LINK]])
def test_flap_is_reported_in_both_halves_of_its_period(effects):
    flap = ListedFault(id=1, name="flap", since=1.0, effects=effects, holder=Process(7, 9))

    assert SCOPE.is_affected_by(flap)
