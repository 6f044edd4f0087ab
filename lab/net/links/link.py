"""A state machine for one direction of a link: given packets and the time, it computes arrivals.

It performs no I/O and reads no clock. Call `offer` to send, `due_s` for the next wake-up time, and
`deliver` to collect arrivals. A half-duplex link uses one `Link` for both directions.
"""

import heapq
import itertools
from collections.abc import Mapping
from dataclasses import dataclass, replace
from types import MappingProxyType
from typing import Any

from lab.net.links.impairment import CLEAN, Impairment
from lab.net.links.queues import DEFAULT_SHARE, Packet, Queues, Share
from lab.net.links.randomness import PacketOutcome, PacketRandomizer
from lab.topology.networks import TrafficClass

BACKLOG_S = 0.05
"""The datagrams that one class may have queued, as transmission time; more are dropped.

Streams do not count, because their senders wait instead of overflowing the queue.
"""

BACKLOG_BYTES_MIN = 192 << 10
"""Three of the largest frames that the netns switch diverts."""

WINDOW_BYTES = 16 << 20
"""The stream bytes in flight, over all streams, above which senders must wait."""

RETRANSMIT_DELAY_MIN_S = 0.01
"""The minimum retransmission delay. Lost stream data otherwise arrives one round trip late."""

REORDER_DELAY_MIN_S = 0.001
NO_SHARES: Mapping[TrafficClass, Share] = MappingProxyType({})


@dataclass(frozen=True, slots=True)
class Delivery:
    """The arrival of `packet`. `flipped_bit` is the index of its corrupted bit, if any."""

    at_s: float
    packet: Packet
    flipped_bit: int | None = None
    is_copy: bool = False


@dataclass(slots=True)
class Counters:
    """Cumulative packet counters of one traffic class."""

    offered: int = 0
    offered_bytes: int = 0
    delivered: int = 0
    delivered_bytes: int = 0
    lost: int = 0
    cut: int = 0
    dropped: int = 0
    """Dropped because the queue was full."""

    too_large: int = 0
    beyond_limit: int = 0
    duplicated: int = 0
    reordered: int = 0
    corrupted: int = 0
    resent: int = 0
    contested: int = 0
    """Sent while packets of different priorities waited."""

    out_of_turn: int = 0
    """Sent ahead of a higher priority, although the class has no minimum. This must stay 0."""


