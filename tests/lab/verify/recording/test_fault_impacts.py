"""A link fault can cost a guest its memory only if it names hosts."""

import pytest

from lab.faults.impact import Scope
from lab.faults.listing import ListedFault
from lab.verify.recording.fault_impacts import Layout, fault_impact


@pytest.mark.parametrize(("victim", "restarts"), [("db", Scope.NONE), ("node1", Scope.NAMED)])
def test_whom_an_isolation_may_restart(victim, restarts):
    fault = ListedFault(id=1, name="isolate", target=victim)

    assert fault_impact(fault, [victim], Layout(nodes=["node1"])).restarts is restarts
