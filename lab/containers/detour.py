"""Sends some of a container's packets through the lab's `link_relay`, which delays them.

As in the switch of the netns fabric, the kernel diverts them to a veth pair, where a packet socket
receives them. The container lends that socket to the relay, which sends each packet on when it is
due. An inbound one then enters the `inbound_device`. An outbound one returns to its interface, with
a mark that keeps it from being diverted again.
"""

import itertools
import json
import select
import socket
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from lab.common.errors import LabError
from lab.containers.inbound_device import intercept, stop_intercepting
from lab.net.netns import nftables, redirect
from lab.net.relay.faults import Fault, NetworkPath, dump
from lab.net.relay.io.frames import AT_RELAY, ETH_P_ALL, MTU, TO_RELAY, open_packet_socket
from protocol.io.os_errors import in_words
from protocol.io.unix_path import short_path

RELAYED_MARK = 2
CONNECT_TIMEOUT_S = 60.0
"""The relay loads its code only when it is first needed, perhaps while the whole lab starts."""

RETRY_INTERVAL_S = 0.1


@dataclass(frozen=True, slots=True, kw_only=True)
class Route:
    """The packets between two addresses on an interface, and the path that they are on."""

    source: str
    destination: str
    interface_index: int
    is_inbound: bool
    device: str
    """Where the relay sends them."""

    path: NetworkPath


class Detour:
    """Create it while the process has NET_RAW. The methods need only NET_ADMIN, and block."""

    def __init__(self, relay: Path) -> None:
        self._relay = relay
        self._connection: socket.socket | None = None
        self._routes: Sequence[Route] = ()
        self._outbound: Sequence[Route] = ()
        self._priorities: dict[Route, int] = {}
        """The filter of each inbound route."""

        self._packets: socket.socket | OSError
        try:
            self._packets = open_packet_socket()  # it receives nothing until it is bound
        except OSError as error:
            self._packets = error  # only a lab with a delay is refused

    @property
    def is_used(self) -> bool:
        return bool(self._routes)

    @property
    def has_lost_relay(self) -> bool:
        """Whether the relay has ended. It sends nothing unasked."""
        if not self._routes:
            return False
        return self._connection is None or bool(select.select([self._connection], [], [], 0)[0])

    def configure(self, links: str, routes: Sequence[Route], faults: Sequence[Fault]) -> None:
        """Divert exactly these routes. `links` is the result of `dump_links`.

        Raises LabError without the relay, and NetlinkError if the kernel cannot divert packets.
        """
        if not routes and not self._routes:
            return
        if isinstance(self._packets, OSError):
            raise LabError(
                f"a delay needs a packet socket, which this container cannot open "
                f"({self._packets.strerror}): generate the Compose file again, which adds NET_RAW"
            )
        if not self._packets.getsockname()[0]:
            redirect.create_veth_pair(TO_RELAY, AT_RELAY, MTU)
            self._packets.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, RELAYED_MARK)
            self._packets.bind((AT_RELAY, ETH_P_ALL))
        # The relay must know a route before its first packet arrives, and until its last one has.
        self._routes = list(dict.fromkeys((*self._routes, *routes)))
        request = {
            "links": links,
            "routes": list(map(asdict, self._routes)),
            "faults": dump(faults),
        }
        self._send(json.dumps(request).encode(), self._packets)
        towards = socket.if_nametoindex(TO_RELAY)
        self._divert_outbound([route for route in routes if not route.is_inbound], towards)
        self._divert_inbound([route for route in routes if route.is_inbound], towards)
        self._routes = routes

    def _divert_outbound(self, routes: Sequence[Route], towards: int) -> None:
        if list(routes) != list(self._outbound):
            devices = [route.device for route in routes]
            addresses = [(route.source, route.destination) for route in routes]
            nftables.divert_by_address(devices, addresses, towards, RELAYED_MARK)
            self._outbound = routes

    def _divert_inbound(self, routes: Sequence[Route], towards: int) -> None:
        """These never meet nftables' rules for devices, since tc has redirected them before."""
        for route in self._priorities.keys() - routes:
            stop_intercepting(route.interface_index, self._priorities.pop(route))
        free = (number for number in itertools.count(1) if number not in self._priorities.values())
        for route in routes:
            if route not in self._priorities:
                priority = next(free)
                intercept(route.interface_index, priority, route.source, route.destination, towards)
                self._priorities[route] = priority

    def close(self) -> None:
        self._disconnect()
        if isinstance(self._packets, socket.socket):
            self._packets.close()

    def _send(self, request: bytes, packets: socket.socket) -> None:
        deadline_s = time.monotonic() + CONNECT_TIMEOUT_S
        while True:
            try:
                return self._exchange(request, packets)
            except OSError as error:
                self._disconnect()
                if time.monotonic() >= deadline_s:
                    raise LabError(
                        "the lab's relay, which applies delays, does not reply "
                        f"({in_words(error)}): see docker compose logs"
                    ) from error
            time.sleep(RETRY_INTERVAL_S)

    def _exchange(self, request: bytes, packets: socket.socket) -> None:
        if self._connection is None:
            self._connection = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            self._connection.settimeout(CONNECT_TIMEOUT_S)
            with short_path(self._relay) as path:
                self._connection.connect(path)
        socket.send_fds(self._connection, [request], [packets.fileno()])
        if not self._connection.recv(1):
            raise ConnectionResetError("it closed the connection")

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None
