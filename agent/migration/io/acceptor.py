"""Admission of the source's connections on the target.

Each reconnect starts a new generation, and only the newest is accepted. The old generation's
streams are stopped before the new ones write a page. The handshake tells the source what has
already arrived, so that it sends only the rest.
"""

import asyncio
import hmac
import socket
from dataclasses import dataclass, field

from agent.actions import Reserve
from agent.memory.page_runs import PageMap
from agent.migration.io import handshake, kept_pages
from agent.migration.io.control_stream import Talk
from agent.migration.postcopy.io.target import Pulling
from agent.migration.stream.io.receiver import PageReceiver
from agent.migration.stream.io.tls_socket import EncryptedSocket
from agent.vm.io.instance import Vm
from protocol.messages import Greeted, Greeting, PullGreeting

STREAMS_MAX = 16


@dataclass(slots=True)
class Arrivals:
    """The streams of one connection generation.

    `round_pages`: the page count of each stream that has finished a round, by round. Pages flow
    only once all streams are connected (`is_established`). Events are ignored once `is_closed`.
    """

    turn: int = 0
    round: int = 0
    streams: int = 0
    talk: Talk | None = None
    receivers: dict[int, PageReceiver] = field(default_factory=dict)
    landed: dict[int, list[int]] = field(default_factory=dict)
    stands: bool = False
    is_over: bool = False

    @property
    def is_whole(self) -> bool:
        return self.talk is not None and len(self.receivers) == self.streams

    def leave(self) -> None:
        self.is_over = True
        if self.talk is not None:
            self.talk.close()

    def forget(self) -> None:
        """Drop the streams of a generation that was never established.

        No thread has started yet.
        """
        assert not self.stands, "running streams must be stopped first"
        for receiver in self.receivers.values():
            receiver.close()
        self.talk, self.streams = None, 0
        self.receivers.clear()

    async def end(self) -> None:
        """Stop all streams. Nothing writes to memory after this returns."""
        self.leave()
        for receiver in self.receivers.values():
            await asyncio.to_thread(receiver.close)


@dataclass(frozen=True, slots=True)
class Brought:
    """What had arrived when `generation` ended: per stream, whole rounds and batches of the
    next.
    """

    turn: int
    streams: dict[int, tuple[int, int]]


@dataclass(slots=True)
class Incoming:
    """The target's I/O state for one attempt.

    `teardown`: the task that stops a broken generation. While it is set, the source may reconnect.
    """

    order: Reserve
    vm: Vm
    job: asyncio.Task[None] | None = None
    now: Arrivals = field(default_factory=Arrivals)
    clearing: asyncio.Task[None] | None = None
    brought: Brought | None = None
    fresh: PageMap | None = None
    pulling: Pulling | None = None

    async def clear(self, broken: Arrivals) -> None:
        """Stop a broken generation and record what it delivered."""
        await broken.end()
        if broken.stands:
            streams = {number: stream.landed for number, stream in broken.receivers.items()}
            self.brought = Brought(broken.turn, streams)
        broken.receivers.clear()

    def turns(self, said: Greeting) -> None:
        """Switch to the greeting's generation.

        The previous one is torn down or was never established.
        """
        if not self.now.is_over:
            self.now.leave()
            self.now.forget()
        self.now = Arrivals(said.turn, said.round)


def greeted(said: Greeting | PullGreeting, incoming: Incoming) -> Greeted:
    if isinstance(said, PullGreeting):
        return Greeted(said.attempt, 0, ())
    more = (kept_pages.KEPT_PAGES,) if tells_kept(said, incoming.vm) else ()
    common = (*handshake.common(said.capabilities), *more)
    if said.turn == 0 or incoming.brought is None:
        return Greeted(said.attempt, said.stream, common)
    rounds, batches = incoming.brought.streams.get(said.stream, (0, 0))
    return Greeted(said.attempt, said.stream, common, incoming.brought.turn, rounds, batches)


def tells_kept(said: Greeting, vm: Vm) -> bool:
    return said.stream == 1 and vm.image is not None and kept_pages.KEPT_PAGES in said.capabilities


def why_unproven(sock: socket.socket, incoming: Incoming) -> str | None:
    """Return why the connection's encryption does not match the attempt's source, or None."""
    shown = sock.session.peer if isinstance(sock, EncryptedSocket) else b""
    if shown == incoming.order.certificate:
        return None
    if not shown:
        return "the connection is not encrypted, but the attempt requires encryption"
    return "the certificate is not that of the attempt's source"


def why_unknown(said: Greeting | PullGreeting, incoming: Incoming) -> str | None:
    """Return why the greeting is not from the expected source, or None."""
    order = incoming.order
    if not hmac.compare_digest(said.token.encode(), order.token.encode()):
        return "wrong token for this attempt"
    told = (said.cluster, said.vm, said.epoch, said.source_incarnation, said.target_incarnation)
    known = (
        order.cluster,
        order.vm,
        order.epoch,
        order.source_incarnation,
        order.target_incarnation,
    )
    if told != known:
        return "the cluster, VM, epoch or incarnation does not match the attempt"
    if incoming.fresh is None or incoming.vm.is_ending:
        return "the memory is not reserved"
    return None


def why_not(said: Greeting | PullGreeting, incoming: Incoming) -> str | None:
    """Return why this connection cannot be accepted now, or None."""
    if (unknown := why_unknown(said, incoming)) is not None:
        return unknown
    now = incoming.now
    if isinstance(said, PullGreeting):
        return None if now.stands else "the page streams are not connected yet"
    if not 1 <= said.streams <= STREAMS_MAX or not 0 <= said.stream <= said.streams:
        return (
            f"invalid stream {said.stream} of {said.streams}: expected 1 to {STREAMS_MAX} streams"
        )
    if said.turn != now.turn or now.is_over:
        return f"connection generation {said.turn} is stale"
    if now.streams not in (0, said.streams):
        return "the stream count differs from that of earlier connections"
    if said.turn and (reason := _why_not_the_rest(said, incoming)) is not None:
        return reason
    taken = now.talk is not None if said.stream == 0 else said.stream in now.receivers
    return f"stream {said.stream} is already connected" if taken else None


def _why_not_the_rest(said: Greeting, incoming: Incoming) -> str | None:
    """Return why a reconnecting source cannot resume the interrupted round, or None."""
    brought = incoming.brought
    if brought is None or len(brought.streams) != said.streams:
        return "the stream count changed on reconnecting"
    rounds = [rounds for rounds, _ in brought.streams.values()]
    if said.round != incoming.now.round or not max(rounds) - 1 <= said.round <= min(rounds):
        return f"round {said.round} is not the interrupted round"
    return None
