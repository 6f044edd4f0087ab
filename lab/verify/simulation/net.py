"""The simulated network: unreliable datagrams, and ordered links that can break.

A cut applies to one network and one direction, and neither end is notified. As with TCP
retransmission, data on a link waits for the cut to heal until the sender times out.
"""

import collections
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from itertools import combinations
from typing import Any

from lab.verify.simulation.world import World

NetPath = tuple[str, str, str]
"""(network, sender, receiver)"""


@dataclass(slots=True)
class NetworkNoise:
    """Background loss, duplication and delay. `loss`, `duplicates` and `late` are probabilities."""

    loss: float = 0.0
    duplicates: float = 0.0
    late: float = 0.0
    """Probability that a datagram is delayed by up to `late_s`, which reorders datagrams."""

    delay_s: tuple[float, float] = (0.0003, 0.003)
    late_s: float = 3.0
    timeout_s: float = 10.0
    """Time without an acknowledgement after which the sender's end of a link breaks.

    The receiver's end breaks after the same time again.
    """


class Network:
    """All networks of the cluster. Hosts are addressed by name."""

    def __init__(self, world: World, noise: NetworkNoise | None = None) -> None:
        self.world = world
        self.noise = noise or NetworkNoise()
        self.random = world.stream("network")
        self.echo_random = world.stream("echoes")
        self.drops: Callable[[str, str, str, Any], bool] | None = None
        """Optional filter (network, sender, receiver, message) that returns True to drop a
        datagram.
        """

        self.lost: collections.Counter[NetPath] = collections.Counter()
        """Transmissions that cuts have blocked, by path.

        Faults use it to confirm that they took effect.
        """

        self.disruption_counts: collections.Counter[str] = collections.Counter()
        self.extra_delay_s: dict[NetPath, float] = {}
        """Extra delay on slowed paths."""

        self._cuts: collections.Counter[NetPath] = collections.Counter()
        self._hosts: dict[str, Callable[[str, Any], None]] = {}
        self._stalled: dict[Link, None] = {}
        """Links that wait for a cut to heal, as an ordered set."""

    # ---- cuts

    def cut(self, path: NetPath) -> None:
        """Cut a path. Cuts nest: a path that was cut twice must be healed twice."""
        self._cuts[path] += 1

    def heal(self, path: NetPath) -> None:
        assert self._cuts[path] > 0, "the path is not cut"
        self._cuts[path] -= 1
        if not self._cuts[path]:
            del self._cuts[path]
            stalled, self._stalled = self._stalled, {}
            for link in stalled:
                link.retransmit()

    @property
    def cut_count(self) -> int:
        """The number of paths that are cut."""
        return len(self._cuts)

    def is_cut(self, path: NetPath) -> bool:
        return bool(self._cuts) and path in self._cuts

    def blocks(self, path: NetPath) -> bool:
        """Return whether `path` is cut, and count the blocked transmission if it is."""
        if self._cuts and path in self._cuts:
            self.lost[path] += 1
            return True
        return False

    def blocks_connection(self, network: str, host: str, peer: str) -> bool:
        """Return whether either direction is cut, and count each one that is."""
        return any([self.blocks((network, host, peer)), self.blocks((network, peer, host))])

    def stall(self, link: "Link") -> None:
        self._stalled[link] = None

    def delay_for(self, path: NetPath) -> float:
        """Return the extra delay for a transmission that starts now, and count it if there is
        one.
        """
        if not self.extra_delay_s or path not in self.extra_delay_s:
            return 0.0
        self.disruption_counts["slowed"] += 1
        return self.extra_delay_s[path]

    # ---- datagrams

    def listen(self, host: str, receive: Callable[[str, Any], None]) -> None:
        self._hosts[host] = receive

    def send(self, network: str, sender: str, receiver: str, message: Any) -> None:
        noise, random = self.noise, self.random
        low, high = noise.delay_s
        delay_s = low + (high - low) * random.random()
        delay_s += self.delay_for((network, sender, receiver))
        chance = random.random()
        if chance < noise.loss:
            self.disruption_counts["lost"] += 1
            return
        chance -= noise.loss
        if chance < noise.late:
            self.disruption_counts["late"] += 1
            delay_s += noise.late_s * random.random()
        elif chance < noise.late + noise.duplicates:
            self.disruption_counts["twice"] += 1
            duplicate_delay_s = delay_s + noise.late_s * random.random()
            self.world.after(duplicate_delay_s, self._arrive, network, sender, receiver, message)
        self.world.after(delay_s, self._arrive, network, sender, receiver, message)

    def _arrive(self, network: str, sender: str, receiver: str, message: Any) -> None:
        if self.blocks((network, sender, receiver)):
            return
        if self.drops is not None and self.drops(network, sender, receiver, message):
            return
        self._hosts[receiver](network, message)


