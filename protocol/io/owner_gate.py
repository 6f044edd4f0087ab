"""Keeps the machine's other users out of a listener whose protocol has no authentication.

A connection is checked once, before anything is read from it. A proxy must check its own clients,
because the server behind it sees only the proxy.
"""

import asyncio
import logging
import os
from collections.abc import Callable, Sequence
from ipaddress import IPv4Network, ip_address
from typing import cast

from protocol.auth.failures import FailureTable
from protocol.io.clock import boottime
from protocol.io.peer_owner import Endpoint, local_peer_uid

ProtocolFactory = Callable[[], asyncio.BaseProtocol]

REFUSAL_TAG = "[connection-refused]"
"""Ends the line of each refusal. The pytest plugin finds those lines in the logs by it."""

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
        self._warn(
            f"refused a connection to {local[0]}:{local[1]} from {origin}{place}: "
            f"{remedy} {REFUSAL_TAG}"
        )

    def admits_transport(self, transport: asyncio.BaseTransport) -> bool:
        peer, local = transport.get_extra_info("peername"), transport.get_extra_info("sockname")
        return bool(peer and local) and self.admits(peer[:2], local[:2])

    def guard(self, factory: ProtocolFactory) -> ProtocolFactory:
        """Return a protocol factory that calls `factory` only for admitted connections."""
        return lambda: _Unchecked(self, factory)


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
