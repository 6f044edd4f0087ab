"""Who is let in: what must be true of a Hello before anything that it says counts."""

import ipaddress

from coordinator.quorum.arbitration import vote_configs
from coordinator.txn.state import LEAP_MAX, CoreState
from protocol.messages import Evicted, Hello, TurnedAway, WitnessStatus
from protocol.names import WitnessKind


def belongs(state: CoreState, hello: Hello) -> bool:
    """It is a configured node of this cluster; one that was never welcomed does not know it yet."""
    cluster = state.cache.cluster
    return (
        cluster is not None
        and hello.node in state.cache.nodes
        and hello.cluster in (None, cluster.id)
    )


def why_turned_away(state: CoreState, hello: Hello) -> str:
    """Why the node that said this cannot be had as it is; empty if nothing is against it."""
    if reason := why_unreachable(hello):
        return reason
    cluster = state.cache.cluster
    if may_bring_database(state, hello):
        return ""
    if hello.cluster is not None and (cluster is None or hello.cluster != cluster.id):
        known = "of none" if cluster is None else f"of cluster {cluster.id}"
        return (
            f"Node {hello.node} belongs to cluster {hello.cluster} and this coordinator is"
            f" {known}: give its agent the address of its own coordinator, or an empty state"
            " folder."
        )
    if hello.cluster is not None and not belongs(state, hello):
        return f"Node {hello.node} is not configured in this cluster: join it first."
    return _why_unbelievable(state, hello) if belongs(state, hello) else ""


def may_bring_database(state: CoreState, hello: Hello) -> bool:
    """The store is empty, and this node is of a cluster whose disk witness has a copy of its own:
    it is not turned away before it was asked for that.
    """
    witness = None if hello.votes is None else hello.votes.witness
    return (
        state.cache.cluster is None
        and hello.cluster is not None
        and hello.cluster not in state.cache.gone_clusters
        and hello.incarnation not in state.given_up
        and witness is not None
        and witness.kind is WitnessKind.DISK
    )


def turned_away(state: CoreState, hello: Hello, reason: str) -> Evicted | TurnedAway:
    """What it is told: one that was evicted while it was away, or whose cluster was removed, is to
    forget the cluster.
    """
    cluster = state.cache.cluster
    if hello.cluster is not None and hello.cluster in state.cache.gone_clusters:
        return Evicted(hello.cluster, state.term, hello.incarnation)
    if (
        cluster is not None
        and hello.cluster == cluster.id
        and hello.node in state.cache.evicted
        and hello.node not in state.cache.nodes
    ):
        return Evicted(cluster.id, state.term, hello.incarnation)
    return TurnedAway(reason)


def why_unreachable(hello: Hello) -> str:
    """Why nobody could ever reach this node where it says it is; known without any row."""
    endpoint = hello.endpoint
    for network, address in endpoint.addresses:
        if not _is_address(address):
            return (
                f"Node {hello.node} says that it is reached at {address!r} on {network}: the IPv4"
                " address of one machine is wanted, so check its agent's networks."
            )
    for port in (endpoint.heartbeat_port, endpoint.migration_port):
        if not 1 <= port <= 65535:
            return (
                f"Node {hello.node} says that it listens on port {port}: 1 to 65535 are ports, so"
                " check its agent's."
            )
    return ""


def _is_address(text: str) -> bool:
    try:
        address = ipaddress.IPv4Address(text)
    except ValueError:
        return False
    return not (address.is_multicast or address.is_unspecified or text == "255.255.255.255")


def newest_index(state: CoreState) -> int:
    """The newest vote configuration that the store has, or anybody believable has told of."""
    return max([state.highest_index, *(config.index for config in vote_configs(state))])


def witness_can_be(state: CoreState, status: WitnessStatus | None) -> bool:
    """What a node has read in the witness is believed as far as its own numbers would be."""
    row = state.cache.view
    view = max(state.highest_view, 0 if row is None else row.view.number)
    return status is None or (
        status.newest_view <= view + LEAP_MAX
        and status.newest_index <= newest_index(state) + LEAP_MAX
    )


def _why_unbelievable(state: CoreState, hello: Hello) -> str:
    row = state.cache.view
    view = max(state.highest_view, 0 if row is None else row.view.number)
    attempt = max((report.attempt for report in hello.attempts), default=0)
    index = 0 if hello.votes is None else hello.votes.index
    for word, told, known in (
        ("term", hello.highest_term, state.term),
        ("view", hello.view, view),
        ("attempt", attempt, state.cache.counter.attempts),
        ("vote configuration", index, newest_index(state)),
    ):
        if told > known + LEAP_MAX:
            return (
                f"Node {hello.node} tells of {word} {told}, and here {known} is the newest: no"
                " leader of this cluster came so far, so start its agent with an empty state"
                " folder."
            )
    return ""