class LinkEnd:
    """One end of a link: its host, and callbacks for incoming messages and for closure."""

    __slots__ = ("host", "is_open", "link_ref", "on_closed", "receive")

    def __init__(
        self, host: str, receive: Callable[[Any], None], closed: Callable[[str], None]
    ) -> None:
        self.host = host
        self.receive = receive
        self.on_closed = closed
        self.is_open = True
        self.link_ref: list[Link] = []
        """The link that this end belongs to, once connected; at most one item."""


class _Direction:
    """One direction of a link: the messages in flight, and whether and since when it is stalled."""

    __slots__ = ("arrives_at", "path", "queue", "since", "stalled", "to")

    def __init__(self, network: NetPath, to: LinkEnd) -> None:
        self.path = network
        self.to = to
        self.queue: collections.deque[Any] = collections.deque()
        self.arrives_at = 0.0
        self.stalled = False
        self.since = 0.0


class Fin:
    """The last message from a closed end: FIN, or RST if the process was killed."""

    def __init__(self, reason: str) -> None:
        self.reason = reason


class Link:
    """A TCP connection.

    One end learns that the other has closed only if the network delivers that.
    """

    __slots__ = ("_directions", "_net", "ends")

    def __init__(self, net: Network, network: str, left: LinkEnd, right: LinkEnd) -> None:
        self._net = net
        self.ends = (left, right)
        self._directions = (
            _Direction((network, left.host, right.host), right),
            _Direction((network, right.host, left.host), left),
        )

    def send(self, end: LinkEnd, message: Any, duration_s: float = 0.0) -> None:
        """Queue `message` behind everything that `end` has sent.

        Does nothing if `end` is closed.
        """
        if not end.is_open:
            return
        path = self._directions[0] if end is self.ends[0] else self._directions[1]
        world, (low, high) = self._net.world, self._net.noise.delay_s
        path.queue.append(message)
        delay_s = low + (high - low) * self._net.random.random()
        delay_s += self._net.delay_for(path.path)
        path.arrives_at = max(path.arrives_at, world.now + delay_s + duration_s)
        world.at(path.arrives_at, self._deliver, path)

    def close(self, end: LinkEnd, reason: str = "the peer closed the link") -> None:
        """Close `end`. The peer receives what was already sent, then the close."""
        if end.is_open:
            self.send(end, Fin(reason))
            end.is_open = False

    def _deliver(self, path: _Direction) -> None:
        if path.stalled or not path.queue:
            return
        if self._net.blocks(path.path):
            path.stalled, path.since = True, self._net.world.now
            self._net.stall(self)
            self._net.world.after(self._net.noise.timeout_s, self._on_timeout, path, path.since)
            return
        message = path.queue.popleft()
        if not path.to.is_open:
            if not isinstance(message, Fin):
                self._reset(path)
            return
        if isinstance(message, Fin):
            path.to.is_open = False
            path.to.on_closed(message.reason)
        else:
            path.to.receive(message)

    def _reset(self, path: _Direction) -> None:
        """Answer a message to a closed end with a reset."""
        back = self._directions[1] if path is self._directions[0] else self._directions[0]
        if back.to.is_open and not any(isinstance(message, Fin) for message in back.queue):
            back.queue.append(Fin("the link was reset"))
            self._net.world.after(0.001, self._deliver, back)

    def retransmit(self) -> None:
        """Retransmit after a cut has healed."""
        for path in self._directions:
            if path.stalled and not self._net.is_cut(path.path):
                path.stalled = False
                for _ in range(len(path.queue)):
                    self._net.world.after(0.01, self._deliver, path)
            elif path.stalled:
                self._net.stall(self)

    def _on_timeout(self, path: _Direction, since: float) -> None:
        """Break the sender's end after a retransmission timeout. The receiver times out later."""
        if not path.stalled or path.since != since:
            return
        path.queue.clear()
        sender = self.ends[0] if path is self._directions[0] else self.ends[1]
        self._break(sender, "timed out waiting for an acknowledgement")
        self._net.world.after(
            self._net.noise.timeout_s, self._break, path.to, "timed out waiting for data"
        )

    def _break(self, end: LinkEnd, reason: str) -> None:
        if end.is_open:
            end.is_open = False
            end.on_closed(reason)


def cuts_between(*groups: Iterable[str]) -> frozenset[tuple[str, str]]:
    """Return the (sender, receiver) pairs to block so that all `groups` are separated."""
    lists = [list(group) for group in groups]
    return frozenset(
        pair
        for near, far in combinations(lists, 2)
        for sender in near
        for receiver in far
        for pair in ((sender, receiver), (receiver, sender))
    )
