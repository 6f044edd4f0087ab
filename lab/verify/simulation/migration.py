"""The data plane of a simulated pre-copy migration.

A round clears the dirty bits and sends the pages in chunks, over one or more streams. It reports to
the core once the target has acknowledged them or, on a long link, once they are sent. A chunk has
the content at the time it is copied, which can be later than the clearing. A page written in
between is dirty again and is sent again.
"""

import collections
import hashlib
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from agent import actions, events
from agent.migration.dialing import CONNECT_TIMEOUT_S, RETRY_INTERVAL_S, can_resume, reconnect_order
from agent.migration.reconnect_events import (
    AwaitSource,
    ConnectionBroken,
    Reconnect,
    Reconnected,
    SourceReconnected,
)
from agent.migration.round_clock import RoundClock, WrittenRound
from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.net import Link, LinkEnd
from protocol.messages import MigrationMessage, RoundReceived, RoundRecord
from protocol.names import PAGE_BYTES, AttemptId, NetworkName, Verify

if TYPE_CHECKING:
    from lab.verify.simulation.agent import SimAgent

HANDSHAKE_S = 0.002
"""The time that a handshake takes in each direction."""

CHUNKS_PER_ROUND = 4


@dataclass(frozen=True, slots=True)
class Chunk:
    """Some pages of a round, as (index, content).

    An empty chunk ends the round on its stream, like the END batch. For the pages in `deltas`, the
    content is the difference from what was sent before.
    """

    round: int
    stream: int
    pages: tuple[tuple[int, int], ...]
    deltas: frozenset[int] = frozenset()


def stream_of(page: int, streams: int, _round: int) -> int:
    """A page takes the same stream in every round, so its copies arrive in order."""
    return page % streams


def digest(worker: SimWorker, verify: Verify, missing: int = 0) -> bytes:
    """Hash the worker's pages, except those in the bitmask `missing`.

    Empty if verification is off.
    """
    if verify is Verify.OFF:
        return b""
    pages = [None if missing >> page & 1 else content for page, content in enumerate(worker.pages)]
    return hashlib.blake2b(repr(pages).encode(), digest_size=8).digest()


def take_dirty(worker: SimWorker) -> int:
    """Return the dirty bitmask and clear it."""
    taken, worker.dirty = worker.dirty, 0
    return taken


def set_bits(mask: int) -> list[int]:
    return [index for index in range(mask.bit_length()) if mask >> index & 1]


class Streams:
    """One end of an attempt's connections: the control stream and the page streams."""

    def __init__(self, agent: "SimAgent", attempt: AttemptId, worker: SimWorker) -> None:
        self.agent = agent
        self.attempt = attempt
        self.worker = worker
        self.is_open = True
        self.is_connected = False
        self.generation = 0
        self._control: tuple[Link, LinkEnd] | None = None
        self._data: list[tuple[Link, LinkEnd]] = []

    def link_to(self, network: NetworkName, other: "Streams", streams: int) -> None:
        """Open all connections between this end and `other`."""
        net = self.agent.cluster.net
        local, remote = self._new_end(self.on_message), other._new_end(other.on_message)
        link = Link(net, network, local, remote)
        self._control, other._control = (link, local), (link, remote)
        self._data = []
        other._data = []
        for _ in range(streams):
            local, remote = self._new_end(self.on_chunk), other._new_end(other.on_chunk)
            link = Link(net, network, local, remote)
            self._data.append((link, local))
            other._data.append((link, remote))
        self.is_connected = other.is_connected = True

    def _new_end(self, on_message: Callable[[Any], None]) -> LinkEnd:
        return LinkEnd(self.agent.node, self._bind(on_message), self._bind(self.on_broken))

    def _bind(self, call: Callable[[Any], None]) -> Callable[[Any], None]:
        generation = self.generation
        return lambda payload: self.agent.call_soon(
            self._call_if_current, generation, call, payload
        )

    def _call_if_current(self, generation: int, call: Callable[[Any], None], payload: Any) -> None:
        if self.is_connected and generation == self.generation:
            call(payload)

    def send_control(self, message: MigrationMessage) -> None:
        if self._control is not None:
            link, end = self._control
            link.send(end, self.agent.cluster.round_trip(message), self._delay_s(0))

    def send(self, chunk: Chunk, duration_s: float = 0.0) -> None:
        link, end = self._data[chunk.stream]
        link.send(end, chunk, duration_s + self._delay_s(chunk.stream + 1))

    def _delay_s(self, connection: int) -> float:
        """Each further connection takes longer, so that earlier ones overtake it."""
        return (connection + 1) * self.agent.cluster.config.migration_delay_s

    def on_message(self, message: MigrationMessage) -> None:
        if self.is_open:
            self.agent.feed(events.PeerMessageReceived(self.attempt, message))

    def on_chunk(self, chunk: Chunk) -> None:
        """Handle incoming pages. Only the target receives any."""

    def on_broken(self, reason: str) -> None:
        if self.is_open:
            self.disconnect(reason)
            self.agent.feed(ConnectionBroken(self.attempt, reason))

    def close(self, reason: str = "the peer closed the migration") -> None:
        self.is_open = False
        self.disconnect(reason)

    def disconnect(self, reason: str) -> None:
        """Close all connections and ignore what is still in flight on them.

        They can be reopened.
        """
        self.is_connected = False
        self.generation += 1
        for stream in (self._control, *self._data):
            if stream is not None:
                stream[0].close(stream[1], reason)


