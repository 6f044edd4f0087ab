"""The network model of a lab: each packet passes through the chain of links on its path."""

import itertools
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from lab.links.chances import SEGMENT_BYTES
from lab.links.impairment import CLEAN, Impairment, of_wire, same_site
from lab.links.link import Delivery, Link
from lab.links.queues import Packet, shares_of
from lab.relay.faults import Fault, Hurt, Way, hurts
from lab.relay.plan import carried
from lab.topology.networks import TrafficClass, hosts_on, nic

if TYPE_CHECKING:
    from lab.topology.topology import Topology


SEGMENT_HEADERS_BYTES = 66
"""Ethernet, IP and TCP headers, which count towards a link's rate."""


@dataclass(frozen=True, slots=True)
class Hop:
    """A packet's remaining links, its content and its receiver."""

    links: tuple[Link, ...]
    content: bytes
    to: Any


def flipped(content: bytes, bit: int | None) -> bytes:
    if bit is None or not content:
        return content
    changed = bytearray(content)
    changed[bit // 8 % len(content)] ^= 1 << bit % 8
    return bytes(changed)


class Wires:
    """All links of a lab. Each NIC and each site has one link per direction.

    A path between two hosts gets a dedicated link when a fault first applies to it.
    """

    def __init__(self, topology: "Topology", seed: str = "", *, are_counted: bool = True) -> None:
        """If `are_counted`, packets also pass through unimpaired links so that they are counted."""
        self._topology, self._seed, self._are_counted = topology, seed, are_counted
        self._out: dict[tuple[str, str], Link] = {}
        self._in: dict[tuple[str, str], Link] = {}
        self._sites: dict[tuple[str, str], Link] = {}
        self._alone: dict[Way, Link] = {}
        self._hurt: dict[Way, Hurt] = {}
        self._links: dict[Way, tuple[Link, ...]] = {}
        self._wholes: dict[tuple[Way, TrafficClass], Impairment] = {}
        self._busy: set[Link] = set()
        for network, words in topology.networks.items():
            shares = shares_of(words)
            for host in hosts_on(topology, network):
                wire = carried(of_wire(nic(topology, host, network)))
                out = Link(wire, shares, f"{seed}/{network}/{host}/out")
                rate = Impairment(wire.rate_bytes_per_s)
                half = words.duplex == "half"
                self._out[host, network] = out
                self._in[host, network] = (
                    out if half else Link(rate, shares, f"{seed}/{network}/{host}/in")
                )
        for name, site in topology.sites.items():
            for turn in ("up", "down"):
                self._sites[name, turn] = Link(
                    carried(of_wire(site.wan)), {}, f"{seed}/{name}/{turn}"
                )

    def links(self, way: Way) -> tuple[Link, ...]:
        """Return the links on a path, in order."""
        if way not in self._links:  # cached: needed for every packet, changed only by faults
            self._links[way] = self._chain(way)
        return self._links[way]

    def _chain(self, way: Way) -> tuple[Link, ...]:
        chain = [self._alone[way]] if way in self._alone else []
        chain.append(self._out[way.sender, way.network])
        if not same_site(self._topology, way.sender, way.receiver):
            for host, turn in ((way.sender, "up"), (way.receiver, "down")):
                if site := self._site(host):
                    chain.append(self._sites[site, turn])
        chain.append(self._in[way.receiver, way.network])
        if not self._are_counted:
            chain = [link for link in chain if not link.is_clean] or chain[:1]
        return tuple(dict.fromkeys(chain))

    def is_clean(self, way: Way, kind: TrafficClass) -> bool:
        return self.whole(way, kind) is CLEAN

    def whole(self, way: Way, kind: TrafficClass) -> Impairment:
        """Return the combined impairment of a traffic class on a path."""
        if (way, kind) not in self._wholes:
            found = CLEAN
            for link in self.links(way):
                found = found.before(link.under(kind))
            self._wholes[way, kind] = CLEAN if found == CLEAN else found
        return self._wholes[way, kind]

    def _site(self, host: str) -> str | None:
        topology = self._topology
        if host in topology.nodes:
            return topology.nodes[host].site
        if host in topology.all_coordinators:
            return topology.all_coordinators[host].site
        return None if topology.san is None else topology.san.site

    # ---- sending and delivery

    def offer(
        self, way: Way, content: bytes, to: Any, now: float, headers_bytes: int = 0, **fields: Any
    ) -> None:
        """Send `content` for delivery to `to`. `fields` are passed on to its `Packet`."""
        first, *rest = self.links(way)
        hop = Hop(tuple(rest), content, to)
        self._busy.add(first)
        first.offer(Packet(hop, len(content) + headers_bytes, **fields), now)

    def passed(self, way: Way, kind: TrafficClass, content_bytes: int) -> None:
        """Count stream bytes that bypassed the links of an unimpaired path."""
        segments = -(-content_bytes // SEGMENT_BYTES)
        for link in self.links(way):
            counters = link.counters[kind]
            counters.offered += segments
            counters.delivered += segments
            counters.offered_bytes += content_bytes + segments * SEGMENT_HEADERS_BYTES
            counters.delivered_bytes += content_bytes + segments * SEGMENT_HEADERS_BYTES

    def due_s(self) -> float | None:
        return min((due for _, due in self._due()), default=None)

    def _due(self) -> Iterator[tuple[Link, float]]:
        for link in self._busy:
            if (due_s := link.due_s()) is not None:
                yield link, due_s

    def deliver(self, now: float) -> Iterator[tuple[Any, bytes, Delivery]]:
        """Yield (receiver, content, delivery) for each packet that has arrived by `now`, in
        order.
        """
        while due := min(self._due(), key=lambda one: one[1], default=None):
            link, due_s = due
            if due_s > now:
                break
            for delivery in link.deliver(due_s):
                hop: Hop = delivery.packet.payload
                content = flipped(hop.content, delivery.flipped_bit)
                if not hop.links:
                    yield hop.to, content, delivery
                    continue
                following, packet = Hop(hop.links[1:], content, hop.to), delivery.packet
                self._busy.add(hop.links[0])
                onward = Packet(
                    following, packet.size_bytes, packet.kind, packet.flow, packet.is_stream
                )
                hop.links[0].offer(onward, delivery.at_s)
        self._busy = {link for link in self._busy if link.due_s() is not None}

    # ---- faults and counters

    def hurt(self, faults: Iterable[Fault], now: float) -> int:
        """Replace the active faults and return the number of affected paths.

        Faults add to the topology's settings. Paths whose faults do not change are left untouched.
        """
        wanted = hurts(faults, self.ways())
        for way in {**self._hurt, **wanted}:
            before, after = self._hurt.get(way, Hurt()), wanted.get(way, Hurt())
            if before == after:
                continue
            if way not in self._alone:
                names = f"{way.network}/{way.sender}/{way.receiver}"
                self._alone[way] = Link(seed=f"{self._seed}/{names}")
            link = self._alone[way]
            if before.whole != after.whole:
                link.impair(after.whole, now)
            for kind in before.of_class.keys() - after.of_class.keys():
                link.heal(now, kind)
            for kind, impairment in after.of_class.items():
                if before.of_class.get(kind) != impairment:
                    link.impair(impairment, now, kind)
            self._busy.add(link)
        self._hurt = wanted
        self._links.clear()
        self._wholes.clear()
        return len(wanted)

    def ways(self) -> Iterator[Way]:
        """Yield the path between every ordered pair of hosts on each network."""
        for network in self._topology.networks:
            hosts = hosts_on(self._topology, network)
            for sender, receiver in itertools.permutations(hosts, 2):
                yield Way(network, sender, receiver)

    def counted(self) -> Iterator[tuple[str, str, str, TrafficClass, Any]]:
        """Yield (network, host, "out" or "in", class, counters) for each class seen on a NIC."""
        for turn, links in (("out", self._out), ("in", self._in)):
            for (host, network), link in links.items():
                for kind, counters in link.counters.items():
                    if counters.offered:
                        yield network, host, turn, kind, counters
