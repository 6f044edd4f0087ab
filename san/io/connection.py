"""An initiator's TCP connection: parses incoming PDUs and batches outgoing ones into one write."""

import asyncio
import socket
import struct
from collections.abc import Callable
from typing import TYPE_CHECKING, cast

from protocol.iscsi.digests import Buffer
from protocol.iscsi.errors import IscsiError
from protocol.iscsi.parser import PduParser
from protocol.iscsi.pdus import Pdu, frame
from san.events import ConnectionLost, ParseFailed, PduArrived

if TYPE_CHECKING:
    from san.io.target import Target

# Limit on buffered responses: four 1 MiB reads keep the link busy.
HIGH_WATER_BYTES = 4 << 20
FLUSH_THRESHOLD_BUFFERS = 16
HARD_CLOSE = struct.pack("ii", 1, 0)  # SO_LINGER with a zero timeout: close with a reset


class InitiatorConnection(asyncio.BufferedProtocol):
    """One initiator connection. Write data is received directly into its task's buffers."""

    def __init__(self, target: "Target", portal: str) -> None:
        self.target = target
        self.portal = portal
        self.number = target.next_connection_number()
        self.peer = ""
        self.transport: asyncio.Transport | None = None
        self.parser = PduParser(place=self._place)
        self.deferred_reads: list[Callable[[], None]] = []
        """Medium reads deferred until the send buffer has drained."""
        self.is_full = False
        self._closing = False
        self._pending: list[Buffer] = []

    # ---- asyncio callbacks

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)  # uvloop uses its own classes
        sock = self.transport.get_extra_info("socket")
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.transport.set_write_buffer_limits(HIGH_WATER_BYTES)
        peer = self.transport.get_extra_info("peername")
        self.peer = peer[0] if peer else ""
        self.target.on_opened(self)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self.parser.get_buffer()

    def buffer_updated(self, count: int) -> None:
        parser, target, number = self.parser, self.target, self.number
        parser.filled(count)
        try:
            while not self._closing and (pdu := parser.next_pdu()) is not None:
                target.handle(PduArrived(number, pdu))
                if len(self._pending) >= FLUSH_THRESHOLD_BUFFERS:
                    self.flush()  # let the initiator process these in the meantime
        except IscsiError as error:
            target.handle(ParseFailed(number, error))
        self.flush()

    def eof_received(self) -> bool:
        return False

    def connection_lost(self, error: Exception | None) -> None:
        self._closing = True
        self._pending.clear()
        self.target.handle(ConnectionLost(self.number))
        self.target.on_closed(self)
        self.resume_writing()

    def pause_writing(self) -> None:
        """Apply backpressure: stop reading until the initiator drains its responses."""
        self.is_full = True
        if self.transport is not None and not self._closing:
            self.transport.pause_reading()

    def resume_writing(self) -> None:
        self.is_full = False
        if self.transport is not None and not self._closing:
            self.transport.resume_reading()
        while self.deferred_reads and not self.is_full:
            self.deferred_reads.pop(0)()

    # ---- called by the target

    def send(self, pdu: Pdu) -> None:
        parser = self.parser
        self._pending += frame(pdu, parser.header_digest, parser.data_digest)

    def begin(self, header_digest: bool, data_digest: bool, receive_bytes_max: int) -> None:
        """Apply the negotiated digests in both directions, and the receive segment limit."""
        self.parser.header_digest, self.parser.data_digest = header_digest, data_digest
        self.parser.data_bytes_max = receive_bytes_max

    def flush(self) -> None:
        """Send all pending PDUs in one vectored write, without copying their data."""
        pending = self._pending
        if pending and self.transport is not None and not self.transport.is_closing():
            self._pending = []
            self.transport.writelines(pending)

    def close(self) -> None:
        """Close the connection after sending all pending data."""
        self.flush()
        self._closing = True
        if self.transport is not None:
            self.transport.close()

    def abort(self) -> None:
        """Close the connection immediately with a TCP reset."""
        self._closing = True
        if self.transport is not None:
            sock = self.transport.get_extra_info("socket")
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, HARD_CLOSE)
            self.transport.abort()

    def _place(self, header: Buffer, length: int) -> memoryview | None:
        return self.target.core.place(self.number, header, length)
