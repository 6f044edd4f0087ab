"""Handshake checks: what a Hello must satisfy before its content is trusted."""

import ipaddress

from coordinator.quorum.arbitration import vote_configs
from coordinator.txn.state import LEAP_MAX, CoreState
from protocol.messages import Evicted, Hello, HelloRejected, WitnessStatus
from protocol.names import WitnessKind


def is_configured(state: CoreState, hello: Hello) -> bool:
    """Return whether the sender is a configured node. One never welcomed has no cluster id yet."""
    cluster = state.cache.cluster
    return (
        cluster is not None
        and hello.node in state.cache.nodes
        and hello.cluster in (None, cluster.id)
    )


def rejection_reason(state: CoreState, hello: Hello) -> str:
    """Return the reason to reject a Hello, or an empty string if it is acceptable."""
    if reason := endpoint_error(hello):
        return reason
    cluster = state.cache.cluster
    if may_have_db_copy(state, hello):
        return ""
    if hello.cluster is not None and (cluster is None or hello.cluster != cluster.id):
        known = "has no cluster" if cluster is None else f"manages cluster {cluster.id}"
        return (
            f"Node {hello.node} belongs to cluster {hello.cluster}, but this coordinator {known}: "
            "start its agent with the address of its own coordinator, or with an empty state "
            "folder."
        )
    if hello.cluster is not None and not is_configured(state, hello):
        return f"Node {hello.node} is not configured in this cluster: join it first."
    return _implausible_reason(state, hello) if is_configured(state, hello) else ""


def may_have_db_copy(state: CoreState, hello: Hello) -> bool:
    """Return whether the store is empty and the node's disk witness may have a database copy.

    Such a node is not rejected until it has been asked for the copy.
    """
    witness = None if hello.votes is None else hello.votes.witness
    return (
        state.cache.cluster is None
        and hello.cluster is not None
        and hello.cluster not in state.cache.gone_clusters
        and hello.incarnation not in state.without_db_copy
        and witness is not None
        and witness.kind is WitnessKind.DISK
    )


def rejection_message(state: CoreState, hello: Hello, reason: str) -> Evicted | HelloRejected:
    """Return the rejection message.

    A node that was evicted while offline, or whose cluster was removed, is told to forget the
    cluster.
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
    return HelloRejected(reason)


def endpoint_error(hello: Hello) -> str:
    """Return why the node's endpoint is invalid, or an empty string. Needs no rows."""
    endpoint = hello.endpoint
    for network, address in endpoint.addresses:
        if not _is_unicast_address(address):
            return (
                f"Node {hello.node} advertises {address!r} on {network}, which is not a unicast "
                "IPv4 address: check its agent's networks."
            )
    for port in (endpoint.heartbeat_port, endpoint.migration_port):
        if not 1 <= port <= 65535:
            return (
                f"Node {hello.node} advertises port {port}, which is outside 1 to 65535: check "
                "its agent's ports."
            )
    return ""


def _is_unicast_address(text: str) -> bool:
    try:
        address = ipaddress.IPv4Address(text)
    except ValueError:
        return False
    return not (address.is_multicast or address.is_unspecified or text == "255.255.255.255")


def newest_index(state: CoreState) -> int:
    """Return the highest vote configuration index in the store or in a trusted report."""
    return max([state.highest_index, *(config.index for config in vote_configs(state))])


def is_witness_plausible(state: CoreState, status: WitnessStatus | None) -> bool:
    """Return whether the numbers that a node read from the witness are within `LEAP_MAX`."""
    row = state.cache.view
    view = max(state.highest_view, 0 if row is None else row.view.number)
    return status is None or (
        status.newest_view <= view + LEAP_MAX
        and status.newest_index <= newest_index(state) + LEAP_MAX
    )


def _implausible_reason(state: CoreState, hello: Hello) -> str:
    row = state.cache.view
    view = max(state.highest_view, 0 if row is None else row.view.number)
    attempt = max((report.attempt for report in hello.attempts), default=0)
    index = 0 if hello.votes is None else hello.votes.index
    for label, reported, known in (
        ("term", hello.highest_term, state.term),
        ("view", hello.view, view),
        ("attempt", attempt, state.cache.counter.attempts),
        ("vote configuration", index, newest_index(state)),
    ):
        if reported > known + LEAP_MAX:
            return (
                f"Node {hello.node} reports {label} {reported}, which is implausibly far above the "
                f"latest here, {known}: start its agent with an empty state folder."
            )
    return ""
