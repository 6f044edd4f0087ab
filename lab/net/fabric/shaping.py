"""Translate a topology's rates and traffic classes into HTB parameters.

Each end of a link shapes what it sends: the NIC the host's outbound traffic, the switch port its
inbound traffic. Packets are classified by source or destination port.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from lab.net.fabric.layout import Ports
from lab.topology.fabric_support import KERNEL_RATE_MAX
from lab.topology.networks import PRIORITY_MAX, Queue, TrafficClass, effective_classes

ICMP = 1
TCP, UDP = 6, 17
ETHERTYPE_IP, ETHERTYPE_ARP = 0x0800, 0x0806
RATE_MAX = KERNEL_RATE_MAX
BURST_S_MAX = 250
"""The longest burst, in seconds at its rate, that fits HTB's netlink interface."""

PACKET_MAX = 65536
"""The largest unsegmented (GSO) packet, in bytes."""

ROOT_MINOR, FIRST_MINOR, DEFAULT_MINOR = 0x1, 0x10, 0x7F
MINORS = {
    kind: DEFAULT_MINOR if kind is TrafficClass.CLIENT else FIRST_MINOR + number
    for number, kind in enumerate(TrafficClass)
}
"""The HTB class of each traffic class. Whatever no filter matches is client traffic."""

PACKET_S = 0.0005
"""Target transmission time of one packet, so that heartbeats do not wait behind long ones."""

BURST_S = 0.001
"""The burst allowed after an idle period, as transmission time. Timers are no more precise."""

TCP_BUFFER_BYTES_MAX = 32 << 20
"""Linux's default of 4 MiB limits a stream to about 450 Mbit/s at a round trip of 50 ms."""

QUEUE_S = 0.05
QUEUE_PACKETS_MIN = 128
QUEUE_PACKETS_MAX = 1000
SLOW_RATE_MAX = 200_000
SLOW_QUEUE_S = 1.0
SLOW_QUEUE_PACKETS_MIN = 4
"""A slower class has a queue of this length, counted in bytes.

A stream from before the link slowed still sends packets of 64 KiB. With a limit in packets, they
would block the class for minutes, even after the stream has been closed.
"""

DEFAULT_RATE_DIVISOR = 1000
"""A class without a minimum gets the link rate divided by this, since HTB needs a non-zero rate."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ShapedClass:
    """An HTB leaf class, with its guaranteed rate and its ceiling in bytes per second."""

    minor: int
    guaranteed_rate: int
    ceiling: int
    prio: int
    """0 is the highest priority."""

    quantum: int
    burst: int
    ceiling_burst: int
    queue_packets: int
    queue_bytes: int
    """Replaces `queue_packets`, unless it is 0."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Match:
    """A filter for class `minor`: by transport and either port, or by ethertype alone."""

    minor: int
    ethertype: int = ETHERTYPE_IP
    transport: int = 0
    port: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Shape:
    """The shaping configuration of one sending interface."""

    rate: int
    burst: int
    packet_bytes: int
    """The largest unsegmented packet that the interface accepts."""

    classes: tuple[ShapedClass, ...]
    matches: tuple[Match, ...]


def ports_of(kind: TrafficClass, ports: Ports) -> tuple[int, int]:
    """Return the transport and port that identify a traffic class."""
    return {
        TrafficClass.HEARTBEAT: (UDP, ports.heartbeat),
        TrafficClass.STORAGE: (TCP, ports.iscsi),
        TrafficClass.CSV: (TCP, ports.csv),
        TrafficClass.MIGRATION: (TCP, ports.migration),
        TrafficClass.CLIENT: (TCP, ports.api),
        TrafficClass.MANAGEMENT: (TCP, ports.control),
    }[kind]


def shape(
    rate: int, queues: Mapping[str, Queue], mtu: int, ports: Ports, fastest_rate: int = RATE_MAX
) -> Shape:
    """Return the shape for `rate` bytes per second. Without `queues` there is a single FIFO.

    `fastest_rate` is that of the network's fastest NIC, which sends the largest packets.
    """
    packet = _packet_bytes(rate, mtu)
    # HTB sends at least one packet per turn, so a smaller turn would distort the weights. It also
    # counts the headers of every segment.
    turn = min(PACKET_MAX, 2 * _packet_bytes(fastest_rate, mtu))
    queues = effective_classes(queues, rate)
    classes, matches = [], []
    for kind in TrafficClass if queues else (TrafficClass.CLIENT,):
        queue = queues.get(kind.value, Queue())
        classes.append(_leaf(MINORS[kind], queue, rate, mtu=mtu, turn=turn))
        transport, port = ports_of(kind, ports)
        matches.append(Match(minor=MINORS[kind], transport=transport, port=port))
    first = min(classes, key=lambda leaf: (leaf.prio, -leaf.guaranteed_rate))
    # ARP must not wait behind other traffic.
    matches.append(Match(minor=first.minor, ethertype=ETHERTYPE_ARP))
    return Shape(
        rate=rate,
        burst=_burst_bytes(rate, packet),
        packet_bytes=packet,
        classes=tuple(classes),
        matches=tuple(matches) if queues else (),
    )


def _packet_bytes(rate: int, mtu: int) -> int:
    return max(2 * mtu + 512, min(PACKET_MAX, int(rate * PACKET_S)))


def _burst_bytes(rate: int, packet: int) -> int:
    return max(2 * packet, int(rate * BURST_S))


def _leaf(minor: int, queue: Queue, rate: int, *, mtu: int, turn: int) -> ShapedClass:
    packet = _packet_bytes(rate, mtu)
    maximum = min(rate, queue.maximum or rate)
    burst = _burst_bytes(maximum, packet)  # that of an unlimited link would let megabytes pass
    floor = burst // BURST_S_MAX + 1
    ceiling = max(floor, maximum)
    quantum = (queue.weight or 1) * turn
    # A class that reaches its ceiling loses the rest of its turn, so a whole turn should fit.
    ceiling_burst = max(burst, min(2 * quantum, int(ceiling * QUEUE_S)))
    queue_bytes = max(
        int(ceiling * SLOW_QUEUE_S), SLOW_QUEUE_PACKETS_MIN * _packet_bytes(ceiling, mtu)
    )
    return ShapedClass(
        minor=minor,
        guaranteed_rate=min(ceiling, max(floor, queue.minimum or rate // DEFAULT_RATE_DIVISOR)),
        ceiling=ceiling,
        prio=PRIORITY_MAX - (queue.priority or 0),
        quantum=quantum,
        burst=burst,
        ceiling_burst=ceiling_burst if ceiling < rate else burst,
        queue_packets=max(QUEUE_PACKETS_MIN, min(QUEUE_PACKETS_MAX, int(rate * QUEUE_S / packet))),
        queue_bytes=queue_bytes if ceiling <= SLOW_RATE_MAX else 0,
    )
