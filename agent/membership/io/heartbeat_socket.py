"""UDP heartbeat sockets, one per network.

Validation echoes use the same sockets, so they test the path that heartbeats take.
"""

import asyncio
import contextlib
import itertools
import socket
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import IO

from protocol.codec import decode, encode
from protocol.errors import ProtocolError, Refused
from protocol.io import clock as machine_clock
from protocol.messages import Echo, EchoAnswer, Heartbeat, HeartbeatAnswer, HeartbeatMessage
from protocol.names import NetworkName

HeartbeatCallback = Callable[[NetworkName, HeartbeatMessage], None]

_EXPEDITED = 0xB8
"""DSCP EF as a TOS byte. Prioritises heartbeats over migration traffic where networks honour it."""


_LOG_BUFFER_BYTES = 1 << 16
"""The heartbeat log is buffered heavily, so that writing it does not distort the timings."""


class _HeartbeatProtocol(asyncio.DatagramProtocol):
    def __init__(
        self,
        network: NetworkName,
        on_heartbeat: HeartbeatCallback,
        on_echo: Callable[[int], None],
        log: IO[str] | None,
    ) -> None:
        self._network = network
        self._on_heartbeat = on_heartbeat
        self._on_echo = on_echo
        self._log = log
        self._transport: asyncio.DatagramTransport | None = None

    def connection_made(self, transport: asyncio.DatagramTransport) -> None:  # type: ignore[override]
        self._transport = transport

    def datagram_received(self, data: bytes, addr: tuple[str | object, int]) -> None:
        try:
            message = decode(data)
        except ProtocolError:
            return  # treat a malformed datagram as lost
        if self._log is not None and isinstance(message, Heartbeat):
            now_s = machine_clock.boottime()
            self._log.write(f"{now_s:.6f} {self._network} {message.sender}\n")
        if isinstance(message, Heartbeat | HeartbeatAnswer):
            self._on_heartbeat(self._network, message)
        elif isinstance(message, Echo) and self._transport is not None:
            self._transport.sendto(encode(EchoAnswer(message.number)), addr)
        elif isinstance(message, EchoAnswer):
            self._on_echo(message.number)

    def error_received(self, _exc: Exception) -> None:
        """Ignore ICMP errors. An unreachable peer is detected by missed heartbeats."""


class HeartbeatSockets:
    """Sends and receives heartbeats. All networks use the port that was bound first.

    With `log`, each received heartbeat is logged as a line with time, network and sender.
    """

    def __init__(self, on_heartbeat: HeartbeatCallback, log: Path | None = None) -> None:
        self._on_heartbeat = on_heartbeat
        self._log = None if log is None else log.open("a", _LOG_BUFFER_BYTES)
        self._transports: dict[NetworkName, asyncio.DatagramTransport] = {}
        self._echoes: dict[int, asyncio.Future[None]] = {}
        self._numbers = itertools.count(1)
        self.port = 0

    async def listen(self, addresses: Mapping[NetworkName, str], port: int) -> None:
        loop = asyncio.get_running_loop()
        self.port = port
        for network, address in addresses.items():
            sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            sock.setblocking(False)
            sock.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, _EXPEDITED)
            try:
                sock.bind((address, self.port))
            except OSError as error:
                sock.close()
                raise Refused(
                    f"cannot listen for heartbeats on {address} UDP port {self.port}: "
                    f"{error.strerror}; free the port or choose another --heartbeat-port"
                ) from error
            self.port = sock.getsockname()[1]
            self._transports[network], _ = await loop.create_datagram_endpoint(
                lambda network=network: _HeartbeatProtocol(  # type: ignore[misc]
                    network, self._on_heartbeat, self._on_echo, self._log
                ),
                sock=sock,
            )

    def send(
        self, network: NetworkName, address: str, port: int, message: Heartbeat | HeartbeatAnswer
    ) -> None:
        """Send one datagram, best effort."""
        transport = self._transports.get(network)
        if transport is None or transport.is_closing():
            return
        # The peer supplied this address. If it is invalid, only that peer is affected.
        with contextlib.suppress(OSError, ValueError, OverflowError):
            transport.sendto(encode(message), (address, port))

    async def echo(
        self, network: NetworkName, address: str, port: int, timeout_s: float
    ) -> float | None:
        """Return the round-trip time of a datagram in seconds, or None on timeout or error."""
        transport = self._transports.get(network)
        if transport is None or transport.is_closing():
            return None
        number, answer = next(self._numbers), asyncio.get_running_loop().create_future()
        self._echoes[number] = answer
        start_s = time.perf_counter()  # the loop's clock has only 1 ms resolution
        try:
            transport.sendto(encode(Echo(number)), (address, port))
            async with asyncio.timeout(timeout_s):
                await answer
            return time.perf_counter() - start_s
        except (TimeoutError, OSError, ValueError, OverflowError):
            return None
        finally:
            del self._echoes[number]

    def _on_echo(self, number: int) -> None:
        answer = self._echoes.get(number)
        if answer is not None and not answer.done():
            answer.set_result(None)

    def close(self) -> None:
        for transport in self._transports.values():
            transport.close()
        if self._log is not None:
            self._log.close()
            self._log = None
