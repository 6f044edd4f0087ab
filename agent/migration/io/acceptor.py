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
from agent.memory.io.running_digest import RunningDigest
from agent.memory.page_runs import PageMap
from agent.migration.dialing import can_resume
from agent.migration.io.control_stream import ControlStream
from agent.migration.io.load_meter import LoadMeter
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
    `load_job`: the task that has the worker load the device state, and then sets `is_loaded`.
    `written`: the pages that may be non-zero.
    `digest`: that of the pages that have arrived, if the memory is checked.
    """

    order: Reserve
    vm: VmInstance
    job: asyncio.Task[None] | None = None
    current: AcceptedStreams = field(default_factory=AcceptedStreams)
    teardown: asyncio.Task[None] | None = None
    resume_point: ResumePoint | None = None
    written: PageMap | None = None
    digest: RunningDigest | None = None
    postcopy: PostcopyTarget | None = None
    load_job: asyncio.Task[None] | None = None
    is_loaded: bool = False
    meter: LoadMeter | None = None
    """Runs from the first connection until round 0 is acknowledged."""

    async def tear_down(self, broken: AcceptedStreams) -> None:
        """Stop a broken generation and record what it delivered."""
        await broken.stop()
        if broken.is_established:
            streams = {number: stream.position for number, stream in broken.receivers.items()}
            self.resume_point = ResumePoint(broken.generation, streams)
        broken.receivers.clear()

    def start_generation(self, hello: StreamHello) -> None:
        """Switch to the greeting's generation.

        The previous one is torn down or was never established.
        """
        if not self.current.is_closed:
            self.current.close_control()
            self.current.reset()
        self.current = AcceptedStreams(hello.generation, hello.round)


def build_hello_reply(
    hello: StreamHello | PostcopyHello, incoming: IncomingMigration
) -> StreamAccepted:
    if isinstance(hello, PostcopyHello):
        return StreamAccepted(hello.attempt, 0)
    cached = offers_cached_pages(hello, incoming.vm)
    if hello.generation == 0 or incoming.resume_point is None:
        return StreamAccepted(hello.attempt, hello.stream, cached)
    rounds, batches = incoming.resume_point.streams.get(hello.stream, (0, 0))
    return StreamAccepted(
        hello.attempt, hello.stream, cached, incoming.resume_point.generation, rounds, batches
    )


def offers_cached_pages(hello: StreamHello, vm: VmInstance) -> bool:
    return hello.stream == 1 and vm.image is not None and hello.wants_cached_pages


def check_certificate(sock: socket.socket, incoming: IncomingMigration) -> str | None:
    """Return why the connection's encryption does not match the attempt's source, or None."""
    presented = sock.session.peer_certificate if isinstance(sock, EncryptedSocket) else b""
    if presented == incoming.order.certificate:
        return None
    if not presented:
        return "the connection is not encrypted, but the attempt requires encryption"
    return "the certificate is not that of the attempt's source"


def check_identity(hello: StreamHello | PostcopyHello, incoming: IncomingMigration) -> str | None:
    """Return why the greeting is not from the expected source, or None."""
    order = incoming.order
    if not hmac.compare_digest(hello.token.encode(), order.token.encode()):
        return "wrong token for this attempt"
    claimed = (
        hello.cluster,
        hello.vm,
        hello.epoch,
        hello.source_incarnation,
        hello.target_incarnation,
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
    if incoming.written is None or incoming.vm.is_ending:
        return "the memory is not reserved"
    return None


def check_hello(hello: StreamHello | PostcopyHello, incoming: IncomingMigration) -> str | None:
    """Return why this connection cannot be accepted now, or None."""
    if (unknown := check_identity(hello, incoming)) is not None:
        return unknown
    current = incoming.current
    if isinstance(hello, PostcopyHello):
        return None if current.is_established else "the page streams are not connected yet"
    if not 1 <= hello.streams <= STREAMS_MAX or not 0 <= hello.stream <= hello.streams:
        return (
            f"invalid stream {hello.stream} of {hello.streams}: expected 1 to {STREAMS_MAX} streams"
        )
    if hello.generation != current.generation or current.is_closed:
        return f"connection generation {hello.generation} is stale"
    if current.streams not in (0, hello.streams):
        return "the stream count differs from that of earlier connections"
    if hello.generation and (reason := _check_resume(hello, incoming)) is not None:
        return reason
    taken = current.control is not None if hello.stream == 0 else hello.stream in current.receivers
    return f"stream {hello.stream} is already connected" if taken else None


def _check_resume(hello: StreamHello, incoming: IncomingMigration) -> str | None:
    """Return why a reconnecting source cannot resume the interrupted round, or None."""
    resume_point = incoming.resume_point
    if resume_point is None or len(resume_point.streams) != hello.streams:
        return "the stream count changed on reconnecting"
    rounds = [rounds for rounds, _ in resume_point.streams.values()]
    if hello.round != incoming.current.round or not can_resume(hello.round, rounds):
        return f"round {hello.round} is not the interrupted round"
    return None
