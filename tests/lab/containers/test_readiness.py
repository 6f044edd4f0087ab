import pytest

from cli.settled import Missing, Part
from lab.containers.readiness import NODES_TIMEOUT_S, waiting_for


def test_vm_is_awaited_without_a_limit_and_with_its_reason():
    missing = [Missing(Part.VM, "db01 to run (Volume1 is offline)", is_blocked=True)]

    assert waiting_for(missing, waited_s=1e6) == "db01 to run (Volume1 is offline)"


@pytest.mark.parametrize("part", [Part.MEMBER, Part.WITNESS, Part.VOLUME])
def test_what_the_user_may_have_broken_is_awaited_only_briefly(part):
    missing = [Missing(part, "node4 to join")]

    assert "node4" in waiting_for(missing, waited_s=0)
    assert waiting_for(missing, waited_s=NODES_TIMEOUT_S) == ""


def test_lab_without_a_leader_is_never_ready():
    assert "leader" in waiting_for([Missing(Part.QUORUM, "a leader")], waited_s=1e6)
