"""Message links over TCP. Socket errors are translated to `PeerUnreachable` here."""

import asyncio
import contextlib
import ipaddress
import socket
from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from typing import Self

from protocol.auth.handshake import Service
from protocol.auth.io.authenticator import Authenticator, Channel
from protocol.auth.session import Session
from protocol.codec import encode_frame
from protocol.errors import FrameTruncated, OtherRelease, PeerUnreachable, ProtocolError, Refused
from protocol.framing import FrameReader
from protocol.io import timeouts
from protocol.io.local_addresses import (
    bind_even_if_absent,
)
from protocol.io.os_errors import in_words
from protocol.messages import HelloRejected, Message

READ_BYTES = 16 * 1024

MESSAGES_PER_YIELD = 32
"""Yield to the event loop after this many messages, so that a fast peer cannot starve other
tasks.
"""

SEND_QUEUE_BYTES_MAX = 256 * 1024
"""`send` blocks while more than this is buffered. If it times out, the link is closed."""

TRY_SEND_BYTES_MAX = 16 * 1024
"""`try_send` fails while more than this is buffered, so that `send` can detect a stalled peer."""

SEND_TIMEOUT_S = 5.0

TCP_USER_TIMEOUT_S = 10.0
"""How long sent data or keepalive probes may go unacknowledged (TCP_USER_TIMEOUT)."""

LINKS_MAX = 1024
"""Connections beyond this number are dropped, so that a flood cannot exhaust file descriptors.

With a cluster secret, only authenticated ones count.
"""

FIRST_MESSAGE_WAIT_S = 1.0
"""How long a server waits to see whether a client starts a handshake, or is of another release."""


@contextlib.contextmanager
def translate_link_errors(peer: str) -> Iterator[None]:
    """Translate socket errors and timeouts into `PeerUnreachable`."""
    try:
        yield
    except TimeoutError as exc:
        raise PeerUnreachable(f"{peer} did not respond in time") from exc
    except (OSError, EOFError, UnicodeError) as exc:  # UnicodeError: invalid host name
        raise PeerUnreachable(f"the link to {peer} failed: {in_words(exc)}") from exc


