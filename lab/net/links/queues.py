"""Schedule traffic classes on a busy link by priority and weight, with minimum and maximum
rates.
"""

import collections
import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from lab.topology.networks import Queue, TrafficClass, effective_classes

CREDIT_S = 0.02
"""The unused minimum or maximum rate that a class may accumulate for a burst, in seconds."""


@dataclass(frozen=True, slots=True)
class Packet:
    """A datagram or a chunk of a stream."""

    payload: Any
    size_bytes: int
    kind: TrafficClass = TrafficClass.CLIENT
    flow: Any = None
    """Packets of one flow stay in order. None uses the traffic class as the flow."""

    is_stream: bool = False
    """Stream data is retransmitted or held where a datagram would be dropped."""

    sent_s: float = math.inf
    """When it entered the first link of its path; see `Link.flush`."""


@dataclass(frozen=True, slots=True)
class Share:
    """The scheduling parameters of a class. Higher priority goes first; a rate of 0 is no limit."""

    priority: int = 0
    weight: int = 1
    minimum_bytes_per_s: float = 0
    maximum_bytes_per_s: float = 0


DEFAULT_SHARE = Share()


def shares_of(classes: Mapping[str, Queue], rate_bytes_per_s: int) -> dict[TrafficClass, Share]:
    """Return the scheduling parameters of the classes on a link of this rate."""
    return {
        TrafficClass(kind): Share(
            queue.priority or 0, queue.weight or 1, queue.minimum or 0, queue.maximum or 0
        )
        for kind, queue in effective_classes(classes, rate_bytes_per_s).items()
    }


class _ClassQueue:
    """The FIFO of one class, with the times at which its guarantee and its ceiling let it send."""

    __slots__ = ("capped_until_s", "guaranteed_at_s", "order", "packets", "share", "tag")

    def __init__(self, share: Share, order: int) -> None:
        self.packets: collections.deque[tuple[float, Packet, Any]] = collections.deque()
        self.share, self.order = share, order
        self.guaranteed_at_s = float("-inf")
        self.capped_until_s = float("-inf")
        self.tag = 0.0

    def ready_s(self) -> float:
        return max(self.packets[0][0], self.capped_until_s)

    def on_sent(self, size_bytes: int, queued_s: float, now: float, *, is_guaranteed: bool) -> None:
        """Charge a packet to the minimum or else to the weight, which divides only the rest."""
        share = self.share
        if is_guaranteed:
            duration_s = size_bytes / share.minimum_bytes_per_s
            self.guaranteed_at_s = max(self.guaranteed_at_s, now - CREDIT_S) + duration_s
        else:
            self.tag += size_bytes / share.weight
        if share.maximum_bytes_per_s:
            duration_s = size_bytes / share.maximum_bytes_per_s
            # A class makes up for its wait behind other classes, but not for being idle.
            self.capped_until_s = max(self.capped_until_s, queued_s, now - CREDIT_S) + duration_s


class Queues:
    """The queues of one link. A class below its minimum rate goes before all others.

    Without any shares they act as one FIFO: packets leave in the order of their arrival.
    """

    def __init__(self, shares: Mapping[TrafficClass, Share]) -> None:
        self._queues = {
            kind: _ClassQueue(shares.get(kind, DEFAULT_SHARE), order)
            for order, kind in enumerate(TrafficClass)
        }
        self._virtual_times: dict[int, float] = collections.defaultdict(float)
        """The tag of the last packet sent at each priority. An idle class accumulates no credit."""

        self.datagram_bytes = dict.fromkeys(TrafficClass, 0)
        """The size of each class's queued datagrams."""

        self._is_fifo = not shares
        self._packets = 0

    def __bool__(self) -> bool:
        return self._packets > 0

    def set_share(self, kind: TrafficClass, share: Share) -> None:
        """Set the scheduling parameters of a class."""
        self._queues[kind].share = share

    def put(self, packet: Packet, now: float, outcome: Any = None) -> None:
        """Queue a packet. `take` returns `outcome` along with it."""
        waiting = self._queues[packet.kind]
        if not waiting.packets:
            waiting.tag = max(waiting.tag, self._virtual_times[waiting.share.priority])
        waiting.packets.append((now, packet, outcome))
        if not packet.is_stream:
            self.datagram_bytes[packet.kind] += packet.size_bytes
        self._packets += 1

    def ready_s(self, now: float) -> float | None:
        """Return the earliest time from `now` at which a packet can be taken, or None if empty."""
        times = [queue.ready_s() for queue in self._queues.values() if queue.packets]
        return max(now, min(times)) if times else None

    def contested_priority(self, now: float) -> int | None:
        """Return the highest priority that could be sent now, if a lower one could too."""
        ready = {
            queue.share.priority
            for queue in self._queues.values()
            if queue.packets and queue.ready_s() <= now
        }
        return max(ready) if len(ready) > 1 else None

    def take(self, now: float) -> tuple[Packet, Any]:
        """Dequeue the next packet. One must be ready according to `ready_s`."""
        eligible = [
            queue for queue in self._queues.values() if queue.packets and queue.ready_s() <= now
        ]
        below_minimum = [
            queue
            for queue in eligible
            if queue.share.minimum_bytes_per_s and queue.guaranteed_at_s <= now
        ]
        if below_minimum:
            chosen = min(below_minimum, key=lambda queue: (queue.guaranteed_at_s, queue.order))
        elif self._is_fifo:
            chosen = min(eligible, key=lambda queue: (queue.ready_s(), queue.tag, queue.order))
        else:
            chosen = min(
                eligible, key=lambda queue: (-queue.share.priority, queue.tag, queue.order)
            )
        queued_s, packet, outcome = chosen.packets.popleft()
        if not below_minimum:
            priority = chosen.share.priority
            self._virtual_times[priority] = max(self._virtual_times[priority], chosen.tag)
        chosen.on_sent(packet.size_bytes, queued_s, now, is_guaranteed=bool(below_minimum))
        if not packet.is_stream:
            self.datagram_bytes[packet.kind] -= packet.size_bytes
        self._packets -= 1
        return packet, outcome
