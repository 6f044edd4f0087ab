from lab.containers.readiness import NODES_TIMEOUT_S, waiting_for
from lab.deploy.recovery import Pending


def test_vm_is_awaited_without_a_limit_and_with_its_reason():
    pending = Pending(vms=({"name": "db01", "reason": "Volume1 is offline."},))

    assert waiting_for(pending, waited_s=1e6) == "db01 to run (Volume1 is offline)"


def test_absent_node_is_awaited_only_briefly():
    pending = Pending(nodes=("node4",))

    assert "node4" in waiting_for(pending, waited_s=0)
    assert waiting_for(pending, waited_s=NODES_TIMEOUT_S) == ""


def test_lab_without_a_leader_is_never_ready():
    assert "leader" in waiting_for(Pending(has_leader=False), waited_s=1e6)
