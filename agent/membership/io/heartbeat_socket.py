"""UDP heartbeat sockets, one per network.

Validation echoes use the same sockets, so they test the path that heartbeats take.
"""

import asyncio
import functools
import ipaddress
import itertools
import os
import socket
import time
from collections.abc import Callable, Mapping
from pathlib import Path

from agent.events import HeartbeatReceived
from agent.membership.heartbeat_codec import DatagramEncoder, decode_datagram
from protocol.auth.datagrams import Address, DatagramGuard, is_sealed
from protocol.auth.failures import Problem
from protocol.auth.handshake import Rejected
from protocol.auth.io.authenticator import NO_SECRET, Authenticator
from protocol.errors import ProtocolError, Refused
from protocol.io import clock as machine_clock
from protocol.io import timeouts
from protocol.io.local_addresses import (
    bind_even_if_absent,
)
from protocol.messages import Echo, EchoAnswer, Heartbeat, HeartbeatAnswer, Message
from protocol.names import NetworkName

_EXPEDITED = 0xB8
"""DSCP EF as a TOS byte. Prioritises heartbeats over migration traffic where networks honour it."""

_LOG_BUFFER_BYTES = 1 << 16
"""The heartbeat log is buffered heavily, so that writing it does not distort the timings."""

DATAGRAM_BYTES_MAX = 2048
BATCH_MAX = 256
"""Datagrams read from one socket in one turn of the event loop, so that a flood cannot stall it."""

ECHO_HOLD_S = 2.0
"""After an echo, reads are not delayed for this long, because echoes measure latency."""