class Link:
    """One end of a message connection. Any task may send; only one may receive.

    The first error closes the link permanently, and earlier messages may or may not have arrived.
    The constructor raises ConnectionResetError if the peer has already disconnected.
    """

    def __init__(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        peer: str | None = None,
        send_timeout_s: float = SEND_TIMEOUT_S,
    ) -> None:
        remote = writer.get_extra_info("peername")
        if remote is None:
            writer.transport.abort()
            raise ConnectionResetError("the peer disconnected immediately")
        self.remote: tuple[str, int] = remote[:2]
        self.local: tuple[str, int] = writer.get_extra_info("sockname")[:2]
        self.peer = peer or f"{self.remote[0]}:{self.remote[1]}"
        """The peer's name for errors and logs. Update it once the peer has identified itself."""
        self.send_timeout_s = send_timeout_s
        self._reader = reader
        self._writer = writer
        self._frames = FrameReader()
        self._session: Session | None = None
        self._received: deque[Message] = deque()
        self._send_lock = asyncio.Lock()
        self._closing = False
        self._since_yield = 0
        writer.transport.set_write_buffer_limits(high=SEND_QUEUE_BYTES_MAX)

    async def authenticate(self, auth: Authenticator, timeout_s: float) -> None:
        """Run the control link's handshake as the connecting side, before any message.

        Does nothing without a secret. Raises `PeerUnreachable` and closes the link on failure.
        """
        try:
            with translate_link_errors(self.peer):
                async with timeouts.timeout(timeout_s):
                    self._use(await auth.initiate(Service.CONTROL, self._channel(), self.peer))
        except BaseException as exc:
            self._abort()
            if isinstance(exc, ProtocolError):
                raise PeerUnreachable(
                    f"the handshake with {self.peer} failed: {in_words(exc)}"
                ) from exc
            raise

    async def admit(self, auth: Authenticator) -> bool:
        """Run the handshake as the listening side. Return False if the peer was refused.

        Raises `NotAuthenticated` if the handshake fails. A node of another release is refused.
        """
        self._use(await auth.accept(Service.CONTROL, self._channel()))
        try:
            async with timeouts.timeout(FIRST_MESSAGE_WAIT_S):
                first = await self.peek()
        except OtherRelease as other:
            auth.failures.record(other.node, self.remote[0], other.reason)
            return False
        except (TimeoutError, ProtocolError):  # the next read raises the latter again
            return True
        refusal = None if first is None else auth.check_first(first, self.remote[0])
        if refusal is not None:
            await self.send(refusal)
        return refusal is None

    def _channel(self) -> Channel:
        async def write(data: bytes) -> None:
            if self._writer.is_closing():
                raise ConnectionResetError("the connection is closed")
            self._writer.write(data)

        return Channel(self.remote[0], self._reader.readexactly, write)

    def _use(self, session: Session | None) -> None:
        self._session, self._frames = session, FrameReader(session=session)

    def _write(self, frame: bytes) -> None:
        self._writer.write(frame if self._session is None else self._session.seal(frame))

    def try_send(self, message: Message) -> bool:
        """Write `message` without blocking. If this returns False, use `send` to wait or raise.

        Do not call it while a `send` is pending, because it would overtake that message.
        """
        if self._writer.is_closing():
            return False
        if self._writer.transport.get_write_buffer_size() > TRY_SEND_BYTES_MAX:
            return False
        try:
            frame = encode_frame(message)
        except ProtocolError:
            return False
        self._write(frame)
        return True

    async def send(self, message: Message) -> None:
        """Queue `message`, preserving call order. Returning does not imply delivery."""
        frame = encode_frame(message)
        try:
            with translate_link_errors(self.peer):
                async with timeouts.timeout(self.send_timeout_s), self._send_lock:
                    if self._writer.is_closing():
                        raise ConnectionResetError("the connection is closed")
                    self._write(frame)
                    await self._writer.drain()
                    await self._maybe_yield()
        except PeerUnreachable:
            self._abort()
            raise

    async def receive(self) -> Message:
        """Wait for the next message, without a timeout.

        Raises `PeerUnreachable` at end of stream.
        """
        message = await self._next()
        if message is None:
            raise PeerUnreachable(f"{self.peer} closed the link")
        return message

    async def peek(self) -> Message | None:
        """Return the next message without consuming it, or None at end of stream."""
        message = await self._next()
        if message is not None:
            self._received.appendleft(message)
        return message

    def __aiter__(self) -> Self:
        """Iterate over messages until either side closes the link at a frame boundary."""
        return self

    async def __anext__(self) -> Message:
        message = await self._next()
        if message is None:
            raise StopAsyncIteration
        return message

    async def close(self) -> None:
        """Flush buffered data within the send timeout and close the link. Idempotent."""
        if self._closing:
            return
        self._closing = True
        self._writer.close()
        try:
            async with timeouts.timeout(self.send_timeout_s):
                await self._writer.wait_closed()
        except OSError:  # includes TimeoutError
            self._abort()
        except asyncio.CancelledError:
            self._abort()
            raise

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.close()

    async def _next(self) -> Message | None:
        try:
            while not self._received:
                self._received.extend(self._frames.feed(b""))  # raises a deferred error
                with translate_link_errors(self.peer):
                    data = await self._reader.read(READ_BYTES)
                if not data:
                    self._frames.end()
                    return None
                self._received.extend(self._frames.feed(data))
            await self._maybe_yield()
        except FrameTruncated as exc:
            self._abort()
            raise PeerUnreachable(f"the link to {self.peer} failed: {exc}") from exc
        except OtherRelease as exc:
            self.try_send(HelloRejected(str(exc)))  # every release reads this message
            self._writer.close()
            raise
        except (PeerUnreachable, ProtocolError):
            self._abort()
            raise
        return self._received.popleft()

    async def _maybe_yield(self) -> None:
        # Neither read nor drain yields while data or buffer space is available.
        self._since_yield += 1
        if self._since_yield >= MESSAGES_PER_YIELD:
            self._since_yield = 0
            await asyncio.sleep(0)

    def _abort(self) -> None:
        self._writer.transport.abort()


async def open_link(
    host: str,
    port: int,
    *,
    local_addr: str | None = None,
    timeout_s: float = 5.0,
    peer: str | None = None,
    send_timeout_s: float = SEND_TIMEOUT_S,
) -> Link:
    """Connect within `timeout_s`. Binding to `local_addr` selects the network."""
    loop = asyncio.get_running_loop()
    name = peer or f"{host}:{port}"
    _check_port(port, minimum=1)
    with translate_link_errors(name):
        async with timeouts.timeout(timeout_s):
            addresses = await loop.getaddrinfo(host, port, type=socket.SOCK_STREAM)
            family, _, _, _, address = addresses[0]
            sock = _tcp_socket(family)
            try:
                if local_addr is not None:
                    sock.bind((local_addr, 0))
                await loop.sock_connect(sock, address)
                if sock.getsockname() == sock.getpeername():
                    # TCP self-connect: no listener, and the ephemeral port equals the target.
                    raise ConnectionRefusedError("connection refused")
                reader, writer = await asyncio.open_connection(sock=sock)
            except BaseException:
                sock.close()
                raise
        return Link(reader, writer, name, send_timeout_s)


