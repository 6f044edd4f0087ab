"""The data plane of a simulated pre-copy migration.

A round clears the dirty bits, sends the pages in chunks and then reports to the core. A chunk has
the content at the time it is copied, which can be later than the clearing. A page written in
between is dirty again and is sent again.
"""

import hashlib
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from agent import actions, events
from agent.migration.reconnect_events import (
    AwaitSource,
    CopyBroke,
    Reconnect,
    Reconnected,
    SourceReturned,
)
from lab.simulation.guest import SimWorker
from lab.simulation.net import End, Link
from protocol.messages import MigrationMessage, RoundRecord
from protocol.names import PAGE_BYTES, AttemptId, NetworkName, Verify

if TYPE_CHECKING:
    from lab.simulation.agent import SimAgent

DIAL_S = 1.0
"""Connection timeout, after which the next network is tried."""

AGAIN_S = 0.2
"""Delay before a reconnecting source tries all networks again."""

PIECES = 4


@dataclass(frozen=True, slots=True)
class Piece:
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


def protect(worker: SimWorker) -> int:
    """Return the dirty bitmask and clear it."""
    taken, worker.dirty = worker.dirty, 0
    return taken


def numbers(mask: int) -> list[int]:
    return [index for index in range(mask.bit_length()) if mask >> index & 1]


class Streams:
    """One end of an attempt's two connections: the control stream and the page stream."""

    def __init__(self, agent: "SimAgent", attempt: AttemptId, worker: SimWorker) -> None:
        self.agent = agent
        self.attempt = attempt
        self.worker = worker
        self.is_open = True
        self.stands = False
        self.turn = 0
        self._talk: tuple[Link, End] | None = None
        self._data: tuple[Link, End] | None = None

    def join(self, network: NetworkName, other: "Streams") -> None:
        """Open both connections between this end and `other`."""
        net = self.agent.cluster.net
        mine, theirs = self._end(self.heard), other._end(other.heard)
        link = Link(net, network, mine, theirs)
        self._talk, other._talk = (link, mine), (link, theirs)
        mine, theirs = self._end(self.landed), other._end(other.landed)
        link = Link(net, network, mine, theirs)
        self._data, other._data = (link, mine), (link, theirs)
        self.stands = other.stands = True

    def _end(self, heard: Callable[[Any], None]) -> End:
        return End(self.agent.node, self._later(heard), self._later(self.broken))

    def _later(self, call: Callable[[Any], None]) -> Callable[[Any], None]:
        turn = self.turn
        return lambda what: self.agent.soon(self._of_turn, turn, call, what)

    def _of_turn(self, turn: int, call: Callable[[Any], None], what: Any) -> None:
        if self.stands and turn == self.turn:
            call(what)

    def say(self, message: MigrationMessage) -> None:
        if self._talk is not None:
            self._talk[0].send(self._talk[1], self.agent.cluster.wire(message))

    def send(self, piece: Piece, takes_s: float = 0.0) -> None:
        if self._data is not None:
            self._data[0].send(self._data[1], piece, takes_s)

    def heard(self, message: MigrationMessage) -> None:
        if self.is_open:
            self.agent.feed(events.PeerSaid(self.attempt, message))

    def landed(self, piece: Piece) -> None:
        """Handle incoming pages. Only the target receives any."""

    def broken(self, reason: str) -> None:
        if self.is_open:
            self.part(reason)
            self.agent.feed(CopyBroke(self.attempt, reason))

    def close(self, reason: str = "the peer closed the migration") -> None:
        self.is_open = False
        self.part(reason)

    def part(self, reason: str) -> None:
        """Close both connections and ignore what is still in flight on them.

        They can be reopened.
        """
        self.stands = False
        self.turn += 1
        for stream in (self._talk, self._data):
            if stream is not None:
                stream[0].close(stream[1], reason)


