"""Cluster states for the console's pure tests, with statuses in the API's form."""

from console.model.state import ClusterState

QUORUM = {
    "mode": "NodeMajority",
    "votes": 3,
    "present": 3,
    "needed": 2,
    "has_quorum": True,
    "forced": False,
    "may_fail": 1,
    "witness": None,
}


def status(nodes=("Up", "Up", "Up"), vms=("Online",), **fields):
    """Return a status with node1, node2, ... and vm1, vm2, ... in these states, all on node1."""
    groups = [
        {"name": f"vm{number}", "state": state, "owner": "node1", "epoch": 1}
        for number, state in enumerate(vms, start=1)
    ]
    names = [group["name"] for group in groups]
    empty = (
        "networks",
        "volumes",
        "waits",
        "followers",
        "out_of_space",
        "available",
        "without_storage",
    )
    return {
        "cluster": "C1",
        "cluster_id": "1",
        "leader": "c1",
        "leader_api": None,
        "waiting": "",
        "term": 1,
        "quorum": QUORUM,
        "nodes": [
            {"name": f"node{n}", "state": state, "votes": 1, "vms": names if n == 1 else []}
            for n, state in enumerate(nodes, start=1)
        ],
        "groups": groups,
        **{
            key: []
            for key in (*empty, "migrations", "saved", "unclustered", "not_highly_available")
        },
        **fields,
    }


def cluster_state(**arguments) -> ClusterState:
    state = ClusterState()
    state.set_status(status(**arguments))
    return state


def migration(number=1, vm="vm1", state="Transferring"):
    return {"attempt": number, "vm": vm, "source": "node1", "target": "node2", "state": state}


def attempt(number=1, outcome=None, sent=50):
    live = {
        "step": "S5",
        "round": None,
        "pages_sent": sent,
        "pages_total": 100,
        "fraction": 0.009 * sent,
        "seconds": 1.0,
    }
    return {
        **migration(number),
        "outcome": outcome,
        "decision": {None: "open", "completed": "committed"}.get(outcome, "aborted"),
        "reason": "",
        "rounds": [],
        "total_s": outcome and 2.0,
        "blackout_s": outcome and 0.004,
        "ended_at": outcome and 10.0,
        "live": None if outcome else live,
    }
