"""Link faults (cuts) and the packet filter rules that implement them.

A cut applies to one host's link: outbound, inbound or both; for all peers or one; for all traffic,
one traffic class or one port.
"""

import hashlib
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import asdict, dataclass, field, replace
from typing import Any, Literal

from lab.net.fabric.layout import Ports
from protocol.units import exact_bit_rate

Direction = Literal["both", "out", "in"]
PortLookup = Callable[[str, str], str]
"""Maps (host, network) to the name of the switch port."""

TUNNEL_MARK = 1
"""Marks the packets of Linux guests' tunnels while they pass the rules of cuts."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Cut:
    """A fault that drops or slows traffic. `direction` is the direction as seen from `host`."""

    host: str
    network: str
    peer: str = ""
    direction: Direction = "both"
    kind: str = ""
    """A traffic class; empty for all."""

    port: int = 0
    """Source or destination port; 0 for all."""

    share: float = 1.0
    """The fraction of packets to drop; below 1 for packet loss."""

    rate_bytes_per_s: int = 0
    delay_s: float = 0.0
    """If a rate or a delay is set, traffic is throttled or delayed instead of dropped."""

    @property
    def slowdown(self) -> str:
        """The kind of slowdown: "rate", "delay", or empty if the cut drops packets."""
        return "rate" if self.rate_bytes_per_s else "delay" if self.delay_s else ""

    @property
    def is_unplugged(self) -> bool:
        """Whether it drops everything on the link, like a pulled cable."""
        return self == Cut(host=self.host, network=self.network)

    @property
    def flows(self) -> dict[str, str]:
        """For each of its directions, an id of the matching traffic that fits a rule's comment."""
        ends = {"out": (self.host, self.peer), "in": (self.peer, self.host)}
        return {
            direction: _digest(f"{self.network} {sender} {receiver} {self.kind} {self.port}")
            for direction, (sender, receiver) in ends.items()
            if self.direction in ("both", direction)
        }

    @staticmethod
    def from_dict(data: dict[str, Any]) -> "Cut":
        return VmCut(**data) if "vm" in data else Cut(**data)

    def covers(self, other: "Cut") -> bool:
        """Return whether this matches all traffic of `other`, a cut of the same host."""
        return (
            (self.host, self.network) == (other.host, other.network)
            and self.peer in ("", other.peer)
            and self.direction in ("both", other.direction)
            and self.kind in ("", other.kind)
            and self.port in (0, other.port)
        )

    def from_peer(self) -> "Cut":
        """Return the same cut as seen from the other end. Without a peer, its host is empty."""
        opposite: dict[Direction, Direction] = {"both": "both", "out": "in", "in": "out"}
        return replace(self, host=self.peer, peer=self.host, direction=opposite[self.direction])

    def overlaps(self, other: "Cut") -> bool:
        """Return whether some traffic may match both cuts."""

        def agree(first: object, second: object) -> bool:
            return not first or not second or first == second

        return any(
            self.network == seen.network
            and agree(self.host, seen.host)
            and agree(self.peer, seen.peer)
            and (self.host or seen.host) != (self.peer or seen.peer)
            and {self.direction, seen.direction} != {"out", "in"}
            and agree(self.kind, seen.kind)
            and agree(self.port, seen.port)
            for seen in (other, other.from_peer())
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class VmCut(Cut):
    """A cut of all adapters of a Linux VM or a named client. Only the VM switch applies it.

    `host` and `peer` are the addresses of VMs, which a migration or a rename does not change.
    """

    network: str = ""
    identity: str = ""
    peer_identity: str = ""
    """Those of `vm_identity`, because a new VM may get the address of a deleted one."""

    vm: str = field(compare=False)
    peer_vm: str = field(default="", compare=False)
    """The names, for people."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TunnelSparingCut(Cut):
    """A cut from which the fabric exempts the tunnels of Linux guests. It is never recorded.

    A tunnel needs both directions, and also carries the frames between two VMs of one node. So the
    VM switch drops the frames that would have crossed the link instead.
    """


def spare_tunnels(cuts: Iterable[Cut], nodes: Collection[str]) -> tuple[Cut, ...]:
    """Return `cuts`, with those that drop packets on a node's whole link sparing its tunnels."""
    return tuple(
        TunnelSparingCut(**asdict(cut))
        if cut.host in nodes and not (cut.peer or cut.port or cut.slowdown)
        else cut
        for cut in cuts
    )


def host_cuts(cuts: Iterable[Cut]) -> tuple[Cut, ...]:
    return tuple(cut for cut in cuts if not isinstance(cut, VmCut))


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """A filter rule that drops or marks a share of the packets that match all its set fields."""

    in_port: str = ""
    out_port: str = ""
    transport: int = 0
    source_port: int = 0
    target_port: int = 0
    except_sources: tuple[int, ...] = ()
    except_targets: tuple[int, ...] = ()
    """The source and target ports that do not match."""

    arp_addresses: tuple[str, str] | None = None
    """The IP addresses of the sender and the target of an ARP packet."""

    except_mark: int = 0
    clears_mark: bool = False
    """The rule removes the packet's mark, and drops nothing."""

    share: float = 1.0
    mark: int = 0
    """The mark that diverts the packet to the relay and identifies its path; 0 to drop it."""

    flow: str = field(default="", compare=False)
    """The id under which the kernel counts the matching packets; see `Cut.flows`."""


def _digest(text: str) -> str:
    return hashlib.blake2s(text.encode(), digest_size=8).hexdigest()


def with_cut(cuts: Iterable[Cut], cut: Cut) -> tuple[Cut, ...]:
    """Return `cuts` plus `cut`, which overrides those of the same kind that it covers.

    Packet loss never overrides a full cut.
    """

    def is_overridden(old: Cut) -> bool:
        return old.slowdown == cut.slowdown and cut.covers(old) and not cut.share < 1 <= old.share

    return (*(old for old in cuts if not is_overridden(old)), cut)


def rules(cuts: Iterable[Cut], ports: Ports, port_of: PortLookup) -> tuple[Rule, ...]:
    """Return the rules for `cuts`, highest drop probability first. A slowdown's only count."""
    unordered = (rule for cut in cuts for rule in _rules(cut, ports, port_of))
    return tuple(sorted(unordered, key=lambda rule: -rule.share))


def _rules(cut: Cut, ports: Ports, port_of: PortLookup) -> Iterator[Rule]:
    host_port = port_of(cut.host, cut.network)
    peer_port = port_of(cut.peer, cut.network) if cut.peer else ""
    for direction, start, end in (("out", host_port, peer_port), ("in", peer_port, host_port)):
        if cut.direction not in ("both", direction):
            continue
        for selector in _selectors(cut, ports):
            yield replace(
                selector,
                in_port=start,
                out_port=end,
                share=0.0 if cut.slowdown else cut.share,
                except_mark=TUNNEL_MARK if isinstance(cut, TunnelSparingCut) else 0,
                flow=cut.flows[direction],
            )


def _selectors(cut: Cut, ports: Ports) -> Iterator[Rule]:
    """Yield rules with only the transports and ports that a cut matches."""
    # Deferred: slow to import, and every command that lists a fault needs this module.
    from lab.net.fabric.shaping import ICMP, TCP, UDP, ports_of
    from lab.topology.networks import TrafficClass

    if cut.kind == TrafficClass.CLIENT.value and not cut.port:
        # Client traffic is whatever has no other class. ARP is spared, since all classes need it.
        others = [ports_of(kind, ports) for kind in TrafficClass if kind is not TrafficClass.CLIENT]
        for transport in (TCP, UDP, ICMP):
            taken = tuple(port for used, port in others if used == transport)
            yield Rule(transport=transport, except_sources=taken, except_targets=taken)
    elif cut.kind:
        transport, port = ports_of(TrafficClass(cut.kind), ports)
        yield from _at_either_end(transport, cut.port or port)
    elif cut.port:
        yield from _at_either_end(TCP, cut.port)
        yield from _at_either_end(UDP, cut.port)
    else:
        yield Rule()


def _at_either_end(transport: int, port: int) -> Iterator[Rule]:
    """A heartbeat has the port at both ends. It must match once, or its loss would be doubled."""
    yield Rule(transport=transport, source_port=port)
    yield Rule(transport=transport, target_port=port, except_sources=(port,))


def describe_cut(cut: Cut) -> str:
    """Describe a cut, as in `node1 to all hosts on migration, class heartbeat`."""
    direction = {"both": "with", "out": "to", "in": "from"}[cut.direction]
    scope = (f", class {cut.kind}" if cut.kind else "") + (f", port {cut.port}" if cut.port else "")
    share = "" if cut.share >= 1.0 else f", {cut.share * 100:g}% of packets"
    rate = f", limited to {exact_bit_rate(cut.rate_bytes_per_s)}" if cut.rate_bytes_per_s else ""
    delay = f", delayed by {cut.delay_s * 1000:g} ms" if cut.delay_s else ""
    if isinstance(cut, VmCut):
        where = f"{cut.vm} {direction} {cut.peer_vm or 'all VMs and clients'}"
    else:
        where = f"{cut.host} {direction} {cut.peer or 'all hosts'} on {cut.network}"
    return f"{where}{scope}{share}{rate}{delay}"
