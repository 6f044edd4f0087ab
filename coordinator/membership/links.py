"""Builds the connectivity graph for regroup from the members' route reports."""

from collections.abc import Set

from coordinator import properties
from coordinator.connectivity.regroup import Pattern, Peer, is_whole
from coordinator.quorum import arbitration
from coordinator.txn.state import CoreState
from protocol.names import Member, NetworkName, NodeName, Timing, VoteConfig


def regrouped(state: CoreState, gone: Set[NodeName]) -> frozenset[NodeName]:
    """Advance the regroup. Return the members, besides `gone`, to remove for broken links."""
    row = state.cache.view
    assert row is not None
    members = tuple(member for member in row.view.members if member.node not in gone)
    if is_whole(links_of(state, members)):
        return state.regroup.rest(state.now)

    def quorate(nodes: Set[NodeName]) -> bool:
        """Count only responsive nodes, since only they can acknowledge a view."""
        heard = {node for node in nodes if not state.silent(node)}
        return arbitration.have_quorum(state, heard)

    opening_s = properties.number(state.cache, "ClusSvcRegroupOpeningTimeout")
    pruning_s = properties.number(state.cache, "ClusSvcRegroupPruningTimeout")
    pattern = pattern_of(state, members)
    return state.regroup.advance(pattern, quorate, opening_s, pruning_s, state.now)


def pattern_of(state: CoreState, members: tuple[Member, ...]) -> Pattern:
    row = state.cache.view
    assert row is not None
    return Pattern(_peers(state, members, row.view.votes), links_of(state, members))


def links_of(state: CoreState, members: tuple[Member, ...]) -> tuple[int, ...]:
    """Return each member's link mask. A link is up if its reporting ends agree on a network."""
    reports = [_report(state, member) for member in members]
    masks = [0] * len(members)
    for one in range(len(members)):
        for other in range(one):
            up = _is_up(members[one], reports[one], members[other], reports[other])
            if up is not False or is_young(state, members[one]) or is_young(state, members[other]):
                masks[one] |= 1 << other
                masks[other] |= 1 << one
    return tuple(masks)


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
    if state.silent(member.node):
        return None
    agent = state.agents.living(member.node, member.incarnation)
    return agent.heard_at if agent is not None and agent.ponged else float("-inf")


Report = dict[NodeName, set[NetworkName]]
"""One member's report of the networks on which it reaches each peer."""


def _report(state: CoreState, member: Member) -> Report | None:
    """Return the member's last route report, or None while it is silent.

    The report may predate the newest view. That makes no difference for older incarnations, and
    newer ones are still in their grace period.
    """
    agent = state.agents.living(member.node, member.incarnation)
    if agent is None or not agent.ponged or state.silent(member.node):
        return None
    return agent.carried


def _is_up(one: Member, says: Report | None, other: Member, answers: Report | None) -> bool | None:
    """Return whether some network works in both directions, or None if neither end reports."""
    if says is None or answers is None:
        if says is None and answers is None:
            return None
        return other.node in (says or ()) or one.node in (answers or ())
    return not says.get(other.node, set()).isdisjoint(answers.get(one.node, ()))


# ---- New members


def note_lives(state: CoreState, gone: Set[NodeName]) -> None:
    """Record when each incarnation joined, and which have confirmed links to all other members.

    The members that a new leader finds count as confirmed. Links to `gone` nodes are not required.
    """
    row, held = state.cache.view, state.held
    if row is None or held is None:
        return
    members = tuple(member for member in row.view.members if member.node not in gone)
    lives = state.regroup.lives
    first = not lives
    now_in = {m.incarnation for m in held.members}
    for incarnation in [incarnation for incarnation in lives if incarnation not in now_in]:
        del lives[incarnation]
    for member in members:
        if member.incarnation in now_in and member.incarnation not in lives:
            lives[member.incarnation] = state.now
            if first:
                state.regroup.proven.add(member.incarnation)
    state.regroup.proven &= now_in
    unproven = [m for m in members if m.incarnation in lives.keys() - state.regroup.proven]
    for member in unproven:
        if _is_heard_by_all(state, member, members):
            state.regroup.proven.add(member.incarnation)


def _is_heard_by_all(state: CoreState, member: Member, members: tuple[Member, ...]) -> bool:
    """Return whether the member itself reports all links up under the committed view.

    Reports from peers alone could refer to an earlier incarnation.
    """
    agent, held = state.agents.living(member.node, member.incarnation), state.held
    if agent is None or held is None or agent.view < held.number:
        return False
    says = _report(state, member)
    return says is not None and all(
        _is_up(member, says, other, _report(state, other))
        for other in members
        if other.node != member.node and held.incarnation_of(other.node) == other.incarnation
    )


def is_young(state: CoreState, member: Member) -> bool:
    """Return whether a member is so new that its links are assumed to be up.

    It and its peers may adopt the view as late as the longest lease grant ever made, and a route
    then needs a heartbeat in each direction. A node that has never had a view started without the
    cluster's timing, and waits according to the default timing.
    """
    since = state.regroup.lives.get(member.incarnation)
    agent = state.agents.living(member.node, member.incarnation)
    waits_s = state.cache.calm_s
    if agent is not None and agent.view == 0:
        waits_s = max(waits_s, Timing().outlast_s)
    return since is None or state.now - since <= waits_s + 2 * state.cache.timing.delay_s
