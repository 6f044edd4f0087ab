"""Builds the records of runs on a cluster of three nodes, with vm1 on node2."""

from protocol.client.calls import Call
from windows.rehearsal.run import Run
from windows.rehearsal.snapshot import NodeState, Snapshot, VmState

SCRIPT = "/scripts/patch.ps1"
UP, DOWN = NodeState(boot="first"), NodeState(is_up=False)
PAUSED, RESTARTED = NodeState(is_paused=True, boot="first"), NodeState(boot="second")


def cluster(items=(), settings=None, **states):
    """A VM that runs may be given as its node's name."""
    states = {"node1": UP, "node2": UP, "node3": UP, "vm1": "node2", **states}
    nodes = {name: state for name, state in states.items() if isinstance(state, NodeState)}
    vms = {
        name: VmState(node=state) if isinstance(state, str) else state
        for name, state in states.items()
        if name not in nodes
    }
    return Snapshot(nodes=nodes, vms=vms, items=items, settings=settings or {})


def call(line, cmdlet, *writes, **fields):
    """The call is made at second `line`."""
    defaults = {"node": "node1", "script": SCRIPT, "at": line, "result": "ok"}
    return Call(cmdlet=cmdlet, line=line, writes=writes, **defaults | fields)


def event(at, number, node=None, vm=None, **fields):
    defaults = {"attempt": 1, "level": "info", "text": ""}
    return {"at": at, "id": number, "node": node, "vm": vm, **defaults, **fields}


def run(after=None, before=None, **fields):
    return Run(
        before=before or cluster(), after=after or cluster(), script=SCRIPT, seconds=10, **fields
    )


DRAIN = call(1, "Suspend-ClusterNode", "POST /nodes/NODE2/pause")
RESTART = call(2, "Restart-Computer", "POWER /nodes/node2/restart")
MIGRATION = (event(1.1, 20413, "node2", "vm1"), event(1.2, 20418, "node3", "vm1"))
DRAINED = run(cluster(node2=PAUSED, vm1="node3"), calls=[DRAIN], events=MIGRATION)
PATCHED = run(cluster(node2=RESTARTED, vm1="node3"), calls=[DRAIN, RESTART], events=MIGRATION)
