"""Builds the connectivity graph for regroup from the members' route reports."""

from collections.abc import Set

from coordinator import properties
from coordinator.connectivity.regroup import LinkGraph, Peer, Report, is_fully_connected, is_link_up
from coordinator.quorum import arbitration
from coordinator.quorum.voters import leased_members
from coordinator.txn.state import CoreState
from protocol.names import Member, NodeName, Timing, VoteConfig


def run_regroup(state: CoreState, gone: Set[NodeName]) -> frozenset[NodeName]:
    """Advance the regroup. Return the members, besides `gone`, to remove for broken links."""
    row = state.cache.view
    assert row is not None
    members = tuple(member for member in row.view.members if member.node not in gone)
    # The links of new members are assumed to be up until their view commits. Without quorum that
    # can last, and a result that rests on it would remove a healthy node as soon as links heal.
    is_waiting_for_quorum = not row.is_committed and not leased_members(state)
    if is_waiting_for_quorum or is_fully_connected(link_masks(state, members)):
        return state.regroup.reset(state.now)

    def quorate(nodes: Set[NodeName]) -> bool:
        """Count only responsive nodes, since only they can acknowledge a view."""
        responsive = {node for node in nodes if not state.is_silent(node)}
        return arbitration.have_quorum(state, responsive)

    opening_s = properties.number(state.cache, "ClusSvcRegroupOpeningTimeout")
    pruning_s = properties.number(state.cache, "ClusSvcRegroupPruningTimeout")
    graph = build_graph(state, members)
    return state.regroup.advance(graph, quorate, opening_s, pruning_s, state.now)


def build_graph(state: CoreState, members: tuple[Member, ...]) -> LinkGraph:
    row = state.cache.view
    assert row is not None
    return LinkGraph(_peers(state, members, row.view.votes), link_masks(state, members))


def link_masks(state: CoreState, members: tuple[Member, ...]) -> tuple[int, ...]:
    """Return each member's link mask. A link is up if its reporting ends agree on a network."""
    reports = [_report(state, member) for member in members]
    masks = state.regroup.reported_links.update([member.node for member in members], reports)
    new = sum(1 << index for index, member in enumerate(members) if in_grace_period(state, member))
    everyone = (1 << len(members)) - 1
    return tuple(
        (everyone if new >> index & 1 else mask | new) & ~(1 << index)
        for index, mask in enumerate(masks)
    )


def _peers(state: CoreState, members: tuple[Member, ...], config: VoteConfig) -> tuple[Peer, ...]:
    votes, holding, rows = dict(config.votes), arbitration.holders(state, config), state.cache.nodes
    return tuple(
        Peer(
            member.node,
            rows[member.node].id if member.node in rows else 0,
            votes.get(member.node, 0),
            _reported_at(state, member),
            member.node in holding,
        )
        for member in members
    )


def _reported_at(state: CoreState, member: Member) -> float | None:
    """Return the last report time: None if silent, or -inf so that a first report is awaited."""
    if state.is_silent(member.node):
        return None
    agent = state.agents.by_incarnation(member.node, member.incarnation)
    return agent.heard_at if agent is not None and agent.has_reported else float("-inf")


def _report(state: CoreState, member: Member) -> Report | None:
    """Return the member's last route report, or None while it is silent.

    The report may predate the newest view. That makes no difference for older incarnations, and
    newer ones are still in their grace period.
    """
    agent = state.agents.by_incarnation(member.node, member.incarnation)
    if agent is None or not agent.has_reported or state.is_silent(member.node):
        return None
    return agent.peer_networks


# ---- New members


def track_members(state: CoreState, gone: Set[NodeName]) -> None:
    """Record when each incarnation joined, and which have confirmed links to all other members.

    The members that a new leader finds count as confirmed. Links to `gone` nodes are not required.
    """
    row, committed = state.cache.view, state.committed_view
    if row is None or committed is None:
        return
    members = tuple(member for member in row.view.members if member.node not in gone)
    member_since = state.regroup.member_since
    first = not member_since
    current = {m.incarnation for m in committed.members}
    for incarnation in [incarnation for incarnation in member_since if incarnation not in current]:
        del member_since[incarnation]
    for member in members:
        if member.incarnation in current and member.incarnation not in member_since:
            member_since[member.incarnation] = state.now
            if first:
                state.regroup.confirmed.add(member.incarnation)
    state.regroup.confirmed &= current
    awaited = member_since.keys() - state.regroup.confirmed
    unconfirmed = [member for member in members if member.incarnation in awaited]
    for member in unconfirmed:
        if _reaches_all(state, member, members):
            state.regroup.confirmed.add(member.incarnation)


def _reaches_all(state: CoreState, member: Member, members: tuple[Member, ...]) -> bool:
    """Return whether the member itself reports all links up under the committed view.

    Reports from peers alone could refer to an earlier incarnation.
    """
    agent, committed = (
        state.agents.by_incarnation(member.node, member.incarnation),
        state.committed_view,
    )
    if agent is None or committed is None or agent.view < committed.number:
        return False
    report = _report(state, member)
    return report is not None and all(
        is_link_up(member.node, report, other.node, _report(state, other))
        for other in members
        if other.node != member.node and state.in_committed_view(other.node, other.incarnation)
    )


def in_grace_period(state: CoreState, member: Member) -> bool:
    """Return whether a member is so new that its links are assumed to be up.

    It and its peers may adopt the view as late as the longest lease grant ever made, and a route
    then needs a heartbeat in each direction. A node that has never had a view started without the
    cluster's timing, and waits according to the default timing.
    """
    since = state.regroup.member_since.get(member.incarnation)
    agent = state.agents.by_incarnation(member.node, member.incarnation)
    grace_s = state.cache.quiet_period_s
    if agent is not None and agent.view == 0:
        grace_s = max(grace_s, Timing().grant_expiry_s)
    return since is None or state.now - since <= grace_s + 2 * state.cache.timing.delay_s