class HeartbeatSockets:
    """Sends and receives heartbeats. All networks use the port that was bound first.

    With `log`, each received heartbeat is logged as a line with time, network and sender. With a
    secret in `auth`, only authentic datagrams are decoded, each at most once.
    """

    def __init__(
        self,
        on_heartbeats: Callable[[list[HeartbeatReceived]], None],
        log: Path | None = None,
        auth: Authenticator = NO_SECRET,
    ) -> None:
        self.port = 0
        self.read_delay_s = 0.0
        """If positive, busy sockets are polled at this interval instead of being watched."""

        self._on_heartbeats = on_heartbeats
        self._log = None if log is None else log.open("a", _LOG_BUFFER_BYTES)
        self._sockets: dict[NetworkName, socket.socket] = {}
        self._encode = DatagramEncoder().encode
        self._auth = auth
        self._guards: dict[NetworkName, DatagramGuard] = {}
        self._poll: asyncio.TimerHandle | None = None
        self._is_watching = False
        self._undelayed_until_s = 0.0
        self._echoes: dict[int, asyncio.Future[None]] = {}
        self._numbers = itertools.count(1)

    @property
    def is_authenticated(self) -> bool:
        return self._auth.secret is not None

    async def listen(
        self,
        addresses: Mapping[NetworkName, str],
        port: int,
        advertised: Mapping[NetworkName, str] | None = None,
    ) -> None:
        """Bind `addresses`. `advertised` has those that peers use, if a relay is in between."""
        self._loop = asyncio.get_running_loop()
        self.port = port
        for network, address in addresses.items():
            sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            sock.setblocking(False)
            sock.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, _EXPEDITED)
            try:
                bind_even_if_absent(sock, (address, self.port))
            except OSError as error:
                sock.close()
                raise Refused(
                    f"cannot listen for heartbeats on {address} UDP port {self.port}: "
                    f"{error.strerror}; free the port or choose another --heartbeat-port"
                ) from error
            self.port = sock.getsockname()[1]
            self._sockets[network] = sock
            if self._auth.secret is not None:
                hosts = (address, (advertised or addresses)[network])
                self._guards[network] = DatagramGuard(
                    self._auth.secret,
                    [(host, self.port) for host in hosts if _is_ipv4(host)],
                    os.urandom,
                    sock.sendto,
                )
        self._watch(True)

    def send(self, network: NetworkName, address: str, port: int, message: Message) -> None:
        """Send one datagram, best effort."""
        sock, guard, to = self._sockets.get(network), self._guards.get(network), (address, port)
        if sock is None:
            return
        try:
            if guard is not None:
                sock.sendto(guard.seal(self._encode(message), to), to)
            elif _is_ipv4(address):
                sock.sendto(self._encode(message), to)
        except (OSError, OverflowError, ValueError):
            pass  # the peer supplied the address; if it is invalid, only that peer is affected

    async def echo(
        self, network: NetworkName, address: str, port: int, timeout_s: float
    ) -> float | None:
        """Return the round-trip time of a datagram in seconds, or None on timeout or error."""
        if network not in self._sockets or not _is_ipv4(address):
            return None
        number, answer = next(self._numbers), self._loop.create_future()
        self._echoes[number] = answer
        self._undelayed_until_s = self._loop.time() + timeout_s + ECHO_HOLD_S
        self._watch(True)
        start_s = time.perf_counter()  # the loop's clock has only 1 ms resolution
        try:
            self.send(network, address, port, Echo(number))
            async with timeouts.timeout(timeout_s):
                await answer
            return time.perf_counter() - start_s
        except TimeoutError:
            return None
        finally:
            del self._echoes[number]

    def close(self) -> None:
        self._watch(False)
        self._cancel_poll()
        for sock in self._sockets.values():
            sock.close()
        self._sockets.clear()
        if self._log is not None:
            self._log.close()
            self._log = None

    def _watch(self, is_on: bool) -> None:
        if is_on == self._is_watching:
            return
        self._is_watching = is_on
        for network, sock in self._sockets.items():
            if is_on:
                self._loop.add_reader(sock.fileno(), self._read, (network,), 0.0)
            else:
                self._loop.remove_reader(sock.fileno())

    def _cancel_poll(self) -> None:
        if self._poll is not None:
            self._poll.cancel()
            self._poll = None

    def _read(self, networks: tuple[NetworkName, ...], waited_s: float) -> None:
        """Pass on what has arrived, and decide whether to watch or to poll for more."""
        batch: list[HeartbeatReceived] = []
        is_drained = all([self._read_socket(name, waited_s, batch) for name in networks])
        if batch:
            self._on_heartbeats(batch)
        self._cancel_poll()
        delay_s = self.read_delay_s
        is_delayed = (
            delay_s > 0.0
            and is_drained
            and self._log is None
            and self._loop.time() >= self._undelayed_until_s
        )
        self._watch(not is_delayed)
        if is_delayed:
            self._poll = self._loop.call_later(delay_s, self._read, (*self._sockets,), delay_s)

    def _read_socket(
        self, network: NetworkName, waited_s: float, batch: list[HeartbeatReceived]
    ) -> bool:
        """Add the socket's heartbeats to `batch`. Return False if more may be waiting."""
        receive = self._sockets[network].recvfrom
        guard = self._guards.get(network)
        unseal = _pass_unsealed if guard is None else guard.open
        for _ in range(BATCH_MAX):
            try:
                data, sender = receive(DATAGRAM_BYTES_MAX)
                if (body := unseal(data, sender)) is None:
                    continue
                message = decode_datagram(body)
            except BlockingIOError:
                return True
            except Rejected as rejected:
                self._auth.reject(rejected.problem, "", sender[0])
                continue
            except (OSError, ProtocolError):
                continue  # count it as lost: missed heartbeats reveal an unreachable peer
            if type(message) is Heartbeat or type(message) is HeartbeatAnswer:
                if self._log is not None and type(message) is Heartbeat:
                    now_s = machine_clock.boottime()
                    self._log.write(f"{now_s:.6f} {network} {message.sender}\n")
                batch.append(HeartbeatReceived(network, message, waited_s))
            elif type(message) is Echo:
                hold_until_s = self._loop.time() + ECHO_HOLD_S
                self._undelayed_until_s = max(self._undelayed_until_s, hold_until_s)
                self.send(network, sender[0], sender[1], EchoAnswer(message.number))
            elif type(message) is EchoAnswer:
                answer = self._echoes.get(message.number)
                if answer is not None and not answer.done():
                    answer.set_result(None)
        return False


def _pass_unsealed(datagram: bytes, _: Address) -> bytes:
    """What a node without a secret does instead of `DatagramGuard.open`."""
    if is_sealed(datagram):
        raise Rejected(Problem.OWN_SECRET_MISSING)
    return datagram


@functools.lru_cache(maxsize=4096)
def _is_ipv4(address: str) -> bool:
    """`sendto` would block to resolve anything else as a host name."""
    try:
        ipaddress.IPv4Address(address)
    except ValueError:
        return False
    return True
