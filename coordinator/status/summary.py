"""The parts of the status summary: counts of VMs, and the VMs that need attention."""

from itertools import chain, islice
from typing import Any

from coordinator.status.vm_table import BLOCKED, VmTable, on_node
from protocol.names import ResourceState

Data = dict[str, Any]

PROBLEMS_MAX = 20
PROBLEM_INDEXES = (
    *(ResourceState.FAILED, ResourceState.UNKNOWN, BLOCKED),
    *(ResourceState.ONLINE_PENDING, ResourceState.OFFLINE_PENDING),
)
"""Disjoint, and the worst first."""


def vm_counts(table: VmTable, node: str | None = None) -> dict[str, int]:
    """Count the VMs of a node or of the cluster by state. States without VMs are left out."""
    counts = {
        state.value: len(table.names(state if node is None else on_node(node, state)))
        for state in ResourceState
    }
    return {state: count for state, count in counts.items() if count}


def problems(table: VmTable) -> Data:
    """Return the first VMs that are not in the state that was asked for, and their number."""
    entries = islice(chain(*(table.after(index, "") for index in PROBLEM_INDEXES)), PROBLEMS_MAX)
    return {
        "problems": [
            {
                "name": entry.row.name,
                "state": entry.state.value,
                "node": entry.row.owner,
                "reason": entry.reason,
            }
            for entry in entries
        ],
        "problem_count": sum(len(table.names(index)) for index in PROBLEM_INDEXES),
    }
