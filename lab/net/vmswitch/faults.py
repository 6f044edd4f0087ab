"""Applies link faults to the frames of Linux guests. It performs no I/O and reads no clock.

A frame travels from its node to the switch, and from there to the other node, so the fabric never
sees it pass between the two. The switch therefore applies the faults between nodes itself, as well
as those that name VMs. It also drops frames for a cut of a whole link: see `TunnelSparingCut`.
"""

import random
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from lab.net.fabric.cuts import Cut, VmCut
from lab.net.links.impairment import Impairment
from lab.net.links.link import Link
from lab.net.links.queues import Packet
from lab.net.vmswitch.forwarding import transport_ports
from lab.topology.networks import TrafficClass


@dataclass(frozen=True, slots=True)
class Station:
    """The address of a VM, and the node on which it runs now. A client has no node."""

    address: str
    node: str
    identity: str = ""
    """Empty until a worker has attached. Then the address has to do."""

    @property
    def is_client(self) -> bool:
        return not self.node

    def is_vm(self, address: str, identity: str) -> bool:
        return self.address == address and self.identity in ("", identity)


CLIENTS = Station(address="", node="")
"""Whoever is behind an uplink."""


@dataclass(slots=True, kw_only=True)
class Transit:
    """A frame on its way to one receiver, which gets it when `arrive` is called."""

    frame: bytes
    sender: Station
    receiver: Station
    arrive: Callable[[], None]
    network: str = ""
    """The network that carries it to or from a node. If empty, it meets no fault of a node."""

    tunnel_network: str = ""
    """The network on which the nodes reach the switch."""

    is_evidence: bool = True
    """False for a broadcast that the receiver would ignore, so that dropping it tests nothing."""

    is_probe: bool = False
    """A probe of a port meets the faults of the VM's node, but none that names a VM."""

    passed: set["_Rule"] = field(default_factory=set)


class _Rule:
    """One direction of a cut. All frames that match it share its rate."""

    def __init__(self, cut: Cut, direction: str) -> None:
        self.cut = cut
        self.link = Link(Impairment(cut.rate_bytes_per_s, cut.delay_s))
        self._is_outbound = direction == "out"
        self._random = random.Random(f"{cut}/{direction}")

    def matches(self, transit: Transit) -> bool:
        cut = self.cut
        if cut.port and cut.port not in transport_ports(transit.frame):
            return False
        near = transit.sender if self._is_outbound else transit.receiver
        far = transit.receiver if self._is_outbound else transit.sender
        if isinstance(cut, VmCut):
            is_with_peer = not cut.peer or far.is_vm(cut.peer, cut.peer_identity)
            return not transit.is_probe and is_with_peer and near.is_vm(cut.host, cut.identity)
        if far.node == near.node or cut.network != transit.network:
            return False
        if cut.slowdown and far.is_client:
            return False  # the fabric slows the tunnel
        if cut.slowdown and not (cut.peer or cut.port) and cut.network == transit.tunnel_network:
            return False  # likewise
        return cut.host == near.node and cut.peer in ("", far.node)

    def draws_loss(self) -> bool:
        return self._random.random() < self.cut.share


class FrameFaults:
    """The faults in force, and the frames that they hold back. `now` must not decrease."""

    def __init__(self) -> None:
        self.hits: set[Cut] = set()
        """The cuts that have dropped or delayed a frame since the cuts were last set."""

        self._rules: dict[tuple[Cut, str], _Rule] = {}

    @property
    def is_clean(self) -> bool:
        return not self._rules

    def set_cuts(self, cuts: Iterable[Cut], now: float) -> None:
        """Replace the faults. The frames that a healed one has held go on at once, in order."""
        self.advance(now)
        before = self._rules
        on_frames = [cut for cut in cuts if cut.kind in ("", TrafficClass.CLIENT.value)]
        on_frames.sort(key=lambda cut: bool(cut.slowdown))  # a dropped frame takes no bandwidth
        self._rules = {
            (cut, direction): before.pop((cut, direction), _Rule(cut, direction))
            for cut in dict.fromkeys(on_frames)
            for direction in cut.flows
        }
        self.hits = set()
        for healed in reversed(before.values()):  # the last rule has the oldest frames
            while (due_s := healed.link.due_s()) is not None:
                for delivery in healed.link.deliver(due_s):
                    self._forward(delivery.packet.payload, now)

    def send(self, transit: Transit, now: float) -> None:
        """Drop a frame, hold it back, or let it arrive at once."""
        self.advance(now)
        self._forward(transit, now)

    def drops_all(self, transit: Transit) -> bool:
        """Return whether no frame like this one can arrive."""
        return any(
            not rule.cut.slowdown and rule.cut.share >= 1 and rule.matches(transit)
            for rule in self._rules.values()
        )

    def due_s(self) -> float | None:
        """Return when `advance` has something to do."""
        return min(self._due_by_link().values(), default=None)

    def advance(self, now: float) -> None:
        """Pass on the frames whose time has come."""
        while due := self._due_by_link():
            link = min(due, key=due.__getitem__)
            if due[link] > now:
                return
            for delivery in link.deliver(due[link]):
                self._forward(delivery.packet.payload, delivery.at_s)

    def _due_by_link(self) -> dict[Link, float]:
        links = (rule.link for rule in self._rules.values() if rule.cut.slowdown)
        return {link: due_s for link in links if (due_s := link.due_s()) is not None}

    def _forward(self, transit: Transit, now: float) -> None:
        """Apply the rules that a frame has not met yet, including any added while it waited."""
        for rule in self._rules.values():
            if rule in transit.passed or not rule.matches(transit):
                continue
            transit.passed.add(rule)
            if rule.cut.slowdown:
                rule.link.offer(Packet(transit, len(transit.frame)), now)
            elif not rule.draws_loss():
                continue
            if transit.is_evidence:
                self.hits.add(rule.cut)
            return
        transit.arrive()
