"""Keeps the machine's other users out of a listener whose protocol has no authentication.

A connection is checked once, before anything is read from it. A proxy must check its own clients,
because the server behind it sees only the proxy.
"""

import asyncio
import fcntl
import logging
import math
import os
import termios
from collections.abc import Callable, Sequence
from ipaddress import IPv4Network, ip_address
from typing import cast

from protocol.auth.failures import FailureTable
from protocol.io.clock import boottime
from protocol.io.peer_owner import Endpoint, closed_peer_uid, local_peer_uid

ProtocolFactory = Callable[[], asyncio.BaseProtocol]

REFUSAL_TAG = "[connection-refused]"
"""Ends the line of each refusal. The pytest plugin finds those lines in the logs by it."""

LOSS_TAG = "[request-dropped]"
"""Likewise, for data that a client has sent to a VM in vain. It fails the test."""

LOSS_INTERVAL_S = 0.05
"""Limits the lines of a flood. It is short, because each test needs a line of its own."""

log = logging.getLogger(__name__)


class OwnerGate:
    """Admits the connections of this process's user and of root, and none of unknown origin.

    `trusted` has the addresses of the lab's other network namespaces, whose sockets cannot be
    looked up from here. `warn` gets a rate-limited line for refusals, whose remedy ends with
    `other_remedy`.
    """

    def __init__(
        self,
        trusted: Sequence[IPv4Network] = (),
        warn: Callable[[str], object] = log.warning,
        other_remedy: str = "",
    ) -> None:
        self._trusted, self._warn = trusted, warn
        self._other_remedy = other_remedy
        self._refusals = FailureTable()

    def admits(self, peer: Endpoint, local: Endpoint) -> bool:
        """Return whether to serve the connection from `peer` to `local`."""
        if any(ip_address(peer[0]) in network for network in self._trusted):
            return True
        uid = local_peer_uid(peer, local)
        if uid in (0, os.geteuid()):
            return True
        self.report(uid, peer[0], local)
        return False

    def report(self, uid: int | None, peer: str, local: Endpoint) -> None:
        """Log a refused connection. `uid` is None if its socket was not found."""
        origin = "a closed or remote socket" if uid is None else f"uid {uid}"
        if not self._refusals.record(origin, peer, f"{local}", boottime()):
            return
        remedy = (
            f"run the client on this machine as the lab's owner (uid {os.geteuid()}) or as root"
        )
        if uid is None:
            remedy = (
                "a client must stay connected until it has a reply, because the owner of a closed "
                f"socket cannot be checked. If it did, {remedy}"
            )
        place = f" at {peer}" if peer else ""
        remedy += self._other_remedy
        # The lab's own programs close connections unused, as when a node is killed.
        is_closed = uid is None and (not peer or ip_address(peer).is_loopback)
        tag = "" if is_closed else f" {REFUSAL_TAG}"
        self._warn(
            f"refused a connection to {local[0]}:{local[1]} from {origin}{place}: {remedy}{tag}"
        )

    def admits_transport(self, transport: asyncio.BaseTransport) -> bool:
        peer, local = transport.get_extra_info("peername"), transport.get_extra_info("sockname")
        return bool(peer and local) and self.admits(peer[:2], local[:2])

    def guard(self, factory: ProtocolFactory) -> ProtocolFactory:
        """Return a protocol factory that calls `factory` only for admitted connections."""
        return lambda: _Unchecked(self, factory)


class VmGate(OwnerGate):
    """Guards the ports of a VM, whose clients may send a request and close at once."""

    def __init__(self, warn: Callable[[str], object] = log.warning) -> None:
        super().__init__(warn=warn)
        self._loss_logged_s = -math.inf

    def admits_client(
        self, peer: Endpoint | None, local: Endpoint, has_data: Callable[[], bool]
    ) -> bool:
        """Like `admits`. `peer` is None if it has reset the connection."""
        known = peer or (local[0], 0)  # a VM's address in 127/8 has only local clients
        uid = local_peer_uid(known, local)
        if uid is None:
            uid = closed_peer_uid(known, local)
        if uid in (0, os.geteuid()):
            return True
        if uid is not None:
            self.report(uid, known[0], local)
        elif boottime() >= self._loss_logged_s + LOSS_INTERVAL_S and has_data():
            self._loss_logged_s = boottime()
            self._warn(
                f"dropped what a client had sent to {local[0]}:{local[1]}, because it closed its "
                "socket before the lab could check its owner: the client must stay connected "
                f"until it has a reply {LOSS_TAG}"
            )
        return False

    def admits_transport(self, transport: asyncio.BaseTransport) -> bool:
        sock = transport.get_extra_info("socket")
        peer = transport.get_extra_info("peername")
        return self.admits_client(peer, sock.getsockname(), lambda: has_unread_data(sock.fileno()))


def has_unread_data(fd: int) -> bool:
    return any(fcntl.ioctl(fd, termios.FIONREAD, bytes(4)))


class _Unchecked(asyncio.Protocol):
    """Aborts a new connection, or hands it to the real protocol and takes no further part."""

    def __init__(self, gate: OwnerGate, factory: ProtocolFactory) -> None:
        self._gate, self._factory = gate, factory

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        if self._gate.admits_transport(transport):
            protocol = self._factory()
            transport.set_protocol(protocol)
            protocol.connection_made(transport)
        else:
            cast(asyncio.Transport, transport).abort()
