"""The network model of a lab: each packet passes through the chain of links on its path."""

import itertools
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from lab.net.links.impairment import CLEAN, Impairment, link_impairment, same_site
from lab.net.links.link import Delivery, Link
from lab.net.links.queues import Packet, shares_of
from lab.net.links.randomness import SEGMENT_BYTES
from lab.net.relay.faults import (
    Fault,
    NetworkPath,
    NicLimits,
    PathImpairment,
    impairments_by_path,
    nic_limits,
)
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


def flip_bit(content: bytes, bit: int | None) -> bytes:
    if bit is None or not content:
        return content
    changed = bytearray(content)
    changed[bit // 8 % len(content)] ^= 1 << bit % 8
    return bytes(changed)


def _rates(link: Link) -> list[float]:
    return [link.impairment_for(kind).rate_bytes_per_s for kind in TrafficClass]


class NetworkModel:
    """All links of a lab. Each NIC and each site has one link per direction.

    A path between two hosts gets a dedicated link when a fault first applies to it. Like the
    switch of the netns fabric, it lies between the two NICs.
    """

    def __init__(self, topology: "Topology", seed: str = "", *, are_counted: bool = True) -> None:
        """If `are_counted`, packets also pass through unimpaired links so that they are counted."""
        self._topology, self._seed, self._are_counted = topology, seed, are_counted
        self._out: dict[tuple[str, str], Link] = {}
        self._in: dict[tuple[str, str], Link] = {}
        self._shared: dict[tuple[str, str], Link] = {}
        """The queues of half-duplex NICs, which both directions pass before their own link."""

        self._sites: dict[tuple[str, str], Link] = {}
        self._fault_links: dict[NetworkPath, Link] = {}
        self._faults: dict[NetworkPath, PathImpairment] = {}
        self._limits: dict[Link, NicLimits] = {}
        """The current limits of each NIC's link that a fault has ever changed."""

        self.revision = 0
        """Rises whenever the faults are set."""

        self._links: dict[NetworkPath, tuple[Link, ...]] = {}
        self._impairment_cache: dict[tuple[NetworkPath, TrafficClass], Impairment] = {}
        self._busy: set[Link] = set()
        for network, spec in topology.networks.items():
            for host in hosts_on(topology, network):
                settings = nic(topology, host, network)
                shares = shares_of(spec.classes, settings.rate or 0)
                wire = link_impairment(settings)
                rate = Impairment(wire.rate_bytes_per_s)
                nic_seed = f"{seed}/{network}/{host}"
                if spec.duplex == "half":
                    self._shared[host, network] = Link(rate, shares)
                    unlimited = replace(wire, rate_bytes_per_s=0)
                    self._out[host, network] = Link(unlimited, seed=f"{nic_seed}/out")
                    self._in[host, network] = Link()
                else:
                    self._out[host, network] = Link(wire, shares, f"{nic_seed}/out")
                    self._in[host, network] = Link(rate, shares, f"{nic_seed}/in")
        for name, site in topology.sites.items():
            for direction in ("up", "down"):
                self._sites[name, direction] = Link(
                    link_impairment(site.wan), {}, f"{seed}/{name}/{direction}"
                )

    def follow(self, topology: "Topology", faults: Iterable[Fault], now: float) -> None:
        """Take other link settings and further hosts. Packets in flight stay, in their order."""
        wanted = NetworkModel(topology, self._seed)
        for links, wanted_links in (
            (self._out, wanted._out),
            (self._in, wanted._in),
            (self._shared, wanted._shared),
            (self._sites, wanted._sites),
        ):
            for key, link in wanted_links.items():
                links.setdefault(key, link).take_settings(link, now)
        self._topology = topology
        self._limits.clear()
        self.set_faults(faults, now)

    def links(self, path: NetworkPath) -> tuple[Link, ...]:
        """Return the links on a path, in order."""
        if path not in self._links:  # cached: needed for every packet, changed only by faults
            self._links[path] = self._chain(path)
        return self._links[path]

    def _chain(self, path: NetworkPath) -> tuple[Link, ...]:
        chain = []
        if shared := self._shared.get((path.sender, path.network)):
            chain.append(shared)
        chain.append(self._out[path.sender, path.network])
        if path in self._fault_links:
            chain.append(self._fault_links[path])
        if not same_site(self._topology, path.sender, path.receiver):
            for host, direction in ((path.sender, "up"), (path.receiver, "down")):
                if site := self._site(host):
                    chain.append(self._sites[site, direction])
        if shared := self._shared.get((path.receiver, path.network)):
            chain.append(shared)
        chain.append(self._in[path.receiver, path.network])
        if not self._are_counted:
            chain = [link for link in chain if not link.is_clean] or chain[:1]
        return tuple(dict.fromkeys(chain))

    def is_clean(self, path: NetworkPath, kind: TrafficClass) -> bool:
        return self.path_impairment(path, kind) is CLEAN

    def path_impairment(self, path: NetworkPath, kind: TrafficClass) -> Impairment:
        """Return the combined impairment of a traffic class on a path, including its maximum."""
        if (path, kind) not in self._impairment_cache:
            combined = CLEAN
            for link in self.links(path):
                combined = combined.combine(link.impairment_for(kind))
                combined = combined.combine(Impairment(link.ceiling_bytes_per_s(kind)))
            self._impairment_cache[path, kind] = CLEAN if combined == CLEAN else combined
        return self._impairment_cache[path, kind]

    def _site(self, host: str) -> str | None:
        topology = self._topology
        if host in topology.nodes:
            return topology.nodes[host].site
        if host in topology.all_coordinators:
            return topology.all_coordinators[host].site
        return None if topology.san is None else topology.san.site

    # ---- sending and delivery

    def offer(
        self,
        path: NetworkPath,
        content: bytes,
        to: Any,
        now: float,
        headers_bytes: int = 0,
        **fields: Any,
    ) -> None:
        """Send `content` for delivery to `to`. `fields` are passed on to its `Packet`."""
        first, *rest = self.links(path)
        hop = Hop(tuple(rest), content, to)
        self._busy.add(first)
        first.offer(Packet(hop, len(content) + headers_bytes, sent_s=now, **fields), now)

    def count_bypassed(self, path: NetworkPath, kind: TrafficClass, content_bytes: int) -> None:
        """Count stream bytes that bypassed the links of an unimpaired path."""
        segments = -(-content_bytes // SEGMENT_BYTES)
        for link in self.links(path):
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
        while due := min(self._due(), key=lambda entry: entry[1], default=None):
            link, due_s = due
            if due_s > now:
                break
            for delivery in link.deliver(due_s):
                hop: Hop = delivery.packet.payload
                content = flip_bit(hop.content, delivery.flipped_bit)
                if not hop.links:
                    yield hop.to, content, delivery
                    continue
                following, packet = Hop(hop.links[1:], content, hop.to), delivery.packet
                self._busy.add(hop.links[0])
                forwarded = Packet(
                    following,
                    packet.size_bytes,
                    packet.kind,
                    packet.flow,
                    packet.is_stream,
                    packet.sent_s,
                )
                hop.links[0].offer(forwarded, delivery.at_s)
        self._busy = {link for link in self._busy if link.due_s() is not None}

    # ---- faults and counters

    def set_faults(self, faults: Iterable[Fault], now: float) -> int:
        """Replace the active faults and return the number of affected paths.

        Faults add to the topology's settings. Paths whose faults do not change are left untouched.
        """
        faults = tuple(faults)
        for host, network in self._out:
            self._limit_nic(host, network, faults, now)
        wanted = impairments_by_path(faults, (*self.paths(), *self._tunnel_paths()))
        for path in {**self._faults, **wanted}:
            before, after = (
                self._faults.get(path, PathImpairment()),
                wanted.get(path, PathImpairment()),
            )
            if path not in self._fault_links:  # also for a NIC's rate, to count its hits
                names = f"{path.network}/{path.sender}/{path.receiver}"
                self._fault_links[path] = Link(seed=f"{self._seed}/{names}")
            if before == after:
                continue
            link = self._fault_links[path]
            old_rates = _rates(link)
            if before.all_classes != after.all_classes:
                link.impair(after.all_classes, now)
            for kind in before.by_class.keys() - after.by_class.keys():
                link.heal(now, kind)
            for kind, impairment in after.by_class.items():
                if before.by_class.get(kind) != impairment:
                    link.impair(impairment, now, kind)
            if _rates(link) != old_rates:
                link.flush(now)
            self._busy.add(link)
        self._faults = wanted
        self.revision += 1
        self._links.clear()
        self._impairment_cache.clear()
        return sum(not path.is_tunnel for path in wanted)

    def _limit_nic(self, host: str, network: str, faults: Sequence[Fault], now: float) -> None:
        healthy = nic_limits(self._topology, host, network, "out", ())
        outbound = nic_limits(self._topology, host, network, "out", faults)
        inbound = nic_limits(self._topology, host, network, "in", faults)
        wanted = {self._out[host, network]: outbound, self._in[host, network]: inbound}
        shared = self._shared.get((host, network))
        if shared and outbound == inbound:  # half duplex: the two directions share the limits
            wanted = dict.fromkeys(wanted, healthy) | {shared: outbound}
        elif shared:
            wanted[shared] = healthy
        for link, limits in wanted.items():
            if limits == self._limits.get(link, healthy):
                continue
            self._limits[link] = limits
            rate = limits.rate_bytes_per_s
            shares = shares_of(limits.classes, rate)
            if limits == healthy and shared and link is not shared:
                link.reshape(0, {}, now)
            else:
                link.reshape(rate, shares, now)

    def packets_matching(self, fault: Fault) -> int:
        """Return a running count of the packets that an active fault matches."""
        links = [link for path, link in self._fault_links.items() if fault.matches(path)]
        if links and fault.sender and fault.on_each_path != fault.impairment:
            # A packet has met the sender's limit as soon as it waits in the NIC.
            links = [self._out[fault.sender, fault.network]]
        return sum(
            counters.offered
            for link in links
            for kind, counters in link.counters.items()
            if not fault.kinds or kind in fault.kinds
        )

    def paths(self) -> Iterator[NetworkPath]:
        """Yield the path between every ordered pair of hosts on each network."""
        for network in self._topology.networks:
            hosts = hosts_on(self._topology, network)
            for sender, receiver in itertools.permutations(hosts, 2):
                yield NetworkPath(network, sender, receiver)

    def _tunnel_paths(self) -> Iterator[NetworkPath]:
        """The VM switch is on a coordinator's host."""
        coordinators = self._topology.all_coordinators
        for path in self.paths():
            if path.sender in coordinators or path.receiver in coordinators:
                yield replace(path, is_tunnel=True)

    def nic_counters(self) -> Iterator[tuple[str, str, str, TrafficClass, Any]]:
        """Yield (network, host, direction, class, counters) for each class seen on a NIC."""
        for direction, links in (("out", self._out), ("in", self._in), ("both", self._shared)):
            for (host, network), link in links.items():
                for kind, counters in link.counters.items():
                    if counters.offered:
                        yield network, host, direction, kind, counters
