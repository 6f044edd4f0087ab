"""What a leader answers while no member has a lease, although enough voters reach it.

Either the members do not reach each other, or some of those voters have a stopped cluster service.
"""

from coordinator.membership.shutdown import StartCluster
from coordinator.membership.stopping import StartNode
from coordinator.networks.network_plans import SetNetwork
from coordinator.quorum.arbitration import have_quorum, have_quorum_with_witness
from coordinator.quorum.voters import (
    largest_side,
    stopped_nodes,
)
from coordinator.requests import Declined, Request
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.names import NodeName

UNREACHABLE_MESSAGE = (
    "There is no quorum: the nodes reach the coordinator, but too few of them reach each other. "
    "Repair their networks, or force quorum on one side."
)


def check_split(state: CoreState, request: Request) -> Declined | None:
    """Decline a request during a split, unless it may restore quorum."""
    if not state.is_split or _may_restore_quorum(state, request):
        return None
    return Declined(ErrorCode.NO_QUORUM, split_message(state))


def split_message(state: CoreState) -> str:
    stopped = {node for node in stopped_nodes(state) if state.agents.by_node(node) is not None}
    if not _would_give_quorum(state, stopped):
        return UNREACHABLE_MESSAGE
    names = ", ".join(sorted(stopped))
    commands = ", ".join(f"`{advise('node start', node)}`" for node in sorted(stopped))
    return (
        f"There is no quorum, because the cluster service is stopped on {names}: start it "
        f"({commands}, Start-ClusterNode), or bring back the nodes that have failed."
    )


def _would_give_quorum(state: CoreState, nodes: set[NodeName]) -> bool:
    """Return whether `nodes` have the missing votes, now or after the witness is acquired."""
    side = largest_side(state)
    return any(
        suffices(state, side | nodes) and not suffices(state, side)
        for suffices in (have_quorum, have_quorum_with_witness)
    )


def _may_restore_quorum(state: CoreState, request: Request) -> bool:
    match request:
        case SetNetwork():
            return True
        case StartNode(node):
            return node in stopped_nodes(state)
        case StartCluster():
            return bool(stopped_nodes(state))
    return False
