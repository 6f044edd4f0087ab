"""Describes a topology's links to the coordinator."""

from typing import Literal

from lab.topology.networks import Wire, effective_classes, nic
from lab.topology.topology import Topology
from protocol.links import ClassSettings, LinkSettings, NetworkLinks, NicSettings, WanSettings

Shaping = Literal["all", "none"]
"""What takes effect: all in a lab, and none on real hosts."""


def network_links(topology: Topology, name: str, shaping: Shaping = "all") -> NetworkLinks:
    """Return those settings of a network that take effect."""
    if shaping == "none":
        return NetworkLinks()
    network = topology.networks[name]
    default = _settings(network, network.mtu)
    nodes = [node for node in topology.nodes if name in topology.networks_of(node)]
    nics = []
    for node in nodes:
        interface = nic(topology, node, name)
        link = _settings(interface, interface.mtu)
        if link != default:
            nics.append(NicSettings(node, link))
    wans = []
    for site_name, site in topology.sites.items():
        members = tuple(node for node in nodes if topology.nodes[node].site == site_name)
        link = _settings(site.wan)
        if members and link != LinkSettings():
            wans.append(WanSettings(site_name, members, link))
    queues = effective_classes(network.classes, network.rate) if network.rate else network.classes
    classes = tuple(
        ClassSettings(kind, queue.priority, queue.weight, queue.minimum, queue.maximum)
        for kind, queue in queues.items()
    )
    return NetworkLinks(
        default=default,
        half_duplex=network.duplex == "half",
        nics=tuple(nics),
        wans=tuple(wans),
        classes=classes,
    )


def _settings(wire: Wire, mtu: int | None = None) -> LinkSettings:
    return LinkSettings(
        rate_bytes_per_s=wire.rate or 0,
        delay_s=wire.delay or 0.0,
        jitter_s=wire.jitter or 0.0,
        loss=wire.loss or 0.0,
        mtu=mtu,
    )
