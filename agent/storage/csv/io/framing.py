"""Framing of the CSV protocol: messages followed by file data, over TCP on the disk loop.

File data is received directly into its destination, a guest's buffer or one bound for the disk.
Only bytes that arrive together with the preceding frame are copied.

With a cluster secret, a tag between the frame and its file data covers both. A message is passed
on only once that is verified.
"""

import asyncio
import socket
from collections.abc import Callable, Sequence
from typing import cast

import numpy as np

from protocol.auth.io.authenticator import Channel
from protocol.auth.secret import TAG_BYTES
from protocol.auth.session import Session
from protocol.codec import FRAME_BYTES_MAX, LENGTH, decode, encode_frame
from protocol.errors import FrameTooBig, PeerUnreachable, ProtocolError, UnknownMessage
from protocol.io.os_errors import in_words
from protocol.messages import AuthHello, AuthRefused, FileRead, Message, VolumeMessage, WriteFile
from protocol.messages.volumes import PAYLOAD_BYTES_MAX

HEAD_BYTES = 64 * 1024
UNSENT_BYTES_MAX = 4 * 1024 * 1024
"""Senders wait when this much is unsent.

The socket buffers have the same size, so a request and its data fit in one system call and the peer
is not woken repeatedly.
"""

DEAD_PEER_TIMEOUT_S = 3
"""How long sent data or keepalive probes may go unacknowledged.

After that, the connection fails over from a network that silently drops packets to the next one.
"""

TCP_OPTIONS = (
    (socket.TCP_NODELAY, 1),
    (socket.TCP_KEEPIDLE, 1),
    (socket.TCP_KEEPINTVL, 1),
    (socket.TCP_KEEPCNT, DEAD_PEER_TIMEOUT_S - 1),
    (socket.TCP_USER_TIMEOUT, DEAD_PEER_TIMEOUT_S * 1000),
)

Buffers = Sequence[bytes | memoryview]


def allocate_buffer(length: int) -> memoryview:
    """Allocate an uninitialised buffer. The caller must fill all of it before it is read."""
    return np.empty(length, np.uint8).data


