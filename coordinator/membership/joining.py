"""Admission: a node enters the view only once it reaches every member's heartbeat socket.

A member has a vote and may contend for the witness. If a node were admitted across a broken link,
it could win the next regroup and expel members that run VMs.

The probe is validation's connectivity test, which the agents of every release run and answer. It
grants nothing, so it plays no part in the safety of leases.
"""

from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import replace

from coordinator.connectivity.agents import Agent
from coordinator.connectivity.join_probe import JoinProbe
from coordinator.networks.networks import as_member, is_reachable
from coordinator.quorum.arbitration import have_quorum, have_quorum_with_witness
from coordinator.quorum.voters import (
    leased_members,
    responsive_members,
)
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from protocol.messages import Measure, Measured
from protocol.messages.validations import Peer, PeerProbeResults, ProbePeers
from protocol.names import Endpoint, NodeName

PROBE_REQUEST = 0
"""The `request` of every candidate's probe. Pending requests are numbered from 1."""


def candidates(state: CoreState) -> list[Agent]:
    """Return the responsive agents of started nodes whose incarnations have been in no view."""
    row, nodes = state.cache.view, state.cache.nodes
    if row is None:
        return []
    return [
        agent
        for agent in state.agents
        if row.incarnations.get(agent.node) != agent.incarnation
        and agent.node in nodes
        and not nodes[agent.node].stopped
        and agent.incarnation not in row.left
        and not state.is_silent(agent.node)
        and is_reachable(state, agent)
    ]


def send_probes(context: CoreContext) -> None:
    """Have each candidate probe the members and the other candidates, if that is due."""
    state, row = context.state, context.state.cache.view
    waiting = {agent.node: agent for agent in candidates(state)}
    for agent in state.agents:
        if agent.node not in waiting:
            agent.join_probe = None
    if row is None or not waiting:
        return
    endpoints = {member.node: member.endpoint for member in row.view.members}
    endpoints |= {node: as_member(state, agent).endpoint for node, agent in waiting.items()}
    for agent in waiting.values():
        others = endpoints.keys() - {agent.node}
        if agent.join_probe is None:
            agent.join_probe = JoinProbe(sent_at=state.now)
        elif not agent.join_probe.is_due(others, state.cache.timing, state.now):
            continue
        agent.join_probe.on_sent(others, state.now)
        send_probe(context, agent, {node: endpoints[node] for node in others}, PROBE_REQUEST)


def send_probe(
    context: CoreContext, agent: Agent, endpoints: Mapping[NodeName, Endpoint], request: int
) -> None:
    """Have the agent probe the heartbeat sockets of `endpoints`. It skips TCP ports that are 0."""
    peers = tuple(
        Peer(node, replace(endpoints[node], migration_port=0, csv_port=0))
        for node in sorted(endpoints)
    )
    task = ProbePeers(peers)
    order = Measure(context.cluster, context.state.term, agent.incarnation, request, task)
    context.send(agent, order)


def on_measured(context: CoreContext, agent: Agent, message: Measured) -> None:
    if (
        message.request == PROBE_REQUEST
        and isinstance(message.result, PeerProbeResults)
        and agent.join_probe is not None
    ):
        agent.join_probe.on_result(message.result.paths, context.state.cache.timing)
        context.membership_dirty = True


def is_result_imminent(state: CoreState, node: NodeName) -> bool:
    """Return whether the node's first probe has been running for less than a heartbeat period."""
    agent = state.agents.by_node(node)
    if agent is None or (probe := agent.join_probe) is None or probe.has_result:
        return False
    return state.now - probe.sent_at < state.cache.timing.delay_s


def admissible(state: CoreState, waiting: Sequence[Agent], members: Set[NodeName]) -> list[Agent]:
    """Return the waiting agents that may join `members` together."""
    if waiting and _may_form_again(state, waiting, members):
        return list(waiting)
    admitted: list[Agent] = []
    for agent in waiting:
        if members <= _reached(agent) and all(
            other.node in _reached(agent) or agent.node in _reached(other) for other in admitted
        ):
            admitted.append(agent)
    return admitted


def _reached(agent: Agent) -> frozenset[NodeName]:
    return frozenset() if agent.join_probe is None else agent.join_probe.reached


def _may_form_again(state: CoreState, waiting: Iterable[Agent], members: Set[NodeName]) -> bool:
    """Return whether the members have lost quorum, and the waiting agents' votes may restore it.

    No working side then needs protection, and the member that a candidate does not reach may be
    the one that has to go. All candidates join, and regroup chooses among all nodes.
    """
    if leased_members(state) & members:
        return False
    responsive = responsive_members(state) & members
    if responsive and have_quorum_with_witness(state, responsive) and not state.is_split:
        return False  # the members may yet regain their leases, as by taking over the witness
    return have_quorum(state, responsive | {agent.node for agent in waiting})


def wait_reason(state: CoreState, node: NodeName) -> str:
    """Return which members keep the node from joining, or an empty string."""
    if not (members := state.unreached_members(node)):
        return ""
    return (
        f"Node {node} cannot exchange heartbeats with {', '.join(members)}. "
        "It joins once a cluster network connects it to every member."
    )
