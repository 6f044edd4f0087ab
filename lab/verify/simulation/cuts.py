"""Cuts of the simulated network. One takes effect only if it has blocked something."""

from collections.abc import Iterable
from dataclasses import dataclass

from lab.topology.san import SAN
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.net import NetPath
from protocol.names import NodeName


@dataclass(slots=True)
class Cut:
    """Block a set of network paths."""

    cluster: SimCluster
    paths: tuple[NetPath, ...]
    before: int = 0

    def inject(self) -> bool:
        self.before = self._lost()
        for path in self.paths:
            self.cluster.net.cut(path)
        return bool(self.paths)

    def heal(self) -> None:
        for path in self.paths:
            self.cluster.net.heal(path)

    def took_effect(self) -> bool:
        return self._lost() > self.before

    def _lost(self) -> int:
        return sum(self.cluster.net.lost[path] for path in self.paths)


def paths_between(
    cluster: SimCluster, senders: Iterable[str], receivers: Iterable[str]
) -> tuple[NetPath, ...]:
    """Return every path from one of `senders` to one of `receivers`, on all networks."""
    to = tuple(receivers)
    return tuple(
        (network, sender, receiver)
        for network in cluster.networks
        for sender in senders
        for receiver in to
        if sender != receiver
    )


def isolate(cluster: SimCluster, node: NodeName) -> Cut:
    """Return a cut of all network traffic to and from the node."""
    others = cluster.hosts
    return Cut(
        cluster, (*paths_between(cluster, [node], others), *paths_between(cluster, others, [node]))
    )


def cut_between(cluster: SimCluster, host: str, other: str) -> Cut:
    return Cut(
        cluster,
        (*paths_between(cluster, [host], [other]), *paths_between(cluster, [other], [host])),
    )


def drop_outbound(cluster: SimCluster, node: NodeName) -> Cut:
    """Return a cut of everything that the node sends."""
    return Cut(cluster, paths_between(cluster, [node], cluster.hosts))


def drop_inbound(cluster: SimCluster, node: NodeName) -> Cut:
    """Return a cut of everything that is sent to the node."""
    return Cut(cluster, paths_between(cluster, cluster.hosts, [node]))


class LinkCut(Cut):
    """A cut that also takes the SAN's paths on its network."""

    def inject(self) -> bool:
        is_cut = super().inject()
        self._announce()
        return is_cut

    def heal(self) -> None:
        super().heal()
        self._announce()

    def _announce(self) -> None:
        self.cluster.on_links_changed()
        for machine in self.cluster.machines.values():
            if machine.agent is not None:
                machine.agent.call_soon(machine.agent.sense_carrier)

    def took_effect(self) -> bool:
        """A link that is down counts even if nothing uses it."""
        return True


def cut_links(cluster: SimCluster, network: str, node: str | None = None) -> LinkCut:
    """Return a cut of the node's link to the network, or of every host's."""
    hosts = (*(cluster.machines if cluster.is_coordinator_everywhere else cluster.hosts), SAN)
    pairs = ((host, other) for host in hosts for other in hosts if node in (None, host, other))
    return LinkCut(cluster, tuple((network, *pair) for pair in pairs))
