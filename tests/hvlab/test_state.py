"""Tests of hvlab/state.py."""

from hvlab.state import cluster_state

STATUS = {
    "leader": None,
    "quorum": {"has_quorum": False},
    "nodes": [{"name": "node1", "state": "Down", "vms": ["sql01"], "votes": 1}],
}
VM = {
    **{"name": "sql01", "state": "Pending", "node": "node1", "epoch": 2, "steps": 7},
    **{"address": "", "reason": "nobody has room", "fill": "random"},
}


def test_cluster_state_formats_as_one_line_with_reasons() -> None:
    assert str(cluster_state(STATUS, [VM])) == (
        "no leader, no quorum; nodes: node1 Down; VMs: sql01 Pending on node1 (nobody has room)"
    )


def test_unknown_response_fields_are_ignored() -> None:
    seen = cluster_state(STATUS, [VM])

    assert seen.nodes["node1"].vms == ("sql01",)
    assert seen.vms["sql01"].steps == 7


def test_state_of_a_failed_expect_says_which_vms_wait_for_an_isolated_node() -> None:
    status = {**STATUS, "isolation_waits": [{"message": "VM sql01 waits: 9 s left."}]}

    assert str(cluster_state(status, [VM])).endswith("\nVM sql01 waits: 9 s left.")
    assert cluster_state(status, [VM]) == cluster_state(STATUS, [VM])


def test_state_names_the_node_whose_io_is_redirected() -> None:
    nodes = [{"node": "node1", "access": "direct"}, {"node": "node2", "access": "redirected"}]
    volume = {"name": "Volume1", "state": "direct", "owner": "node1", "path": "", "nodes": nodes}

    state = cluster_state(STATUS, [], volumes=[volume])

    assert str(state).endswith("VMs: none; Volume1 redirected on node2")
    assert state.volumes["Volume1"].disk_io is None


def test_unknown_steps_are_not_zero() -> None:
    assert cluster_state(STATUS, [{**VM, "steps": None}]).vms["sql01"].steps is None