class FrameProtocol(asyncio.BufferedProtocol):
    """One end of a connection.

    `on_message` receives each message with its file data. `payload_buffer` returns the buffer into
    which that data is received. With `awaits_session`, the connection carries only the handshake
    (`channel`) until `start` is called. Without, `on_auth` learns that the peer has a secret.
    """

    def __init__(
        self,
        on_message: "Callable[[VolumeMessage, memoryview | None], None]",
        payload_buffer: "Callable[[FileRead | WriteFile], memoryview]",
        on_lost: Callable[[str], None],
        *,
        awaits_session: bool = False,
        on_auth: Callable[[AuthHello | AuthRefused], None] = lambda _: None,
    ) -> None:
        self._awaits_session = awaits_session
        self._on_auth = on_auth
        self._session: Session | None = None
        self._sealed_frame = b""
        """The frame and tag of the message whose file data is arriving."""

        self._changed = asyncio.Event()
        self._is_lost = False
        self._on_message = on_message
        self._payload_buffer = payload_buffer
        self._on_lost = on_lost
        self._head = bytearray(HEAD_BYTES)
        self._view = memoryview(self._head)
        self._start = 0
        self._end = 0
        self._pending_message: FileRead | WriteFile | None = None
        self._payload = memoryview(b"")
        self._filled = 0
        self._transport: asyncio.Transport | None = None
        self._can_write = asyncio.Event()
        self._can_write.set()
        self._abort_reason = ""
        self.received_bytes = 0

    # ---- asyncio callbacks

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(high=UNSENT_BYTES_MAX)
        if (sock := transport.get_extra_info("socket")) is not None:
            for option, value in TCP_OPTIONS:
                sock.setsockopt(socket.IPPROTO_TCP, option, value)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option in (socket.SO_SNDBUF, socket.SO_RCVBUF):
                sock.setsockopt(socket.SOL_SOCKET, option, UNSENT_BYTES_MAX)
        if self._abort_reason:
            self._transport.abort()
        self._changed.set()

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport, self._is_lost = None, True
        self._can_write.set()
        self._changed.set()
        self._on_lost(
            self._abort_reason or (in_words(exc) if exc else "the peer closed the connection")
        )

    def pause_writing(self) -> None:
        self._can_write.clear()

    def resume_writing(self) -> None:
        self._can_write.set()

    def eof_received(self) -> bool:
        return False

    def get_buffer(self, sizehint: int) -> memoryview:
        if self._pending_message is not None:
            return self._payload[self._filled :]
        if self._start == self._end:
            self._start = self._end = 0
        elif self._end == len(self._head):
            self._compact_buffer(len(self._head))
        return self._view[self._end :]

    def buffer_updated(self, nbytes: int) -> None:
        self.received_bytes += nbytes
        if self._awaits_session:
            self._end += nbytes
            self._changed.set()
            if self._end == len(self._head):
                self.abort("too much data before authentication")
            return
        try:
            if self._pending_message is not None:
                self._fill(nbytes)
            else:
                self._end += nbytes
            self._parse_frames()
        except ProtocolError as error:
            self.abort(str(error))

    # ---- authentication

    async def channel(self) -> Channel:
        """Wait until the connection is made, and return it as the authenticator needs it."""
        await self._until(lambda: self._transport is not None)
        return Channel(self.peer_address, self._read_exactly, self._write_raw)

    def start(self, session: Session | None) -> None:
        """End the handshake, and parse what has arrived behind it."""
        self._session, self._awaits_session = session, False
        self.buffer_updated(0)

    async def _read_exactly(self, size: int) -> bytes:
        await self._until(lambda: self._end - self._start >= size)
        self._start += size
        return bytes(self._view[self._start - size : self._start])

    async def _write_raw(self, data: bytes) -> None:
        if self._transport is None or self._transport.is_closing():
            raise ConnectionResetError("the connection is closed")
        self._transport.write(data)

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            if self._is_lost:
                raise ConnectionResetError("the connection is closed")
            self._changed.clear()
            await self._changed.wait()

    # ---- parsing

    def _parse_frames(self) -> None:
        while self._pending_message is None and self._end - self._start >= LENGTH.size:
            (size,) = LENGTH.unpack_from(self._head, self._start)
            if size > FRAME_BYTES_MAX:
                raise FrameTooBig(f"the frame has {size} bytes; the limit is {FRAME_BYTES_MAX}")
            frame_end = self._start + LENGTH.size + size
            end = frame_end if self._session is None else frame_end + TAG_BYTES
            if end > self._end:
                self._compact_buffer(end - self._start)
                return
            message = decode(bytes(self._view[self._start + LENGTH.size : frame_end]))
            if self._session is not None:
                self._sealed_frame = bytes(self._view[self._start : end])
            self._start = end
            if isinstance(message, AuthHello | AuthRefused) and self._session is None:
                self._on_auth(message)
                self.close()
                return
            if not isinstance(message, VolumeMessage):
                raise UnknownMessage(f"{type(message).__name__} is not a volume message")
            if isinstance(message, FileRead | WriteFile):
                self._start_payload(message)
            else:
                self._deliver(message, None)

    def _deliver(self, message: VolumeMessage, payload: memoryview | None) -> None:
        if self._session is not None:
            self._session.verify(self._sealed_frame, () if payload is None else (payload,))
        self._on_message(message, payload)

    def _start_payload(self, message: FileRead | WriteFile) -> None:
        if not 0 < message.payload_bytes <= PAYLOAD_BYTES_MAX:
            raise FrameTooBig(
                f"invalid file data length {message.payload_bytes}: expected 1 to "
                f"{PAYLOAD_BYTES_MAX} bytes"
            )
        self._payload = self._payload_buffer(message)
        assert len(self._payload) == message.payload_bytes, (
            "the buffer does not match the payload size"
        )
        self._pending_message, self._filled = message, 0
        buffered = min(self._end - self._start, len(self._payload))
        self._payload[:buffered] = self._view[self._start : self._start + buffered]
        self._start += buffered
        self._fill(buffered)

    def _fill(self, nbytes: int) -> None:
        self._filled += nbytes
        if self._pending_message is not None and self._filled == len(self._payload):
            message, payload = self._pending_message, self._payload
            self._pending_message, self._payload = None, memoryview(b"")
            self._deliver(message, payload)

    def _compact_buffer(self, needed: int) -> None:
        """Move unparsed bytes to the front of the buffer, growing it if `needed` requires."""
        unparsed = bytes(self._view[self._start : self._end])
        if needed > len(self._head) or len(unparsed) == len(self._head):
            self._head = bytearray(max(needed, 2 * len(self._head)))
            self._view = memoryview(self._head)
        self._view[: len(unparsed)] = unparsed
        self._start, self._end = 0, len(unparsed)

    # ---- sending

    @property
    def is_open(self) -> bool:
        return self._transport is not None and not self._transport.is_closing()

    def write(self, message: Message, payload: Buffers = ()) -> None:
        """Queue a message. The buffers must not change until the peer has replied."""
        if self._transport is None or self._transport.is_closing():
            raise PeerUnreachable("the connection is closed")
        frame = encode_frame(message)
        if self._session is not None:
            frame = self._session.seal(frame, payload)
        if payload:
            self._transport.writelines([frame, *payload])
        else:
            self._transport.write(frame)

    async def drain(self) -> None:
        """Wait until the write buffer has drained enough to send more."""
        await self._can_write.wait()

    def pause_reading(self) -> None:
        if self._transport is not None and not self._transport.is_closing():
            self._transport.pause_reading()

    def resume_reading(self) -> None:
        if self._transport is not None and not self._transport.is_closing():
            self._transport.resume_reading()

    def abort(self, reason: str) -> None:
        self._abort_reason = self._abort_reason or reason
        if self._transport is not None:
            self._transport.abort()

    def close(self) -> None:
        """Close the connection after sending the buffered data."""
        if self._transport is not None:
            self._transport.close()

    @property
    def peer_address(self) -> str:
        """The peer's address, or "" if it has disconnected."""
        peer = None if self._transport is None else self._transport.get_extra_info("peername")
        return str(peer[0]) if peer else ""

    @property
    def sockname(self) -> tuple[str, int]:
        assert self._transport is not None
        host, port = self._transport.get_extra_info("sockname")[:2]
        return host, port
