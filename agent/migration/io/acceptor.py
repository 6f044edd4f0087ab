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
from agent.migration.io.control_stream import ControlStream
from agent.migration.postcopy.io.target import PostcopyTarget
from agent.migration.stream.io.receiver import PageReceiver
from agent.migration.stream.io.tls_socket import EncryptedSocket
from agent.vm.io.instance import VmInstance
from protocol.messages import PostcopyHello, StreamAccepted, StreamHello

STREAMS_MAX = 16


@dataclass(slots=True)
class AcceptedStreams:
    """The streams of one connection generation.

    `round_pages`: the page count of each stream that has finished a round, by round. Pages flow
    only once all streams are connected (`is_established`). Events are ignored once `is_closed`.
    """

    generation: int = 0
    round: int = 0
    streams: int = 0
    control: ControlStream | None = None
    receivers: dict[int, PageReceiver] = field(default_factory=dict)
    round_pages: dict[int, list[int]] = field(default_factory=dict)
    is_established: bool = False
    is_closed: bool = False

    @property
    def is_complete(self) -> bool:
        return self.control is not None and len(self.receivers) == self.streams

    def close_control(self) -> None:
        self.is_closed = True
        if self.control is not None:
            self.control.close()

    def reset(self) -> None:
        """Drop the streams of a generation that was never established.

        No thread has started yet.
        """
        assert not self.is_established, "running streams must be stopped first"
        for receiver in self.receivers.values():
            receiver.close()
        self.control, self.streams = None, 0
        self.receivers.clear()

    async def stop(self) -> None:
        """Stop all streams. Nothing writes to memory after this returns."""
        self.close_control()
        for receiver in self.receivers.values():
            await asyncio.to_thread(receiver.close)


@dataclass(frozen=True, slots=True)
class ResumePoint:
    """What had arrived when `generation` ended: per stream, whole rounds and batches of the
    next.
    """

    generation: int
    streams: dict[int, tuple[int, int]]


@dataclass(slots=True)
class IncomingMigration:
    """The target's I/O state for one attempt.

    `teardown`: the task that stops a broken generation. While it is set, the source may reconnect.
    """

    order: Reserve
    vm: VmInstance
    job: asyncio.Task[None] | None = None
    current: AcceptedStreams = field(default_factory=AcceptedStreams)
    teardown: asyncio.Task[None] | None = None
    resume_point: ResumePoint | None = None
    fresh: PageMap | None = None
    postcopy: PostcopyTarget | None = None

    async def tear_down(self, broken: AcceptedStreams) -> None:
        """Stop a broken generation and record what it delivered."""
        await broken.stop()
        if broken.is_established:
            streams = {number: stream.position for number, stream in broken.receivers.items()}
            self.resume_point = ResumePoint(broken.generation, streams)
        broken.receivers.clear()

    def start_generation(self, greeting: StreamHello) -> None:
        """Switch to the greeting's generation.

        The previous one is torn down or was never established.
        """
        if not self.current.is_closed:
            self.current.close_control()
            self.current.reset()
        self.current = AcceptedStreams(greeting.turn, greeting.round)


def build_greeting_reply(
    greeting: StreamHello | PostcopyHello, incoming: IncomingMigration
) -> StreamAccepted:
    if isinstance(greeting, PostcopyHello):
        return StreamAccepted(greeting.attempt, 0, ())
    more = (kept_pages.KEPT_PAGES,) if offers_cached_pages(greeting, incoming.vm) else ()
    common = (*handshake.common_capabilities(greeting.capabilities), *more)
    if greeting.turn == 0 or incoming.resume_point is None:
        return StreamAccepted(greeting.attempt, greeting.stream, common)
    rounds, batches = incoming.resume_point.streams.get(greeting.stream, (0, 0))
    return StreamAccepted(
        greeting.attempt, greeting.stream, common, incoming.resume_point.generation, rounds, batches
    )


def offers_cached_pages(greeting: StreamHello, vm: VmInstance) -> bool:
    return (
        greeting.stream == 1
        and vm.image is not None
        and kept_pages.KEPT_PAGES in greeting.capabilities
    )


def check_certificate(sock: socket.socket, incoming: IncomingMigration) -> str | None:
    """Return why the connection's encryption does not match the attempt's source, or None."""
    presented = sock.session.peer_certificate if isinstance(sock, EncryptedSocket) else b""
    if presented == incoming.order.certificate:
        return None
    if not presented:
        return "the connection is not encrypted, but the attempt requires encryption"
    return "the certificate is not that of the attempt's source"


def check_identity(
    greeting: StreamHello | PostcopyHello, incoming: IncomingMigration
) -> str | None:
    """Return why the greeting is not from the expected source, or None."""
    order = incoming.order
    if not hmac.compare_digest(greeting.token.encode(), order.token.encode()):
        return "wrong token for this attempt"
    claimed = (
        greeting.cluster,
        greeting.vm,
        greeting.epoch,
        greeting.source_incarnation,
        greeting.target_incarnation,
    )
    expected = (
        order.cluster,
        order.vm,
        order.epoch,
        order.source_incarnation,
        order.target_incarnation,
    )
    if claimed != expected:
        return "the cluster, VM, epoch or incarnation does not match the attempt"
    if incoming.fresh is None or incoming.vm.is_ending:
        return "the memory is not reserved"
    return None


def check_greeting(
    greeting: StreamHello | PostcopyHello, incoming: IncomingMigration
) -> str | None:
    """Return why this connection cannot be accepted now, or None."""
    if (unknown := check_identity(greeting, incoming)) is not None:
        return unknown
    current = incoming.current
    if isinstance(greeting, PostcopyHello):
        return None if current.is_established else "the page streams are not connected yet"
    if not 1 <= greeting.streams <= STREAMS_MAX or not 0 <= greeting.stream <= greeting.streams:
        return (
            f"invalid stream {greeting.stream} of {greeting.streams}: expected 1 to {STREAMS_MAX} "
            "streams"
        )
    if greeting.turn != current.generation or current.is_closed:
        return f"connection generation {greeting.turn} is stale"
    if current.streams not in (0, greeting.streams):
        return "the stream count differs from that of earlier connections"
    if greeting.turn and (reason := _check_resume(greeting, incoming)) is not None:
        return reason
    taken = (
        current.control is not None
        if greeting.stream == 0
        else greeting.stream in current.receivers
    )
    return f"stream {greeting.stream} is already connected" if taken else None


def _check_resume(greeting: StreamHello, incoming: IncomingMigration) -> str | None:
    """Return why a reconnecting source cannot resume the interrupted round, or None."""
    resume_point = incoming.resume_point
    if resume_point is None or len(resume_point.streams) != greeting.streams:
        return "the stream count changed on reconnecting"
    rounds = [rounds for rounds, _ in resume_point.streams.values()]
    if greeting.round != incoming.current.round or not max(rounds) - 1 <= greeting.round <= min(
        rounds
    ):
        return f"round {greeting.round} is not the interrupted round"
    return None