class Link:
    """One direction of a link, with its queues and impairments."""

    def __init__(
        self,
        impairment: Impairment = CLEAN,
        shares: Mapping[TrafficClass, Share] = NO_SHARES,
        seed: str = "",
        backlog_bytes: int | None = None,
        window_bytes: int = WINDOW_BYTES,
    ) -> None:
        self.counters = {kind: Counters() for kind in TrafficClass}
        self._impairment = impairment
        self._class_impairments: dict[TrafficClass, Impairment] = {}
        self._shares = shares
        self._queues = Queues(shares)
        self._randomizer = PacketRandomizer(seed)
        self._backlog_bytes, self._window_bytes = backlog_bytes, window_bytes
        self._free_at_s = float("-inf")
        self._flushed_s = float("-inf")
        self._in_flight: list[tuple[float, int, Delivery]] = []
        self._numbers = itertools.count()
        self._last_s: dict[Any, float] = {}
        """The latest arrival of each flow that has packets in flight."""

        self._held: list[Delivery] = []
        self._bytes_towards_limit = dict.fromkeys(TrafficClass, 0)
        self._stream_bytes = 0
        self._has_no_limit = self._is_unlimited()

    # ---- configuration

    @property
    def is_clean(self) -> bool:
        """Whether the link currently has no impairment."""
        return self._impairment.is_clean and not self._class_impairments

    def _is_unlimited(self) -> bool:
        wires = (self._impairment, *self._class_impairments.values())
        return not self._shares and not any(wire.rate_bytes_per_s for wire in wires)

    def impairment_for(self, kind: TrafficClass) -> Impairment:
        """Return the current impairment of a traffic class."""
        return self._class_impairments.get(kind, self._impairment)

    def ceiling_bytes_per_s(self, kind: TrafficClass) -> float:
        """Return the maximum that the topology gives a traffic class, or 0 if it has none."""
        return self._shares.get(kind, DEFAULT_SHARE).maximum_bytes_per_s

    def impair(self, impairment: Impairment, now: float, kind: TrafficClass | None = None) -> None:
        """Set the impairment of the link, or of class `kind`, for which the rate is a ceiling."""
        self._advance(now, inclusive=False)
        if kind is None:
            self._impairment = impairment
        else:
            self._class_impairments[kind] = impairment
        self._reconfigure(now, tuple(TrafficClass) if kind is None else (kind,))

    def heal(self, now: float, kind: TrafficClass) -> None:
        """Remove a class's own impairment, so that the link's applies to it again."""
        self._advance(now, inclusive=False)
        self._class_impairments.pop(kind, None)
        self._reconfigure(now, (kind,))

    def reshape(
        self, rate_bytes_per_s: float, shares: Mapping[TrafficClass, Share], now: float
    ) -> None:
        """Replace the link's rate and its classes, for the packets that are sent from now on."""
        self._advance(now, inclusive=False)
        self._impairment = replace(self._impairment, rate_bytes_per_s=rate_bytes_per_s)
        self._shares = shares
        self.flush(now)

    def take_settings(self, other: "Link", now: float) -> None:
        """Replace the link's impairment and its classes with those of `other`."""
        if (self._impairment, self._shares) != (other._impairment, other._shares):
            self.impair(other._impairment, now)
            self.reshape(other._impairment.rate_bytes_per_s, other._shares, now)

    def flush(self, now: float) -> None:
        """Exempt all that was sent before `now` from the link's rates, because they have changed.

        The window of a fast stream would block a slowed link for seconds, and a packet that began
        at a low rate would block a healed one. The kernel drops its queue, but streams here cannot
        lose data.
        """
        self._flushed_s = now
        self._free_at_s = now
        in_flight = sorted(self._in_flight, key=_delivery_order)
        self._in_flight = []
        self._last_s.clear()
        for _, _, delivery in in_flight:
            at_s = min(delivery.at_s, now + self.impairment_for(delivery.packet.kind).delay_s)
            self._schedule_in_order(delivery.packet, delivery.flipped_bit, at_s, delivery.is_copy)
        while (ready_s := self._queues.ready_s(now)) is not None:
            packet, outcome = self._queues.take(ready_s)
            self._propagate(packet, outcome, now)
        self._queues = Queues(self._shares)
        self._reconfigure(now, tuple(TrafficClass))

    def _reconfigure(self, now: float, kinds: tuple[TrafficClass, ...]) -> None:
        self._has_no_limit = self._is_unlimited()
        for kind in kinds:
            self._bytes_towards_limit[kind] = 0
            share = self._shares.get(kind, DEFAULT_SHARE)
            own = self._class_impairments.get(kind, CLEAN).rate_bytes_per_s
            if own:
                ceiling = share.maximum_bytes_per_s
                share = replace(share, maximum_bytes_per_s=min(own, ceiling) if ceiling else own)
            self._queues.set_share(kind, share)
        self._release(now)

    def _release(self, now: float) -> None:
        """Release held stream packets, ahead of anything that their flows have sent since."""
        held, self._held = self._held, []
        flows = {_flow(delivery.packet) for delivery in held}
        later = [delivery for delivery in self._in_flight if _flow(delivery[2].packet) in flows]
        if later:
            self._in_flight = [
                delivery for delivery in self._in_flight if _flow(delivery[2].packet) not in flows
            ]
            heapq.heapify(self._in_flight)
        for flow in flows:
            self._last_s.pop(flow, None)
        for pending in (
            *held,
            *(delivery for _, _, delivery in sorted(later, key=_delivery_order)),
        ):
            at_s = max(pending.at_s, now + self.impairment_for(pending.packet.kind).delay_s)
            self._schedule_in_order(pending.packet, pending.flipped_bit, at_s)

    # ---- sending

    def room_bytes(self) -> int:
        """Return the free stream window in bytes; negative if it is exceeded."""
        return self._window_bytes - self._stream_bytes

    def offer(self, packet: Packet, now: float) -> None:
        """Send `packet`. Packets offered at the same time leave in scheduling order.

        `now` must not decrease between calls.
        """
        self._advance(now, inclusive=False)
        impairment, counters = self.impairment_for(packet.kind), self.counters[packet.kind]
        counters.offered += 1
        counters.offered_bytes += packet.size_bytes
        outcome = self._randomizer.draw(packet, impairment)
        if packet.is_stream:
            self._stream_bytes += packet.size_bytes
        elif self._drop_early(packet, outcome, impairment, counters):
            return
        if (self._has_no_limit and not self._queues) or packet.sent_s < self._flushed_s:
            self._propagate(packet, outcome, now)
        else:
            self._queues.put(packet, now, outcome)

    def _drop_early(
        self, packet: Packet, outcome: PacketOutcome, impairment: Impairment, counters: Counters
    ) -> bool:
        """Return whether a datagram is dropped before queueing, and count it if so.

        Random loss is applied later, because a lost packet still uses bandwidth.
        """
        if impairment.cut:
            counters.cut += 1
        elif impairment.largest_bytes and packet.size_bytes > impairment.largest_bytes:
            counters.too_large += 1
        elif self._exceeds_limit(packet, impairment):
            counters.beyond_limit += 1
        elif self._exceeds_backlog(packet, impairment):
            counters.dropped += 1
        else:
            return False
        return True

    def _exceeds_backlog(self, packet: Packet, impairment: Impairment) -> bool:
        by_rate = max(impairment.rate_bytes_per_s * BACKLOG_S, BACKLOG_BYTES_MIN)
        queued_bytes = self._queues.datagram_bytes[packet.kind]
        return queued_bytes + packet.size_bytes > (self._backlog_bytes or by_rate)

    def _exceeds_limit(self, packet: Packet, impairment: Impairment) -> bool:
        if not impairment.limit_bytes:
            return False
        self._bytes_towards_limit[packet.kind] += packet.size_bytes
        return self._bytes_towards_limit[packet.kind] > impairment.limit_bytes

    # ---- delivery

    def due_s(self) -> float | None:
        """Return the time of the next event, or None if none is pending."""
        times = [self._in_flight[0][0]] if self._in_flight else []
        if self._queues:
            times.append(self._queues.ready_s(self._free_at_s) or 0.0)
        return min(times) if times else None

    def deliver(self, now: float) -> list[Delivery]:
        """Return the undelivered packets that have arrived by `now`, in order."""
        self._advance(now, inclusive=True)
        arrived = []
        while self._in_flight and self._in_flight[0][0] <= now:
            delivery = heapq.heappop(self._in_flight)[2]
            packet = delivery.packet
            if self._last_s.get(_flow(packet)) == delivery.at_s:
                del self._last_s[_flow(packet)]
            impairment, counters = self.impairment_for(packet.kind), self.counters[packet.kind]
            if packet.is_stream and (impairment.cut or self._exceeds_limit(packet, impairment)):
                self._held.append(delivery)
                continue
            if impairment.cut:
                counters.cut += 1
                continue
            if packet.is_stream:
                self._stream_bytes -= packet.size_bytes
            counters.delivered += 1
            counters.delivered_bytes += packet.size_bytes
            arrived.append(delivery)
        return arrived

    def forget(self, flow: Any) -> None:
        """Discard the held packets of a closed stream."""
        discarded = [delivery for delivery in self._held if delivery.packet.flow == flow]
        self._held = [delivery for delivery in self._held if delivery.packet.flow != flow]
        self._stream_bytes -= sum(delivery.packet.size_bytes for delivery in discarded)

    def _advance(self, now: float, *, inclusive: bool) -> None:
        """Transmit the queued packets whose turn has come by `now`."""
        while self._queues:
            at_s = self._queues.ready_s(self._free_at_s)
            if at_s is None or at_s > now or (at_s == now and not inclusive):
                return
            highest = self._queues.contested_priority(at_s) if self._shares else None
            packet, outcome = self._queues.take(at_s)
            if highest is not None:
                self._count_contest(packet.kind, highest)
            rate = self._impairment.rate_bytes_per_s
            self._free_at_s = at_s + packet.size_bytes / rate if rate else at_s
            self._propagate(packet, outcome, self._free_at_s)

    def _count_contest(self, winner: TrafficClass, highest_priority: int) -> None:
        share = self._shares.get(winner, DEFAULT_SHARE)
        self.counters[winner].contested += 1
        if share.priority < highest_priority and not share.minimum_bytes_per_s:
            self.counters[winner].out_of_turn += 1

    def _propagate(self, packet: Packet, outcome: PacketOutcome, at_s: float) -> None:
        """Apply delay and random effects to a packet whose transmission ends at `at_s`."""
        impairment, counters = self.impairment_for(packet.kind), self.counters[packet.kind]
        arrives_s = at_s + impairment.delay_s + impairment.jitter_s * outcome.jitter_factor
        if outcome.is_lost and not packet.is_stream:
            counters.lost += 1
            return
        if outcome.is_lost:
            counters.resent += 1
            arrives_s += retransmit_delay_s(impairment)
        counters.corrupted += outcome.flipped_bit is not None
        if outcome.is_reordered and not packet.is_stream:
            counters.reordered += 1
            late_s = arrives_s + max(impairment.delay_s, REORDER_DELAY_MIN_S)
            self._push(Delivery(late_s, packet, outcome.flipped_bit))
            return
        self._schedule_in_order(packet, outcome.flipped_bit, arrives_s)
        if outcome.is_duplicated and not packet.is_stream:
            counters.duplicated += 1
            self._schedule_in_order(packet, outcome.flipped_bit, arrives_s, is_copy=True)

    def _schedule_in_order(
        self, packet: Packet, flipped_bit: int | None, at_s: float, is_copy: bool = False
    ) -> None:
        """Schedule a delivery, no earlier than the previous one of the same flow."""
        flow = _flow(packet)
        at_s = self._last_s[flow] = max(at_s, self._last_s.get(flow, at_s))
        self._push(Delivery(at_s, packet, flipped_bit, is_copy))

    def _push(self, delivery: Delivery) -> None:
        heapq.heappush(self._in_flight, (delivery.at_s, next(self._numbers), delivery))


def retransmit_delay_s(impairment: Impairment) -> float:
    """Return how late the lost data of a stream arrives."""
    return max(2 * impairment.delay_s, RETRANSMIT_DELAY_MIN_S)


def _flow(packet: Packet) -> Any:
    return packet.kind if packet.flow is None else packet.flow


def _delivery_order(entry: tuple[float, int, Delivery]) -> tuple[float, int]:
    return entry[:2]
