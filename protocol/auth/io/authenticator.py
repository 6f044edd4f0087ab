"""A program's cluster secret, the handshake on its connections, and its record of failures."""

import asyncio
import contextlib
import os
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import NamedTuple

from protocol.auth.failures import Failure, FailureTable, Problem
from protocol.auth.handshake import NONCE_BYTES, Acceptor, Initiator, Rejected, Service
from protocol.auth.secret import ClusterSecret
from protocol.auth.session import Session
from protocol.codec import LENGTH, decode, encode_frame
from protocol.errors import (
    FrameTooBig,
    FrameTruncated,
    OtherRelease,
    PeerUnreachable,
    ProtocolError,
)
from protocol.io import timeouts
from protocol.io.clock import boottime
from protocol.messages import AuthHello, AuthRefused, Hello, Message

HANDSHAKE_BYTES_MAX = 16 * 1024
HANDSHAKE_TIMEOUT_S = 10.0
HANDSHAKES_MAX = 128
"""Unauthenticated connections per service.

A further one displaces the oldest, so that idle connections cannot keep members out.
"""


class NotAuthenticated(PeerUnreachable):
    """The two sides do not share a secret. The failure has been logged."""


class Channel(NamedTuple):
    """A new connection to the host `address`. `read` returns exactly as many bytes as asked for."""

    address: str
    read: Callable[[int], Awaitable[bytes]]
    write: Callable[[bytes], Awaitable[None]]

    async def receive(self) -> Message:
        (size,) = LENGTH.unpack(await self.read(LENGTH.size))
        if size > HANDSHAKE_BYTES_MAX:
            raise FrameTooBig(f"handshake frame of {size} bytes exceeds {HANDSHAKE_BYTES_MAX}")
        return decode(await self.read(size))

    async def send(self, message: Message) -> None:
        await self.write(encode_frame(message))


class FailureLog:
    """Logs failures through `warn(event, **fields)`, rate-limited. Safe in any thread."""

    def __init__(self, warn: Callable[..., object]) -> None:
        self._warn = warn
        self._table = FailureTable()
        self._lock = threading.Lock()

    def record(self, peer: str, address: str, reason: str, *, is_listed: bool = True) -> None:
        """Count a failure of `peer`, which may be "". Unless `is_listed`, it is only logged."""
        with self._lock:
            due = self._table.record(peer, address, reason, boottime(), is_listed=is_listed)
        if due is not None:
            named = {"peer": due.peer} if due.peer else {}
            self._warn(
                "authentication-failed", **named, address=address, reason=reason, count=due.count
            )

    def resolve(self, peer: str) -> None:
        with self._lock:
            self._table.resolve(peer)

    def current(self) -> list[Failure]:
        with self._lock:
            return self._table.current(boottime())

    def unnamed(self) -> list[Failure]:
        with self._lock:
            return self._table.unnamed(boottime())


class Authenticator:
    """Authenticates the program `name` to its peers, and them to it.

    Without a secret there is no handshake, and peers that have one are rejected. The connections of
    one service must all be accepted on one event loop.
    """

    def __init__(self, secret: ClusterSecret | None, name: str, failures: FailureLog) -> None:
        self.secret = secret
        self.name = name
        self.failures = failures
        self._pending: dict[Service, dict[asyncio.Timeout, None]] = {
            service: {} for service in Service
        }

    async def initiate(self, service: Service, channel: Channel, peer: str) -> Session | None:
        """Run the handshake as the connecting side. Returns None if there is no secret.

        Raises `NotAuthenticated`, `ProtocolError` or what `channel` raises. Has no timeout.
        """
        if self.secret is None:
            return None
        initiator = Initiator(self.secret, service, self.name, os.urandom(NONCE_BYTES))
        await channel.send(initiator.hello)
        try:
            proof, session = initiator.finish(await channel.receive())
        except Rejected as rejected:
            raise self.reject(rejected.problem, peer, channel.address) from None
        await channel.send(proof)
        return session

    async def accept(self, service: Service, channel: Channel) -> Session | None:
        """Run the handshake as the listening side. Returns None if there is no secret.

        Raises `NotAuthenticated` for any failure, which the caller need not log.
        """
        if self.secret is None:
            return None
        peer = ""
        try:
            async with self._handshake_slot(service):
                first = await channel.receive()
                peer = _claimed_name(first)
                acceptor = Acceptor(self.secret, service, first, os.urandom(NONCE_BYTES))
                await channel.send(acceptor.challenge)
                session = acceptor.finish(await channel.receive())
        except Rejected as rejected:
            error = self.reject(rejected.problem, peer, channel.address)
        except (OSError, EOFError, FrameTruncated) as exc:  # a port check, or a peer that gave up
            raise NotAuthenticated(f"{channel.address} did not finish the handshake") from exc
        except OtherRelease as other:  # a Hello in place of the handshake
            error = self.reject(Problem.PEER_LACKS_SECRET, other.node, channel.address)
        except ProtocolError:
            error = self.reject(Problem.NOT_HVLAB, "", channel.address)
        else:
            self.failures.resolve(peer)
            return session
        with contextlib.suppress(OSError):
            await channel.send(AuthRefused(has_secret=True))
        raise error

    def check_first(self, message: Message, address: str) -> AuthRefused | None:
        """Return the refusal to send if this side has no secret and `message` opens a handshake."""
        if isinstance(message, AuthHello):
            self.reject(Problem.OWN_SECRET_MISSING, message.name, address)
            return AuthRefused(has_secret=False)
        if isinstance(message, Hello):
            self.failures.resolve(message.node)
        return None

    def check_reply(self, message: Message, peer: str, address: str) -> None:
        """Raise `NotAuthenticated` if the peer refused this side for having no secret."""
        if isinstance(message, AuthRefused):
            raise self.reject(Problem.OWN_SECRET_MISSING, peer, address)

    def reject(self, problem: Problem, peer: str, address: str) -> NotAuthenticated:
        """Record a failure, and return it as an error. A peer without a name is only logged."""
        reason = problem.value.format(own=self.name)
        self.failures.record(peer, address, reason, is_listed=bool(peer))
        return NotAuthenticated(f"{peer or address} was not authenticated: {reason}")

    @contextlib.asynccontextmanager
    async def _handshake_slot(self, service: Service) -> AsyncIterator[None]:
        pending = self._pending[service]
        if len(pending) >= HANDSHAKES_MAX:
            oldest = next(iter(pending))
            del pending[oldest]
            if not oldest.expired():
                oldest.reschedule(0.0)
        async with timeouts.timeout(HANDSHAKE_TIMEOUT_S) as timeout:
            pending[timeout] = None
            try:
                yield
            finally:
                pending.pop(timeout, None)


def _claimed_name(first: Message) -> str:
    match first:
        case AuthHello(name=name) | Hello(node=name):
            return name
    return ""


NO_SECRET = Authenticator(None, "this program", FailureLog(lambda *_, **__: None))
"""For tests and benchmarks that connect to programs without a secret."""
