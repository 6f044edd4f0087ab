"""The data plane of a simulated pre-copy migration.

A round clears the dirty bits, sends the pages in chunks and reports to the core once the target has
acknowledged them. A chunk has the content at the time it is copied, which can be later than the
clearing. A page written in between is dirty again and is sent again.
"""

import hashlib
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from agent import actions, events
from agent.migration.dialing import CONNECT_TIMEOUT_S, RETRY_INTERVAL_S, reconnect_order
from agent.migration.reconnect_events import (
    AwaitSource,
    ConnectionBroken,
    Reconnect,
    Reconnected,
    SourceReconnected,
)
from lab.simulation.guest import SimWorker
from lab.simulation.net import Link, LinkEnd
from protocol.messages import MigrationMessage, RoundReceived, RoundRecord
from protocol.names import PAGE_BYTES, AttemptId, NetworkName, Verify

if TYPE_CHECKING:
    from lab.simulation.agent import SimAgent

HANDSHAKE_S = 0.002
"""The time that a handshake takes in each direction."""

CHUNKS_PER_ROUND = 4


@dataclass(frozen=True, slots=True)
class Chunk:
    """Some pages of a round, as (index, content).

    An empty chunk ends the round, like the END batch.
    """

    round: int
    pages: tuple[tuple[int, int], ...]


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
    """One end of an attempt's two connections: the control stream and the page stream."""

    def __init__(self, agent: "SimAgent", attempt: AttemptId, worker: SimWorker) -> None:
        self.agent = agent
        self.attempt = attempt
        self.worker = worker
        self.is_open = True
        self.is_connected = False
        self.generation = 0
        self._control: tuple[Link, LinkEnd] | None = None
        self._data: tuple[Link, LinkEnd] | None = None

    def link_to(self, network: NetworkName, other: "Streams") -> None:
        """Open both connections between this end and `other`."""
        net = self.agent.cluster.net
        local, remote = self._new_end(self.on_message), other._new_end(other.on_message)
        link = Link(net, network, local, remote)
        self._control, other._control = (link, local), (link, remote)
        local, remote = self._new_end(self.on_chunk), other._new_end(other.on_chunk)
        link = Link(net, network, local, remote)
        self._data, other._data = (link, local), (link, remote)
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
            self._control[0].send(self._control[1], self.agent.cluster.round_trip(message))

    def send(self, chunk: Chunk, duration_s: float = 0.0) -> None:
        if self._data is not None:
            self._data[0].send(self._data[1], chunk, duration_s)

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
        """Close both connections and ignore what is still in flight on them.

        They can be reopened.
        """
        self.is_connected = False
        self.generation += 1
        for stream in (self._control, self._data):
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

    _unacknowledged: tuple[RoundRecord, float] | None = None
    """A round that has been sent in full, and when it began."""

    @property
    def awaits_acknowledgement(self) -> bool:
        return self._unacknowledged is not None

    @property
    def progress(self) -> tuple[int, float] | None:
        """The current round and the fraction of it that was sent; None before the first round."""
        if self._round < 0:
            return None
        return self._round, sum(map(len, self._chunks)) / max(1, len(self._todo))

    def connect(self, order: actions.Connect) -> None:
        """Connect to the target, trying the networks in order."""
        self._order = order
        self._round, self._sent_generation = -1, -1
        self._todo: list[int] = []
        self._chunks: list[list[int]] = []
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
        if self.reconnect_action is None:
            self.agent.feed(events.Connected(self.attempt, network))
            return
        if self.reconnect_action.round == self._round:
            received_chunks = (
                resume_point.chunks.get(self._round, 0)
                if resume_point.generation == self._sent_generation
                else 0
            )
            received_pages = {page for chunk in self._chunks[:received_chunks] for page in chunk}
            self._todo = [page for page in self._todo if page not in received_pages]
            self._chunks = []
        self.agent.feed(Reconnected(self.attempt, network))

    def on_rejected(self, reason: str, generation: int) -> None:
        if self.is_open and not self.is_connected and generation == self.generation:
            self.close(reason)
            self.agent.feed(events.PeerLost(self.attempt, reason))

    def disconnect(self, reason: str) -> None:
        self._unacknowledged = None
        super().disconnect(reason)

    def on_message(self, message: MigrationMessage) -> None:
        super().on_message(message)
        if isinstance(message, RoundReceived):
            self.agent.call_soon(self._end_round)

    def _end_round(self) -> None:
        """Take the round's time and its dirty pages, now that the target has it."""
        if self._unacknowledged is None or not self.worker.alive:
            return
        record, started_s = self._unacknowledged
        self._unacknowledged = None
        self.worker.advance()
        seconds = self.agent.cluster.world.now - started_s
        record = replace(
            record,
            seconds=seconds,
            dirty_pages_at_end=self.worker.dirty.bit_count(),
            round_trip_s=min(2 * HANDSHAKE_S, seconds),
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
        self._round, self._todo, self._sent_generation, self._chunks = (
            number,
            todo,
            self.generation,
            [],
        )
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
            pages = self.worker.pages
            self._chunks.append(chunk)
            self.send(Chunk(number, tuple((index, pages[index]) for index in chunk)))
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
        # Hashing a sample is faster than the pages in flight, so the device state overtakes them.
        slowest_s = self.agent.cluster.net.noise.delay_s[1]
        self.send(Chunk(number, ()), slowest_s if verify is Verify.SAMPLED else 0.0)
        if verify is None:
            self._unacknowledged = (record, started_s)
        else:
            self.worker.advance()
            record = replace(record, dirty_pages_at_end=self.worker.dirty.bit_count())
            self.agent.cluster.checker.on_last_pages_sent(self.attempt, self.worker)
            memory_digest = digest(self.worker, verify)
            self.agent.feed(events.LastPagesSent(self.attempt, record, memory_digest, 0.001))


@dataclass(slots=True)
class RoundProgress:
    """How much of a round has arrived."""

    pages: int = 0
    chunks: int = 0


@dataclass(frozen=True, slots=True)
class ResumePoint:
    """The number of chunks received in each round, as of one connection generation of the
    source.
    """

    generation: int
    chunks: dict[int, int]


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

    def on_handshake(
        self, order: actions.Connect, network: NetworkName, source: SourceStreams, generation: int
    ) -> None:
        """Handle the source's handshake, for both connections at once."""
        world, reconnect_action = self.agent.cluster.world, source.reconnect_action
        if source.generation != generation or source.is_connected or not source.is_open:
            return  # the source has abandoned this handshake
        if not (self.admits(order) if reconnect_action is None else self._admit_reconnect(order)):
            refused = "the target rejected the handshake"
            world.after(
                HANDSHAKE_S, source.agent.call_soon, source.on_rejected, refused, generation
            )
            return
        self.has_source, self.is_awaiting_source = True, False
        if reconnect_action is not None:
            self.reservation.rounds.pop(reconnect_action.round, None)
        self.link_to(network, source)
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

    def _admit_reconnect(self, order: actions.Connect) -> bool:
        if not self.has_source or not self._matches_reservation(order):
            return False
        if not self.is_awaiting_source:
            self.agent.feed(ConnectionBroken(self.attempt, "the source reconnected"))
        return self.is_awaiting_source and self.is_open

    def await_source(self) -> None:
        """Drop the connections but keep the reservation, so that the source can reconnect."""
        self.disconnect("the target is waiting for a reconnect")
        self.is_awaiting_source = True

    def disconnect(self, reason: str) -> None:
        if self.is_connected:
            chunks = {number: arrived.chunks for number, arrived in self.reservation.rounds.items()}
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
            self.agent.feed(events.RoundArrived(self.attempt, chunk.round, arrived.pages))
            return
        for index, content in chunk.pages:
            self.worker.pages[index] = content
        self.worker.is_cold = False
        arrived.pages += len(chunk.pages)
        arrived.chunks += 1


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
