"""Compute the kernel and relay configuration for a lab's links under a set of faults."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from lab.net.fabric.cuts import TUNNEL_MARK, Cut, Rule, TunnelSparingCut, rules
from lab.net.fabric.layout import DEFAULT_PORTS, Ports
from lab.net.fabric.shaping import RATE_MAX, TCP, Shape, shape
from lab.net.netns.plan import MTU, Plan, fastest_rate_on, layout_of, port_of
from lab.net.netns.relayed import faults, relayed_faults, relayed_paths
from lab.net.netns.relayed import rules as detour_rules
from lab.net.relay.faults import Fault, NetworkPath, nic_limits
from lab.topology.networks import hosts_on
from lab.topology.networks import nic as nic_settings
from lab.topology.topology import Topology


@dataclass(frozen=True, slots=True)
class LinkEnd:
    """The sending end of a link: an interface in a namespace."""

    namespace: str
    interface: str


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkConfig:
    """The complete link configuration at one point in time."""

    rules: tuple[Rule, ...]
    """The switch's filter rules, in order."""

    shapes: Mapping[LinkEnd, Shape | None]
    """The shape of each end; None for no rate limit."""

    detours: tuple[NetworkPath, ...]
    """The paths whose frames go through the relay."""

    faults: tuple[Fault, ...]
    """The faults that the relay applies in addition to the topology's settings."""


def link_config(
    topology: Topology, net_plan: Plan, cuts: Iterable[Cut], ports: Ports
) -> LinkConfig:
    cuts = tuple(cuts)
    relayed = relayed_paths(topology, cuts, ports)
    filtered = (*cuts, *losses(topology))
    filters = rules(filtered, ports, lambda host, network: port_of(topology, host, network))
    if marking := dict.fromkeys(_mark_tunnels(topology, net_plan, cuts, ports)):
        # A packet that kept the mark would be diverted to the relay.
        filters = (*marking, *filters, Rule(clears_mark=True))
    return LinkConfig(
        rules=(*filters, *detour_rules(topology, relayed)),
        shapes=dict(_shapes(topology, net_plan, cuts, ports)),
        detours=relayed,
        faults=tuple(relayed_faults(topology, cuts, ports)),
    )


def _mark_tunnels(
    topology: Topology, net_plan: Plan, cuts: Iterable[Cut], ports: Ports
) -> Iterator[Rule]:
    """Yield rules that mark the tunnels that cuts spare, and the ARP between their two ends."""
    layout = layout_of(topology, net_plan, ports)
    for cut in cuts:
        if not isinstance(cut, TunnelSparingCut) or cut.network not in layout.guests:
            continue
        addresses = layout.hosts_on(cut.network)
        node = addresses[cut.host]
        switch = layout.guests[cut.network].address
        switch_host = next(host for host, address in addresses.items() if address == switch)
        switch_port = port_of(topology, switch_host, cut.network)
        yield Rule(out_port=switch_port, transport=TCP, target_port=ports.frames, mark=TUNNEL_MARK)
        yield Rule(in_port=switch_port, transport=TCP, source_port=ports.frames, mark=TUNNEL_MARK)
        yield Rule(out_port=switch_port, arp_addresses=(node, switch), mark=TUNNEL_MARK)
        yield Rule(in_port=switch_port, arp_addresses=(switch, node), mark=TUNNEL_MARK)


def losses(topology: Topology) -> tuple[Cut, ...]:
    """Return the topology's own packet loss as outbound cuts."""
    return tuple(
        Cut(host=host, network=network, direction="out", share=loss)
        for network in topology.networks
        for host in hosts_on(topology, network)
        if (loss := nic_settings(topology, host, network).loss)
    )


def _shapes(
    topology: Topology, net_plan: Plan, cuts: tuple[Cut, ...], ports: Ports
) -> Iterator[tuple[LinkEnd, Shape | None]]:
    for nic in net_plan.nics:
        ends = {"out": LinkEnd(nic.namespace, nic.name), "in": LinkEnd(net_plan.switch, nic.port)}
        for direction, end in ends.items():
            if nic.network in topology.networks:
                yield end, link_shape(topology, nic.host, nic.network, direction, cuts, ports)
            else:
                yield end, None  # the operators' network


def link_shape(
    topology: Topology,
    host: str,
    network: str,
    direction: str,
    cuts: Iterable[Cut],
    ports: Ports = DEFAULT_PORTS,
) -> Shape | None:
    """Return the shape of one direction of a link, with the cuts' limits on it or its classes."""
    limits = nic_limits(topology, host, network, direction, faults(cuts, ports))
    if not limits.rate_bytes_per_s and not limits.classes:
        return None
    rate = limits.rate_bytes_per_s or RATE_MAX
    mtu = nic_settings(topology, host, network).mtu or MTU
    return shape(rate, limits.classes, mtu, ports, fastest_rate_on(topology, network))
