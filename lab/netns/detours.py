"""Which ways of a lab take a detour through its relay, and by which mark its frames are told.

The kernel shapes, cuts and loses by itself. The relay does what not every kernel can, delay above
all, and what slows two hosts alone. Where it has nothing to do, frames stay in the kernel.
"""

from collections.abc import Iterable, Mapping

from lab.fabric.layout import USUAL_PORTS, Ports
from lab.netns.cuts import Cut, Rule
from lab.netns.naming import port_index
from lab.netns.plan import port_of
from lab.netns.shaping import TCP, ports_of
from lab.relay.faults import Fault, Way, faults_of
from lab.relay.plan import RATE_BYTES_PER_S_MAX, Door
from lab.relay.wires import Wires
from lab.topology.networks import TrafficClass, nic
from lab.topology.topology import Topology
from protocol.units import exact_bit_rate

KERNELS = {"rate": None, "loss": None}
"""Words of a NIC that the relay need not know."""

SENDER_SHIFT = 16


def left_over(topology: Topology) -> Topology:
    """The same lab with what the kernel does to its wires taken out."""
    networks = {
        name: network.model_copy(update={**KERNELS, "classes": {}})
        for name, network in topology.networks.items()
    }
    nodes = {
        name: node.model_copy(
            update={"networks": {on: nic.model_copy(update=KERNELS) for on, nic in nics.items()}}
        )
        if isinstance(nics := node.networks, Mapping)
        else node
        for name, node in topology.nodes.items()
    }
    return topology.model_copy(update={"networks": networks, "nodes": nodes})


def is_relayed(cut: Cut) -> bool:
    """Whether it is for the relay. The rate of a whole NIC is the kernel's."""
    return cut.slows == "delay" or (cut.slows == "rate" and bool(cut.peer))


def faults(cuts: Iterable[Cut], ports: Ports) -> list[Fault]:
    """What these do to the ways between hosts, whoever does it."""
    known = doors(ports)
    return [fault for cut in cuts for fault in faults_of(cut, known)]


def doors(ports: Ports) -> list[Door]:
    """By which ports a class is told where nobody listens in between."""
    told = {kind: ports_of(kind, ports) for kind in TrafficClass}
    nowhere = {"network": "", "host": "", "address": "", "behind": ""}
    return [
        Door(**nowhere, port=port, kind=kind, is_stream=transport == TCP)
        for kind, (transport, port) in told.items()
    ]


def detours(topology: Topology, cuts: Iterable[Cut], ports: Ports) -> tuple[Way, ...]:
    """The ways on which the relay has something to do."""
    wires = Wires(left_over(topology))
    wires.hurt(faults(filter(is_relayed, cuts), ports), 0.0)
    return tuple(way for way in wires.ways() if not all(link.is_clean for link in wires.links(way)))


def mark(topology: Topology, way: Way) -> int:
    """From which port of the switch to which: 32 bits, and never 0."""
    start, end = (
        port_index(port_of(topology, host, way.network)) for host in (way.sender, way.receiver)
    )
    return start << SENDER_SHIFT | end


def rules(topology: Topology, ways: Iterable[Way]) -> tuple[Rule, ...]:
    """What the switch has to do for these."""
    return tuple(
        Rule(
            comes_from=port_of(topology, way.sender, way.network),
            goes_to=port_of(topology, way.receiver, way.network),
            mark=mark(topology, way),
        )
        for way in ways
    )


def remarks(topology: Topology) -> tuple[str, ...]:
    """Where the topology asks for more than the relay can carry, a sentence each."""
    found = []
    ways = detours(topology, (), USUAL_PORTS)
    for network in dict.fromkeys(way.network for way in ways):
        senders = {way.sender for way in ways if way.network == network}
        wans = [site.wan.rate for site in topology.sites.values()]
        rates = [nic(topology, sender, network).rate for sender in senders]
        fastest = max(rate or 0 for rate in (*rates, *wans))
        if fastest > RATE_BYTES_PER_S_MAX:
            found.append(
                f"{network}: {exact_bit_rate(fastest)} is more than the fabric netns can carry "
                f"where packets are delayed, about {exact_bit_rate(RATE_BYTES_PER_S_MAX)}"
            )
    return tuple(found)
