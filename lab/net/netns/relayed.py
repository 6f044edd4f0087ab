"""Decide which paths are diverted through the relay, and the marks that identify their frames.

The kernel handles rate limits, cuts and loss. The relay adds what not every kernel supports, mainly
delay, half duplex, and rate limits between two specific hosts. All other frames stay in the kernel.
"""

from collections.abc import Iterable, Mapping

from lab.net.fabric.cuts import Cut, Rule
from lab.net.fabric.layout import Ports
from lab.net.fabric.shaping import TCP, ports_of
from lab.net.netns.naming import port_index
from lab.net.netns.plan import port_of
from lab.net.relay.faults import Fault, NetworkPath, faults_of
from lab.net.relay.network import NetworkModel
from lab.net.relay.plan import Listener
from lab.topology.networks import TrafficClass
from lab.topology.topology import Topology

SENDER_SHIFT = 16


def relay_topology(topology: Topology) -> Topology:
    """Return the topology without the link settings that the kernel implements.

    The kernel limits each direction by itself, so the relay also needs the rates and classes of a
    half-duplex network.
    """
    networks = {}
    cleared: dict[str, dict[str, None]] = {}
    for name, network in topology.networks.items():
        if network.duplex == "half":
            cleared[name] = {"loss": None}
            networks[name] = network.model_copy(update=cleared[name])
        else:
            cleared[name] = {"loss": None, "rate": None}
            networks[name] = network.model_copy(update={**cleared[name], "classes": {}})
    nodes = dict(topology.nodes)
    for name, node in topology.nodes.items():
        if isinstance(node.networks, Mapping):
            nics = {on: nic.model_copy(update=cleared[on]) for on, nic in node.networks.items()}
            nodes[name] = node.model_copy(update={"networks": nics})
    return topology.model_copy(update={"networks": networks, "nodes": nodes})


def is_relayed(cut: Cut) -> bool:
    """Return whether the relay implements `cut`. The kernel limits the rate of a whole NIC."""
    return cut.slowdown == "delay" or (cut.slowdown == "rate" and bool(cut.peer))


def faults(cuts: Iterable[Cut], ports: Ports) -> list[Fault]:
    """Convert cuts to per-path faults, whether the kernel or the relay implements them."""
    known = class_listeners(ports)
    return [fault for cut in cuts for fault in faults_of(cut, known)]


def relayed_faults(topology: Topology, cuts: Iterable[Cut], ports: Ports) -> list[Fault]:
    """Return the faults for the relay. They include any rate that two directions have to share."""

    def is_shared_rate(cut: Cut) -> bool:
        return cut.slowdown == "rate" and topology.networks[cut.network].duplex == "half"

    return faults((cut for cut in cuts if is_relayed(cut) or is_shared_rate(cut)), ports)


def class_listeners(ports: Ports) -> list[Listener]:
    """Return address-less listeners that only map ports to traffic classes."""
    class_ports = {kind: ports_of(kind, ports) for kind in TrafficClass}
    no_address = {"network": "", "host": "", "address": "", "behind": ""}
    return [
        Listener(**no_address, port=port, kind=kind, is_stream=transport == TCP)
        for kind, (transport, port) in class_ports.items()
    ]


def relayed_paths(topology: Topology, cuts: Iterable[Cut], ports: Ports) -> tuple[NetworkPath, ...]:
    """Return the paths that must go through the relay."""
    wires = NetworkModel(relay_topology(topology))
    wires.set_faults(relayed_faults(topology, cuts, ports), 0.0)
    return tuple(
        path for path in wires.paths() if not all(link.is_clean for link in wires.links(path))
    )


def mark(topology: Topology, path: NetworkPath) -> int:
    """Return a path's non-zero 32-bit mark, made of its source and destination port indexes."""
    start, end = (
        port_index(port_of(topology, host, path.network)) for host in (path.sender, path.receiver)
    )
    return start << SENDER_SHIFT | end


def rules(topology: Topology, paths: Iterable[NetworkPath]) -> tuple[Rule, ...]:
    """Return the switch rules that mark the frames on these paths."""
    return tuple(
        Rule(
            in_port=port_of(topology, path.sender, path.network),
            out_port=port_of(topology, path.receiver, path.network),
            mark=mark(topology, path),
        )
        for path in paths
    )
