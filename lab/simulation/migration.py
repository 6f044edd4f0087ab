"""The data plane of simulated migrations: pages travel in pieces, after they were protected and
before they are told of.

A piece holds what a page is when it is copied, which may be later than it was protected: a page
that was written in between is dirty again and travels once more.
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
"""After which a connection that gets no answer is tried on the next network."""

AGAIN_S = 0.2
"""After which a source whose connection broke tries all networks once more."""

PIECES = 4
"""In how many pieces a round travels."""


@dataclass(frozen=True, slots=True)
class Piece:
    """Some pages of a round, with what was on them when they were copied. One without any ends
    the round, as the batch END does.
    """

    round: int
    pages: tuple[tuple[int, int], ...]


def digest(worker: SimWorker, verify: Verify, missing: int = 0) -> bytes:
    """Of its pages but the `missing`, which are bits."""
    if verify is Verify.OFF:
        return b""
    pages = [None if missing >> page & 1 else content for page, content in enumerate(worker.pages)]
    return hashlib.blake2b(repr(pages).encode(), digest_size=8).digest()


def protect(worker: SimWorker) -> int:
    """The pages written since the last time, as bits; from now on the next ones are gathered."""
    taken, worker.dirty = worker.dirty, 0
    return taken


def numbers(mask: int) -> list[int]:
    return [index for index in range(mask.bit_length()) if mask >> index & 1]


class Streams:
    """Both connections of one attempt at one end: the conversation, and the pages."""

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
        """Both connections stand."""
        net = self.agent.cluster.net
        for name in ("_talk", "_data"):
            mine, theirs = self._end(name), other._end(name)
            link = Link(net, network, mine, theirs)
            setattr(self, name, (link, mine))
            setattr(other, name, (link, theirs))
        self.stands = other.stands = True

    def _end(self, name: str) -> End:
        heard = self.heard if name == "_talk" else self.landed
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
        """Pages came in; only a target expects them."""

    def broken(self, reason: str) -> None:
        if self.is_open:
            self.part(reason)
            self.agent.feed(CopyBroke(self.attempt, reason))

    def close(self, reason: str = "the other end closed the migration") -> None:
        self.is_open = False
        self.part(reason)

    def part(self, reason: str) -> None:
        """Nothing of these connections is heard any more; they may be made again."""
        self.stands = False
        self.turn += 1
        for stream in (self._talk, self._data):
            if stream is not None:
                stream[0].close(stream[1], reason)


class SourceStreams(Streams):
    """The end that has the guest."""

    again: Reconnect | None = None
    """The connection has broken before, and the rest of that round is due."""

    _number = -1
    """Of the newest round."""

    @property
    def progress(self) -> tuple[int, float] | None:
        """The round under way, and how much of it was sent; None before the first."""
        if self._number < 0:
            return None
        return self._number, sum(map(len, self._pieces)) / max(1, len(self._todo))

    def connect(self, order: actions.Connect) -> None:
        """S4: try the networks in their order."""
        self._order = order
        self._number, self._sent_in = -1, -1
        self._todo: list[int] = []
        self._pieces: list[list[int]] = []
        self._try(order, 0, self.turn)

    def reconnect(self, again: Reconnect) -> None:
        """Over the networks in their order, and the one that broke last of all, until it stands."""
        self.part("the source connects again")
        self.again = again
        networks = sorted(self._order.networks, key=lambda network: network == again.broken)
        self._try(replace(self._order, networks=tuple(networks)), 0, self.turn)

    def _try(self, order: actions.Connect, index: int, turn: int) -> None:
        if not self.is_open or not self.agent.alive or self.stands or turn != self.turn:
            return
        if index == len(order.networks):
            if self.again is None:
                self.refused("no network leads to the target", turn)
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
        # A sample is hashed sooner than pages land, so the device state overtakes them.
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
    """How much of a round is here."""

    pages: int = 0
    pieces: int = 0


@dataclass(frozen=True, slots=True)
class Brought:
    """The pieces of each round that had come in one turn of the source."""

    turn: int
    pieces: dict[int, int]


@dataclass(slots=True)
class Expected:
    """What a source must show to be let in."""

    order: actions.Reserve
    rounds: dict[int, Arrived] = field(default_factory=dict)


class TargetStreams(Streams):
    """The end that gets the guest."""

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
        """A source knocks, on all its connections at once."""
        world, again = self.agent.cluster.world, source.again
        if source.turn != turn or source.stands or not source.is_open:
            return  # it has left again
        if not (self.admits(order) if again is None else self._admits_again(order)):
            refused = "the target refused the greeting"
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
            self.agent.feed(CopyBroke(self.attempt, "the source has connected again"))
        return self.awaits and self.is_open

    def await_source(self) -> None:
        """The machine keeps the place: the source may come again."""
        self.part("the target waits for another connection")
        self.awaits = True

    def part(self, reason: str) -> None:
        if self.stands:
            pieces = {number: arrived.pieces for number, arrived in self.expected.rounds.items()}
            self.brought = Brought(self._source_turn, pieces)
        super().part(reason)

    def admits(self, order: actions.Connect) -> bool:
        """Whether the source that connects is the one this place was made for."""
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
    """What an agent does when the connection of one of its migrations breaks."""

    def reconnect(action: Reconnect) -> None:
        streams = agent.streams.get(action.attempt)
        if isinstance(streams, SourceStreams):
            streams.reconnect(action)

    def await_source(action: AwaitSource) -> None:
        streams = agent.streams.get(action.attempt)
        if isinstance(streams, TargetStreams):
            streams.await_source()

    return {Reconnect: reconnect, AwaitSource: await_source}
