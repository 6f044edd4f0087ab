"""Who hears whom, as the connected members report it: what a regroup is made from."""

from collections.abc import Set

from coordinator import properties
from coordinator.connectivity.regroup import Pattern, Peer, is_whole
from coordinator.quorum import arbitration
from coordinator.txn.state import CoreState
from protocol.names import Member, NetworkName, NodeName, Timing, VoteConfig


def regrouped(state: CoreState, gone: Set[NodeName]) -> frozenset[NodeName]:
    """Who of the newest view has to go because links are broken, beside those who are `gone`."""
    row = state.cache.view
    assert row is not None
    members = tuple(member for member in row.view.members if member.node not in gone)
    if is_whole(links_of(state, members)):
        return state.regroup.rest(state.now)

    def quorate(nodes: Set[NodeName]) -> bool:
        """Only who is heard can acknowledge, so only their votes make a view hold."""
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
    """A link is whole while one network carries it, as seen by both ends that can be heard."""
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
    """One that is here and has not reported yet is waited for."""
    if state.silent(member.node):
        return None
    agent = state.agents.living(member.node, member.incarnation)
    return agent.heard_at if agent is not None and agent.ponged else float("-inf")


Report = dict[NodeName, set[NetworkName]]
"""Which networks carry the link to each node, as one of the ends has it."""


def _report(state: CoreState, member: Member) -> Report | None:
    """What the member last said of its routes; None while it is not heard.

    It may not live by the newest view yet. Of lives that are older than that view this says
    nothing else, and younger ones are not judged by it.
    """
    agent = state.agents.living(member.node, member.incarnation)
    if agent is None or not agent.ponged or state.silent(member.node):
        return None
    return agent.carried


def _is_up(one: Member, says: Report | None, other: Member, answers: Report | None) -> bool | None:
    """Whether a network carries the link both ways; None where neither end can be asked."""
    if says is None or answers is None:
        if says is None and answers is None:
            return None
        return other.node in (says or ()) or one.node in (answers or ())
    return not says.get(other.node, set()).isdisjoint(answers.get(one.node, ()))


# ---- lives that are new


def note_lives(state: CoreState, gone: Set[NodeName]) -> None:
    """Remember since when each life is a member, and which of them all others were seen to hear.

    Those whom a leader finds when it begins were members before, and count as seen. Nobody has to
    be heard by those who are `gone`.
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
    """As it says itself, under the view that holds: what others said may be of an earlier life."""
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
    """A life's links are taken for whole at first: it and others may come to live by the view one
    promise later, the longest that was ever made, and a route needs a heartbeat either way after
    that. One that has lived by no view began without knowing these clocks, and waits by the usual
    ones.
    """
    since = state.regroup.lives.get(member.incarnation)
    agent = state.agents.living(member.node, member.incarnation)
    waits_s = state.cache.calm_s
    if agent is not None and agent.view == 0:
        waits_s = max(waits_s, Timing().outlast_s)
    return since is None or state.now - since <= waits_s + 2 * state.cache.timing.delay_s
