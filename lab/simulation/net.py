"""The simulated network: unreliable datagrams, and ordered links that can break.

A cut applies to one network and one direction, and neither end is notified. As with TCP
retransmission, data on a link waits for the cut to heal until the sender times out.
"""

import collections
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from lab.simulation.world import World

Way = tuple[str, str, str]
"""(network, sender, receiver)"""


@dataclass(slots=True)
class Weather:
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

    def __init__(self, world: World, weather: Weather | None = None) -> None:
        self.world = world
        self.weather = weather or Weather()
        self.random = world.stream("network")
        self.drops: Callable[[str, str, str, Any], bool] | None = None
        """Optional filter (network, sender, receiver, message) that returns True to drop a
        datagram.
        """

        self.lost: collections.Counter[Way] = collections.Counter()
        """Transmissions that cuts have blocked, by path.

        Faults use it to confirm that they took effect.
        """

        self.disturbed: collections.Counter[str] = collections.Counter()
        self.longer_s: dict[Way, float] = {}
        """Extra delay on slowed paths."""

        self._cuts: collections.Counter[Way] = collections.Counter()
        self._hosts: dict[str, Callable[[str, Any], None]] = {}
        self._stalled: dict[Link, None] = {}
        """Links that wait for a cut to heal, as an ordered set."""

    # ---- cuts

    def cut(self, way: Way) -> None:
        """Cut a path. Cuts nest: a path that was cut twice must be healed twice."""
        self._cuts[way] += 1

    def heal(self, way: Way) -> None:
        assert self._cuts[way] > 0, "the path is not cut"
        self._cuts[way] -= 1
        if not self._cuts[way]:
            del self._cuts[way]
            stalled, self._stalled = self._stalled, {}
            for link in stalled:
                link.go_on()

    @property
    def cuts(self) -> int:
        """The number of paths that are cut."""
        return len(self._cuts)

    def is_cut(self, way: Way) -> bool:
        return bool(self._cuts) and way in self._cuts

    def blocks(self, way: Way) -> bool:
        """Return whether `path` is cut, and count the blocked transmission if it is."""
        if self._cuts and way in self._cuts:
            self.lost[way] += 1
            return True
        return False

    def stall(self, link: "Link") -> None:
        self._stalled[link] = None

    def slowed_s(self, way: Way) -> float:
        """Return the extra delay for a transmission that starts now, and count it if there is
        one.
        """
        if not self.longer_s or way not in self.longer_s:
            return 0.0
        self.disturbed["slowed"] += 1
        return self.longer_s[way]

    # ---- datagrams

    def listen(self, host: str, receive: Callable[[str, Any], None]) -> None:
        self._hosts[host] = receive

    def send(self, network: str, sender: str, receiver: str, message: Any) -> None:
        weather, random = self.weather, self.random
        low, high = weather.delay_s
        delay_s = low + (high - low) * random.random()
        delay_s += self.slowed_s((network, sender, receiver))
        chance = random.random()
        if chance < weather.loss:
            self.disturbed["lost"] += 1
            return
        chance -= weather.loss
        if chance < weather.late:
            self.disturbed["late"] += 1
            delay_s += weather.late_s * random.random()
        elif chance < weather.late + weather.duplicates:
            self.disturbed["twice"] += 1
            again_s = delay_s + weather.late_s * random.random()
            self.world.after(again_s, self._arrive, network, sender, receiver, message)
        self.world.after(delay_s, self._arrive, network, sender, receiver, message)

    def _arrive(self, network: str, sender: str, receiver: str, message: Any) -> None:
        if self.blocks((network, sender, receiver)):
            return
        if self.drops is not None and self.drops(network, sender, receiver, message):
            return
        self._hosts[receiver](network, message)


