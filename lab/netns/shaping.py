"""What a topology's rates and classes mean in words of the kernel's htb.

Each end of a wire shapes what it sends: the NIC what leaves its host, the switch's port what goes
to it. A class is told by its ports, at either end of a connection.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from lab.fabric.layout import Ports
from lab.topology.networks import PRIORITY_MAX, Queue, TrafficClass

TCP, UDP = 6, 17
ETHERTYPE_IP, ETHERTYPE_ARP = 0x0800, 0x0806
RATE_MAX = 34 * 10**9 // 8
"""Bytes a second: what the kernel's interface for htb has room for."""

BURST_S_MAX = 250
"""Nor has it room for a burst that takes longer at its rate."""

RATE_MIN = 250
"""Bytes a second, at which a burst of the longest packets still fits."""

PACKET_MAX = 65536
"""Of one packet as it travels between interfaces that split nothing."""

ROOT_MINOR, FIRST_MINOR, OTHER_MINOR = 0x1, 0x10, 0x7F
PACKET_S = 0.0005
"""No packet shall hold the wire much longer: behind a long one, a heartbeat waits."""

BURST_S = 0.001
"""What may go at once after a pause, as time of the wire: timers are not more punctual."""

QUEUE_S = 0.05
QUEUE_LEAST = 128
QUEUE_MOST = 1000
LEFT_OVER = 1000
"""A class without a minimum is promised this part of the wire, since htb cannot promise nothing."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ShapedClass:
    """A leaf of htb; what it is promised and may reach in bytes a second."""

    minor: int
    promised: int
    most: int
    prio: int
    """0 goes first."""

    quantum: int
    burst: int
    queue_packets: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Match:
    """Packets that belong to the class `minor`: by transport and a port at either end, or all of an
    ethertype.
    """

    minor: int
    ethertype: int = ETHERTYPE_IP
    transport: int = 0
    port: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Shape:
    """All of one sending end of a wire."""

    rate: int
    burst: int
    packet_bytes: int
    """The largest packet that may come to it unsplit."""

    classes: tuple[ShapedClass, ...]
    matches: tuple[Match, ...]

    @property
    def other(self) -> int:
        """The class of what nothing matches."""
        return self.classes[-1].minor


def ports_of(kind: TrafficClass, ports: Ports) -> tuple[int, int]:
    """Transport and port by which traffic of a class is told."""
    return {
        TrafficClass.HEARTBEAT: (UDP, ports.heartbeat),
        TrafficClass.STORAGE: (TCP, ports.iscsi),
        TrafficClass.CSV: (TCP, ports.csv),
        TrafficClass.MIGRATION: (TCP, ports.migration),
        TrafficClass.CLIENT: (TCP, ports.api),
        TrafficClass.MANAGEMENT: (TCP, ports.control),
    }[kind]


def shape(rate: int, queues: Mapping[str, Queue], mtu: int, ports: Ports) -> Shape:
    """How an end with `rate` bytes a second sends; without `queues` all goes in its order."""
    packet = max(2 * mtu + 512, min(PACKET_MAX, int(rate * PACKET_S)))
    burst = max(2 * packet, int(rate * BURST_S))
    classes, matches = [], []
    for number, kind in enumerate(TrafficClass if queues else ()):
        minor = FIRST_MINOR + number
        classes.append(_leaf(minor, queues.get(kind.value, Queue()), rate, packet, burst))
        transport, port = ports_of(kind, ports)
        matches.append(Match(minor=minor, transport=transport, port=port))
    classes.append(_leaf(OTHER_MINOR, Queue(), rate, packet, burst))
    first = min(classes, key=lambda leaf: (leaf.prio, -leaf.promised))
    # Who asks for an address must not wait behind those that have one.
    matches.append(Match(minor=first.minor, ethertype=ETHERTYPE_ARP))
    return Shape(
        rate=rate,
        burst=burst,
        packet_bytes=packet,
        classes=tuple(classes),
        matches=tuple(matches) if queues else (),
    )


def _leaf(minor: int, queue: Queue, rate: int, packet: int, burst: int) -> ShapedClass:
    least = burst // BURST_S_MAX + 1
    most = max(least, min(rate, queue.maximum or rate))
    return ShapedClass(
        minor=minor,
        promised=min(most, max(least, queue.minimum or rate // LEFT_OVER)),
        most=most,
        prio=PRIORITY_MAX - (queue.priority or 0),
        # In a turn at least one packet goes, so a share below one would not be kept.
        quantum=(queue.weight or 1) * PACKET_MAX,
        burst=burst,
        queue_packets=max(QUEUE_LEAST, min(QUEUE_MOST, int(rate * QUEUE_S / packet))),
    )
