"""A simulated connectivity test. The fate of all its echoes is drawn at once, to save events."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from agent.validation.io.connectivity import ECHO_INTERVAL_S, ECHOES
from protocol.messages.validations import Echo, PathProbe, Peer, PeerProbeResults
from protocol.names import NetworkName, NodeName

if TYPE_CHECKING:
    from lab.verify.simulation.agent import SimAgent

ECHO_TIMEOUT_S = 2.0


def probe_peers(agent: "SimAgent", peers: Iterable[Peer]) -> tuple[PeerProbeResults, float]:
    """Return the result, and how long a real agent takes: it waits for each echo that is lost."""
    own_networks = agent.cluster.networks_of(agent.node)
    paths = tuple(
        _probe_path(agent, network, peer.node)
        for peer in peers
        for network, _ in peer.endpoint.addresses
        if network in own_networks
    )
    lost = max((path.sent - path.received for path in paths), default=0)
    waited_s = ECHO_TIMEOUT_S * (1 + lost / ECHOES) if lost else 0.0
    return PeerProbeResults(paths), ECHOES * ECHO_INTERVAL_S + waited_s


def _probe_path(agent: "SimAgent", network: NetworkName, node: NodeName) -> PathProbe:
    net, peer = agent.cluster.net, agent.cluster.machines[node].agent
    both_ways = ((network, agent.node, node), (network, node, agent.node))
    delay_s = sum(net.noise.delay_s[0] + net.delay_for(path) for path in both_ways)
    is_blocked = any(
        net.blocks(path) or (net.drops is not None and net.drops(*path, Echo(0)))
        for path in both_ways
    )
    received = 0
    if peer is not None and not peer.frozen and not is_blocked and delay_s < ECHO_TIMEOUT_S:
        chance = (1.0 - net.noise.loss) ** 2
        received = sum(net.echo_random.random() < chance for _ in range(ECHOES))
    return PathProbe(network, node, network, sent=ECHOES, received=received, delay_s=delay_s)