class End:
    """One end of a link: its host, and callbacks for incoming messages and for closure."""

    __slots__ = ("closed", "holder", "host", "is_open", "receive")

    def __init__(
        self, host: str, receive: Callable[[Any], None], closed: Callable[[str], None]
    ) -> None:
        self.host = host
        self.receive = receive
        self.closed = closed
        self.is_open = True
        self.holder: list[Link] = []
        """The link that this end belongs to, once connected; at most one item."""


class _Way:
    """One direction of a link: the messages in flight, and whether and since when it is stalled."""

    __slots__ = ("arrives_at", "network", "queue", "since", "stalled", "to")

    def __init__(self, network: Way, to: End) -> None:
        self.network = network
        self.to = to
        self.queue: collections.deque[Any] = collections.deque()
        self.arrives_at = 0.0
        self.stalled = False
        self.since = 0.0


class Gone:
    """The last message from a closed end: FIN, or RST if the process was killed."""

    def __init__(self, reason: str) -> None:
        self.reason = reason


class Link:
    """A TCP connection.

    One end learns that the other has closed only if the network delivers that.
    """

    __slots__ = ("_net", "_ways", "ends")

    def __init__(self, net: Network, network: str, left: End, right: End) -> None:
        self._net = net
        self.ends = (left, right)
        self._ways = (
            _Way((network, left.host, right.host), right),
            _Way((network, right.host, left.host), left),
        )

    def send(self, end: End, message: Any, takes_s: float = 0.0) -> None:
        """Queue `message` behind everything that `end` has sent.

        Does nothing if `end` is closed.
        """
        if not end.is_open:
            return
        way = self._ways[0] if end is self.ends[0] else self._ways[1]
        world, (low, high) = self._net.world, self._net.weather.delay_s
        way.queue.append(message)
        delay_s = low + (high - low) * self._net.random.random()
        delay_s += self._net.slowed_s(way.network)
        way.arrives_at = max(way.arrives_at, world.now + delay_s + takes_s)
        world.at(way.arrives_at, self._deliver, way)

    def close(self, end: End, reason: str = "the peer closed the link") -> None:
        """Close `end`. The peer receives what was already sent, then the close."""
        if end.is_open:
            self.send(end, Gone(reason))
            end.is_open = False

    def _deliver(self, way: _Way) -> None:
        if way.stalled or not way.queue:
            return
        if self._net.blocks(way.network):
            way.stalled, way.since = True, self._net.world.now
            self._net.stall(self)
            self._net.world.after(self._net.weather.timeout_s, self._lose_patience, way, way.since)
            return
        message = way.queue.popleft()
        if not way.to.is_open:
            if not isinstance(message, Gone):
                self._refuse(way)
            return
        if isinstance(message, Gone):
            way.to.is_open = False
            way.to.closed(message.reason)
        else:
            way.to.receive(message)

    def _refuse(self, way: _Way) -> None:
        """Answer a message to a closed end with a reset."""
        back = self._ways[1] if way is self._ways[0] else self._ways[0]
        if back.to.is_open and not any(isinstance(message, Gone) for message in back.queue):
            back.queue.append(Gone("the link was reset"))
            self._net.world.after(0.001, self._deliver, back)

    def go_on(self) -> None:
        """Retransmit after a cut has healed."""
        for way in self._ways:
            if way.stalled and not self._net.is_cut(way.network):
                way.stalled = False
                for _ in range(len(way.queue)):
                    self._net.world.after(0.01, self._deliver, way)
            elif way.stalled:
                self._net.stall(self)

    def _lose_patience(self, way: _Way, since: float) -> None:
        """Break the sender's end after a retransmission timeout. The receiver times out later."""
        if not way.stalled or way.since != since:
            return
        way.queue.clear()
        sender = self.ends[0] if way is self._ways[0] else self.ends[1]
        self._break(sender, "timed out waiting for an acknowledgement")
        self._net.world.after(
            self._net.weather.timeout_s, self._break, way.to, "timed out waiting for data"
        )

    def _break(self, end: End, reason: str) -> None:
        if end.is_open:
            end.is_open = False
            end.closed(reason)