class SourceStreams(Streams):
    """The source's end."""

    again: Reconnect | None = None
    """The latest reconnect action, which names the interrupted round; None if nothing has
    broken.
    """

    _number = -1
    """Number of the latest round."""

    @property
    def progress(self) -> tuple[int, float] | None:
        """The current round and the fraction of it that was sent; None before the first round."""
        if self._number < 0:
            return None
        return self._number, sum(map(len, self._pieces)) / max(1, len(self._todo))

    def connect(self, order: actions.Connect) -> None:
        """Connect to the target, trying the networks in order."""
        self._order = order
        self._number, self._sent_in = -1, -1
        self._todo: list[int] = []
        self._pieces: list[list[int]] = []
        self._try(order, 0, self.turn)

    def reconnect(self, again: Reconnect) -> None:
        """Retry until connected, trying the networks in order but the one that failed last."""
        self.part("the source is reconnecting")
        self.again = again
        networks = sorted(self._order.networks, key=lambda network: network == again.broken)
        self._try(replace(self._order, networks=tuple(networks)), 0, self.turn)

    def _try(self, order: actions.Connect, index: int, turn: int) -> None:
        if not self.is_open or not self.agent.alive or self.stands or turn != self.turn:
            return
        if index == len(order.networks):
            if self.again is None:
                self.refused("the target is unreachable on all networks", turn)
            else:
                self.agent.later(AGAIN_S, self._try, order, 0, turn)
            return
        cluster, network = self.agent.cluster, order.networks[index]
        ways = (
            (network, self.agent.node, order.target.node),
            (network, order.target.node, self.agent.node),
        )
        if any([cluster.net.blocks(way) for way in ways]):
            self.agent.later(DIAL_S, self._try, order, index + 1, turn)
            return
        target = cluster.machines[order.target.node].agent
        if target is None:
            self.agent.later(0.01, self._try, order, index + 1, turn)
            return
        cluster.world.after(0.002, target.soon, target.greeted, order, network, self, turn)

    def accepted(self, network: NetworkName, turn: int, brought: "Brought") -> None:
        if not self.is_open or not self.stands or turn != self.turn:
            return
        if self.again is None:
            self.agent.feed(events.Connected(self.attempt, network))
            return
        if self.again.round == self._number:
            has = brought.pieces.get(self._number, 0) if brought.turn == self._sent_in else 0
            there = {page for piece in self._pieces[:has] for page in piece}
            self._todo = [page for page in self._todo if page not in there]
            self._pieces = []
        self.agent.feed(Reconnected(self.attempt, network))

    def refused(self, reason: str, turn: int) -> None:
        if self.is_open and not self.stands and turn == self.turn:
            self.close(reason)
            self.agent.feed(events.PeerLost(self.attempt, reason))

    def send_round(self, number: int, rate_bytes_per_s: int) -> None:
        self._pace(rate_bytes_per_s)
        self.worker.advance()
        if number == self._number:
            self._begin(number, list(self._todo), None)
            return
        mask = protect(self.worker)
        if number == 0:
            mask = (1 << len(self.worker.pages)) - 1
        self._begin(number, numbers(mask), None)

    def _begin(self, number: int, todo: list[int], verify: Verify | None) -> None:
        self._number, self._todo, self._sent_in, self._pieces = number, todo, self.turn, []
        self._go_on(number, todo, 0, self.agent.cluster.world.now, verify)

    def _pace(self, rate_bytes_per_s: int) -> None:
        wire = self.agent.cluster.pages_per_s
        self._pages_per_s = min(wire, rate_bytes_per_s / PAGE_BYTES) if rate_bytes_per_s else wire

    def send_last(self, number: int, verify: Verify, rate_bytes_per_s: int) -> None:
        self._pace(rate_bytes_per_s)
        self.worker.advance()
        self._begin(number, numbers(protect(self.worker)), verify)

    def _go_on(
        self, number: int, todo: list[int], done: int, began: float, verify: Verify | None
    ) -> None:
        if not self.stands or not self.worker.alive or todo is not self._todo:
            return
        if done < len(todo):
            self.worker.advance()
            piece = todo[done : done + max(1, -(-len(todo) // PIECES))]
            pages = self.worker.pages
            self._pieces.append(piece)
            self.send(Piece(number, tuple((index, pages[index]) for index in piece)))
            takes_s = len(piece) / min(self._pages_per_s, self.agent.cluster.wire_now())
            self.agent.later(takes_s, self._go_on, number, todo, done + len(piece), began, verify)
            return
        # Hashing a sample is faster than the pages in flight, so the device state overtakes them.
        slowest_s = self.agent.cluster.net.weather.delay_s[1]
        self.send(Piece(number, ()), slowest_s if verify is Verify.SAMPLED else 0.0)
        self.worker.advance()
        record = RoundRecord(
            number,
            len(todo),
            0,
            len(todo) * PAGE_BYTES,
            self.agent.cluster.world.now - began,
            self.worker.dirty.bit_count(),
            throttle=self.worker.throttle,
        )
        if verify is None:
            self.agent.feed(events.RoundSent(self.attempt, record))
        else:
            self.agent.cluster.checker.source_sent_all(self.attempt, self.worker)
            proof = digest(self.worker, verify)
            self.agent.feed(events.LastPagesSent(self.attempt, record, proof, 0.001))


@dataclass(slots=True)
class Arrived:
    """How much of a round has arrived."""

    pages: int = 0
    pieces: int = 0


@dataclass(frozen=True, slots=True)
class Brought:
    """The number of chunks received in each round, as of one connection generation of the
    source.
    """

    turn: int
    pieces: dict[int, int]


@dataclass(slots=True)
class Expected:
    """The reservation that a source must match, and what has arrived for it."""

    order: actions.Reserve
    rounds: dict[int, Arrived] = field(default_factory=dict)


class TargetStreams(Streams):
    """The target's end."""

    def __init__(self, agent: "SimAgent", order: actions.Reserve, worker: SimWorker) -> None:
        super().__init__(agent, order.attempt, worker)
        self.expected = Expected(order)
        self.is_taken = False
        self.awaits = False
        self.brought = Brought(-1, {})
        self._source_turn = -1

    def greeted(
        self, order: actions.Connect, network: NetworkName, source: SourceStreams, turn: int
    ) -> None:
        """Handle the source's handshake, for both connections at once."""
        world, again = self.agent.cluster.world, source.again
        if source.turn != turn or source.stands or not source.is_open:
            return  # the source has abandoned this handshake
        if not (self.admits(order) if again is None else self._admits_again(order)):
            refused = "the target rejected the handshake"
            world.after(0.002, source.agent.soon, source.refused, refused, turn)
            return
        self.is_taken, self.awaits = True, False
        if again is not None:
            self.expected.rounds.pop(again.round, None)
        self.join(network, source)
        self._source_turn = turn
        back = events.SourceConnected(self.attempt)
        self.agent.feed(back if again is None else SourceReturned(self.attempt, again.round))
        world.after(0.002, source.agent.soon, source.accepted, network, turn, self.brought)

    def _admits_again(self, order: actions.Connect) -> bool:
        if not self.is_taken or not self._knows(order):
            return False
        if not self.awaits:
            self.agent.feed(CopyBroke(self.attempt, "the source reconnected"))
        return self.awaits and self.is_open

    def await_source(self) -> None:
        """Drop the connections but keep the reservation, so that the source can reconnect."""
        self.part("the target is waiting for a reconnect")
        self.awaits = True

    def part(self, reason: str) -> None:
        if self.stands:
            pieces = {number: arrived.pieces for number, arrived in self.expected.rounds.items()}
            self.brought = Brought(self._source_turn, pieces)
        super().part(reason)

    def admits(self, order: actions.Connect) -> bool:
        """Return whether this is the first connection and comes from the source that the
        reservation is for.
        """
        return not self.is_taken and self._knows(order)

    def _knows(self, order: actions.Connect) -> bool:
        mine = self.expected.order
        return (
            self.is_open
            and (order.token, order.epoch, order.vm) == (mine.token, mine.epoch, mine.vm)
            and order.source_incarnation == mine.source_incarnation
        )

    def landed(self, piece: Piece) -> None:
        if not self.is_open:
            return
        arrived = self.expected.rounds.setdefault(piece.round, Arrived())
        if not piece.pages:
            self.agent.feed(events.RoundLanded(self.attempt, piece.round, arrived.pages))
            return
        for index, content in piece.pages:
            self.worker.pages[index] = content
        self.worker.is_cold = False
        arrived.pages += len(piece.pages)
        arrived.pieces += 1


def resuming(agent: "SimAgent") -> dict[type[Any], Callable[[Any], None]]:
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