class LinkServer:
    """Accepts links and runs `on_link` for each in a task that is cancelled on `close`.

    With `auth`, only links that it admits reach `on_link`.
    """

    def __init__(
        self,
        on_link: Callable[[Link], Awaitable[None]],
        links_max: int,
        auth: Authenticator | None = None,
    ) -> None:
        self._auth = auth
        self._unauthenticated = 0
        self._on_link = on_link
        self._links_max = links_max
        self._server: asyncio.Server | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self.host = ""
        self.port = 0

    async def listen(self, sock: socket.socket) -> None:
        self.host, self.port = sock.getsockname()[:2]
        self._server = await asyncio.start_server(self._on_accept, sock=sock)

    async def close(self) -> None:
        """Stop listening, and close all links and their tasks. Idempotent."""
        if self._server is not None:
            self._server.close()
        tasks = [task for task in self._tasks if task is not asyncio.current_task()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.close()

    def _on_accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if len(self._tasks) - self._unauthenticated >= self._links_max:
            writer.transport.abort()
            return
        try:
            link = Link(reader, writer)
        except ConnectionResetError:
            return
        task = asyncio.get_running_loop().create_task(self._serve(link))
        self._tasks.add(task)
        task.add_done_callback(self._on_task_done)

    async def _serve(self, link: Link) -> None:
        try:
            # A disconnect or protocol error ends only this link.
            with contextlib.suppress(PeerUnreachable, ProtocolError):
                if self._auth is None or await self._admit(link, self._auth):
                    await self._on_link(link)
        finally:
            await link.close()

    async def _admit(self, link: Link, auth: Authenticator) -> bool:
        exempt = auth.secret is not None  # the authenticator has its own limit
        self._unauthenticated += exempt
        try:
            return await link.admit(auth)
        finally:
            self._unauthenticated -= exempt

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            task.get_loop().call_exception_handler(
                {"message": "link handler failed", "exception": error, "task": task}
            )


async def serve_links(
    host: str,
    port: int,
    on_link: Callable[[Link], Awaitable[None]],
    *,
    links_max: int = LINKS_MAX,
    auth: Authenticator | None = None,
) -> LinkServer:
    """Listen on one specific address. Port 0 picks a free port; see `LinkServer.port`."""
    loop = asyncio.get_running_loop()
    _check_port(port, minimum=0)
    try:
        addresses = await loop.getaddrinfo(host or "0.0.0.0", port, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError) as exc:
        raise Refused(f"cannot listen on {host!r}: not an address of this machine") from exc
    family, _, _, _, address = addresses[0]
    if _is_wildcard(str(address[0])):
        raise Refused(f"refusing to listen on wildcard address {host!r}: specify one address")
    sock = _tcp_socket(family)
    try:
        bind_even_if_absent(sock, address)
        server = LinkServer(on_link, links_max, auth)
        await server.listen(sock)
    except OSError as exc:
        sock.close()
        raise Refused(f"cannot listen on {host} port {port}: {exc.strerror}") from exc
    return server


def _check_port(port: int, minimum: int) -> None:
    if not minimum <= port <= 65535:
        raise Refused(f"invalid port {port}: expected {minimum} to 65535")


def _is_wildcard(address: str) -> bool:
    """Return whether `address` is a wildcard, which would expose the port on all networks."""
    parsed = ipaddress.ip_address(address.partition("%")[0])
    mapped = parsed.ipv4_mapped if isinstance(parsed, ipaddress.IPv6Address) else None
    return (mapped or parsed).is_unspecified


def _tcp_socket(family: int) -> socket.socket:
    """Create a socket with keepalive and a user timeout. Accepted sockets inherit the options."""
    sock = socket.socket(family, socket.SOCK_STREAM)
    sock.setblocking(False)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 2)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 2)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 4)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(TCP_USER_TIMEOUT_S * 1000))
    return sock