class SourceStreams(Streams):
    """The source's end."""

    reconnect_action: Reconnect | None = None
    """The latest reconnect action, which names the interrupted round; None if nothing has
    broken.
    """

    _round = -1
    """Number of the latest round."""

    _unacknowledged: tuple[RoundRecord, WrittenRound] | None = None
    """A round that has been sent in full, and is reported when it is acknowledged."""

    _in_flight: WrittenRound | None = None
    """A round that has been reported, but not yet acknowledged."""

    _held_end: Callable[[], None] | None = None
    """Ends the current round, once the one in flight is acknowledged."""

    @property
    def awaits_acknowledgement(self) -> bool:
        return self._unacknowledged is not None

    @property
    def progress(self) -> tuple[int, float] | None:
        """The current round and the fraction of it that was sent; None before the first round."""
        if self._round < 0:
            return None
        sent_pages = sum(len(chunk.pages) for chunk in self._chunks)
        return self._round, sent_pages / max(1, len(self._todo))

    def connect(self, order: actions.Connect) -> None:
        """Connect to the target, trying the networks in order."""
        self._order = order
        self._round, self._sent_generation = -1, -1
        self._todo: list[int] = []
        self._chunks: list[Chunk] = []
        self._previous = self._todo, self._chunks
        self._delta_cache: dict[int, int] = {}
        self._try_network(order, 0, self.generation)

    def reconnect(self, reconnect_action: Reconnect) -> None:
        """Retry until connected, trying the networks in order but the one that failed last."""
        self.disconnect("the source is reconnecting")
        self.reconnect_action = reconnect_action
        networks = reconnect_order(self._order.networks, reconnect_action.broken)
        self._try_network(replace(self._order, networks=networks), 0, self.generation)

    def _try_network(self, order: actions.Connect, index: int, generation: int) -> None:
        if (
            not self.is_open
            or not self.agent.alive
            or self.is_connected
            or generation != self.generation
        ):
            return
        self.generation += 1  # abandons the handshake on the previous network
        generation = self.generation
        if index == len(order.networks):
            if self.reconnect_action is None:
                self.on_rejected("the target is unreachable on all networks", generation)
            else:
                self.agent.call_later(RETRY_INTERVAL_S, self._try_network, order, 0, generation)
            return
        cluster, network = self.agent.cluster, order.networks[index]
        # A frozen target accepts the connection, so the timeout covers the handshake too.
        self.agent.call_later(CONNECT_TIMEOUT_S, self._try_network, order, index + 1, generation)
        if cluster.net.blocks_connection(network, self.agent.node, order.target.node):
            return
        target = cluster.machines[order.target.node].agent
        if target is None:
            self.agent.call_later(0.01, self._try_network, order, index + 1, generation)
            return
        cluster.world.after(
            HANDSHAKE_S, target.call_soon, target.on_handshake, order, network, self, generation
        )

    def on_accepted(
        self, network: NetworkName, generation: int, resume_point: "ResumePoint"
    ) -> None:
        if not self.is_open or not self.is_connected or generation != self.generation:
            return
        delays_s = self._delay_s(0) + self._delay_s(len(self._data))
        self._clock = RoundClock(2 * HANDSHAKE_S + delays_s)
        self.forget_deltas()
        if self.reconnect_action is None:
            self.agent.feed(events.Connected(self.attempt, network))
            return
        if self.reconnect_action.round <= self._round:
            self._resume(self.reconnect_action.round, resume_point)
        self.agent.feed(Reconnected(self.attempt, network))

    def forget_deltas(self) -> None:
        """The target may lack what an earlier connection sent."""
        self._delta_cache.clear()

    def _resume(self, number: int, resume_point: "ResumePoint") -> None:
        """Go back to a round, to send what did not arrive, and all of a round that followed it."""
        todo, chunks = self._todo, self._chunks
        later_pages = []
        if number < self._round:
            later_pages = self.pages_of_next_round()
            todo, chunks = self._previous
        received: set[int] = set()
        if resume_point.generation == self._sent_generation:
            for stream in range(len(self._data)):
                sent = [chunk for chunk in chunks if chunk.stream == stream]
                for chunk in sent[: resume_point.chunks.get((number, stream), 0)]:
                    received.update(page for page, _ in chunk.pages)
        self._round = number
        self._todo = sorted(set(todo).difference(received).union(later_pages))
        self._chunks = []

    def pages_of_next_round(self) -> list[int]:
        return self._todo

    def on_rejected(self, reason: str, generation: int) -> None:
        if self.is_open and not self.is_connected and generation == self.generation:
            self.close(reason)
            self.agent.feed(events.PeerLost(self.attempt, reason))

    def disconnect(self, reason: str) -> None:
        self._unacknowledged = self._in_flight = self._held_end = None
        super().disconnect(reason)

    def on_message(self, message: MigrationMessage) -> None:
        is_ack = isinstance(message, RoundReceived)
        if is_ack and self._in_flight is not None:
            self._clock.on_acknowledged(self._in_flight, self.agent.cluster.world.now)
            self._in_flight = None
        super().on_message(message)
        if is_ack:
            self.agent.call_soon(self._on_acknowledged)

    def _on_acknowledged(self) -> None:
        if (end := self._held_end) is not None:
            self._held_end = None
            end()
        elif self._unacknowledged is not None:
            record, written = self._unacknowledged
            self._unacknowledged = None
            now = self.agent.cluster.world.now
            record = replace(record, seconds=self._clock.duration_s(written, now))
            self._clock.on_acknowledged(written, now)
            self._report_round(record)

    def must_hold_end(self) -> bool:
        """A target can resume only the latest complete round or the next."""
        return self._in_flight is not None

    def _end_round(self, record: RoundRecord, began_s: float) -> None:
        if self.must_hold_end():
            self._held_end = lambda: self._end_round(record, began_s)
            return
        self._send_end(record.round)
        written = WrittenRound(began_s, self.agent.cluster.world.now, record.wire_bytes)
        if not self._clock.is_long:
            self._unacknowledged = (record, written)
            return
        self._in_flight = written
        seconds = self._clock.duration_s(written, written.written_s)
        self._report_round(replace(record, seconds=seconds, overlap_s=self._clock.round_trip_s))

    def _send_end(self, number: int, duration_s: float = 0.0) -> None:
        for stream in range(len(self._data)):
            self.send(Chunk(number, stream, ()), duration_s)

    def _report_round(self, record: RoundRecord) -> None:
        """Count the round's dirty pages."""
        if not self.worker.alive:
            return
        self.worker.advance()
        record = replace(
            record,
            dirty_pages_at_end=self.worker.dirty.bit_count(),
            round_trip_s=self._clock.round_trip_s,
        )
        self.agent.feed(events.RoundSent(self.attempt, record))

    def send_round(self, number: int, rate_bytes_per_s: int, defers_all: bool) -> None:
        self._set_rate(rate_bytes_per_s)
        self.worker.advance()
        if number == self._round:
            self._start_round(number, list(self._todo), None)
            return
        mask = take_dirty(self.worker)
        if number == 0:
            mask = (1 << len(self.worker.pages)) - 1
        if defers_all:
            self.worker.dirty, mask = mask, 0
        self._start_round(number, set_bits(mask), None)

    def _start_round(self, number: int, todo: list[int], verify: Verify | None) -> None:
        self._previous = self._todo, self._chunks
        self._round = number
        self._todo = todo
        self._sent_generation = self.generation
        self._chunks = []
        self._send_next_chunk(number, todo, 0, self.agent.cluster.world.now, verify)

    def _set_rate(self, rate_bytes_per_s: int) -> None:
        link_rate = self.agent.cluster.pages_per_s
        self._pages_per_s = (
            min(link_rate, rate_bytes_per_s / PAGE_BYTES) if rate_bytes_per_s else link_rate
        )

    def send_last(self, number: int, verify: Verify, rate_bytes_per_s: int) -> None:
        self._set_rate(rate_bytes_per_s)
        self.worker.advance()
        self._start_round(number, set_bits(take_dirty(self.worker)), verify)

    def _send_next_chunk(
        self, number: int, todo: list[int], done: int, started_s: float, verify: Verify | None
    ) -> None:
        if not self.is_connected or not self.worker.alive or todo is not self._todo:
            return
        record = RoundRecord(
            round=number,
            pages=done,
            zero_pages=0,
            wire_bytes=done * PAGE_BYTES,
            seconds=self.agent.cluster.world.now - started_s,
            dirty_pages_at_end=0,
            throttle=self.worker.throttle,
        )
        if done < len(todo):
            if done and verify is not None:  # only the last round has a timeout that this resets
                self.agent.feed(events.RoundProgressed(self.attempt, record))
            self.worker.advance()
            chunk = todo[done : done + max(1, -(-len(todo) // CHUNKS_PER_ROUND))]
            self._send_pages(number, chunk)
            duration_s = len(chunk) / min(
                self._pages_per_s, self.agent.cluster.current_pages_per_s()
            )
            self.agent.call_later(
                duration_s,
                self._send_next_chunk,
                number,
                todo,
                done + len(chunk),
                started_s,
                verify,
            )
            return
        if verify is None:
            self._end_round(record, started_s)
            return
        # Hashing a sample is faster than the pages in flight, so the device state overtakes them.
        slowest_s = self.agent.cluster.net.noise.delay_s[1]
        self._send_end(number, slowest_s if verify is Verify.SAMPLED else 0.0)
        self.worker.advance()
        record = replace(record, dirty_pages_at_end=self.worker.dirty.bit_count())
        self.agent.cluster.checker.on_last_pages_sent(self.attempt, self.worker)
        memory_digest = digest(self.worker, verify)
        self.agent.feed(events.LastPagesSent(self.attempt, record, memory_digest, 0.001))

    def _send_pages(self, number: int, pages: list[int]) -> None:
        streams = len(self._data)
        cache = self._delta_cache
        for stream in range(streams):
            share = [page for page in pages if stream_of(page, streams, number) == stream]
            if not share:
                continue
            contents = tuple((page, self.worker.pages[page] ^ cache.get(page, 0)) for page in share)
            chunk = Chunk(number, stream, contents, frozenset(cache.keys() & share))
            if self._order.options.delta_bytes:
                cache.update((page, self.worker.pages[page]) for page in share)
            self._chunks.append(chunk)
            self.send(chunk)


@dataclass(slots=True)
class RoundProgress:
    """How much of a round has arrived."""

    pages: int = 0
    chunks: collections.Counter[int] = field(default_factory=collections.Counter)
    """By stream."""

    ended_streams: int = 0


@dataclass(frozen=True, slots=True)
class ResumePoint:
    """The chunks received, by round and stream, as of one connection generation of the source."""

    generation: int
    chunks: dict[tuple[int, int], int]


@dataclass(slots=True)
class Reservation:
    """The reservation that a source must match, and what has arrived for it."""

    order: actions.Reserve
    rounds: dict[int, RoundProgress] = field(default_factory=dict)


class TargetStreams(Streams):
    """The target's end."""

    def __init__(self, agent: "SimAgent", order: actions.Reserve, worker: SimWorker) -> None:
        super().__init__(agent, order.attempt, worker)
        self.reservation = Reservation(order)
        self.has_source = False
        self.is_awaiting_source = False
        self.resume_point = ResumePoint(-1, {})
        self._source_generation = -1
        self._complete_rounds: list[int] = []
        """For each stream."""

    def on_handshake(
        self, order: actions.Connect, network: NetworkName, source: SourceStreams, generation: int
    ) -> None:
        """Handle the source's handshake, for all connections at once."""
        world, reconnect_action = self.agent.cluster.world, source.reconnect_action
        if source.generation != generation or source.is_connected or not source.is_open:
            return  # the source has abandoned this handshake
        number = 0 if reconnect_action is None else reconnect_action.round
        if not (
            self.admits(order) if reconnect_action is None else self._admit_reconnect(order, number)
        ):
            refused = "the target rejected the handshake"
            world.after(
                HANDSHAKE_S, source.agent.call_soon, source.on_rejected, refused, generation
            )
            return
        self.has_source, self.is_awaiting_source = True, False
        self.reservation.rounds.clear()
        self._complete_rounds = [number] * order.options.streams
        self.link_to(network, source, order.options.streams)
        self._source_generation = generation
        back = events.SourceConnected(self.attempt)
        self.agent.feed(
            back
            if reconnect_action is None
            else SourceReconnected(self.attempt, reconnect_action.round)
        )
        world.after(
            HANDSHAKE_S,
            source.agent.call_soon,
            source.on_accepted,
            network,
            generation,
            self.resume_point,
        )

    def _admit_reconnect(self, order: actions.Connect, number: int) -> bool:
        if not self.has_source or not self._matches_reservation(order):
            return False
        if not self.is_awaiting_source:
            self.agent.feed(ConnectionBroken(self.attempt, "the source reconnected"))
        return (
            self.is_awaiting_source and self.is_open and can_resume(number, self._complete_rounds)
        )

    def await_source(self) -> None:
        """Drop the connections but keep the reservation, so that the source can reconnect."""
        self.disconnect("the target is waiting for a reconnect")
        self.is_awaiting_source = True

    def disconnect(self, reason: str) -> None:
        if self.is_connected:
            chunks = {
                (number, stream): count
                for number, arrived in self.reservation.rounds.items()
                for stream, count in arrived.chunks.items()
            }
            self.resume_point = ResumePoint(self._source_generation, chunks)
        super().disconnect(reason)

    def admits(self, order: actions.Connect) -> bool:
        """Return whether this is the first connection and comes from the source that the
        reservation is for.
        """
        return not self.has_source and self._matches_reservation(order)

    def _matches_reservation(self, order: actions.Connect) -> bool:
        local = self.reservation.order
        return (
            self.is_open
            and (order.token, order.epoch, order.vm) == (local.token, local.epoch, local.vm)
            and order.source_incarnation == local.source_incarnation
        )

    def on_chunk(self, chunk: Chunk) -> None:
        if not self.is_open:
            return
        arrived = self.reservation.rounds.setdefault(chunk.round, RoundProgress())
        if not chunk.pages:
            self._complete_rounds[chunk.stream] = chunk.round + 1
            arrived.ended_streams += 1
            if arrived.ended_streams == len(self._data):
                self.agent.feed(events.RoundArrived(self.attempt, chunk.round, arrived.pages))
            return
        for index, content in chunk.pages:
            base = self.worker.pages[index] if index in chunk.deltas else 0
            self.worker.pages[index] = base ^ content
        self.worker.is_cold = False
        arrived.pages += len(chunk.pages)
        arrived.chunks[chunk.stream] += 1


def reconnect_handlers(agent: "SimAgent") -> dict[type[Any], Callable[[Any], None]]:
    """Return the agent's action handlers for resuming after a broken connection."""

    def reconnect(action: Reconnect) -> None:
        streams = agent.streams.get(action.attempt)
        if isinstance(streams, SourceStreams):
            streams.reconnect(action)

    def await_source(action: AwaitSource) -> None:
        streams = agent.streams.get(action.attempt)
        if isinstance(streams, TargetStreams):
            streams.await_source()

    return {Reconnect: reconnect, AwaitSource: await_source}
