"""A client's network interface, with its routes. It has no route to anywhere outside the lab.

The interface is one end of a veth pair, and a packet socket has the other. Unlike a tap device,
that needs no access to /dev/net/tun.
"""

import contextlib
import os
import socket
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import IPv4Network
from pathlib import Path

from pyroute2 import IPRoute
from pyroute2.netlink import NLM_F_ACK, NLM_F_REQUEST
from pyroute2.netlink.exceptions import NetlinkError
from pyroute2.netlink.rtnl import RTM_SETNEIGHTBL
from pyroute2.netlink.rtnl.ndtmsg import ndtmsg

from lab.net.vmswitch.io.bridge import disable_offloads, open_packet_socket
from protocol.vm_switch import CLIENT_NAME_SERVER, GUEST_SUBNET, mac_address

INTERFACE = "lab0"

_UP_WITHOUT_ARP = 0x81
_LINK_SCOPE = 253
_PERMANENT = 0x80
_LOCAL_TABLE = 255
_GUESTS_TABLE = 100
_FORWARDED_PORTS_PRIORITY, _GUESTS_PRIORITY, _LOCAL_PRIORITY = 10, 20, 30
_ARP_REQUESTS_MAX = 10**6
_ARP_INTERVAL_MS = 250
_GROUP_DESTINATIONS = ("224.0.0.0/4", "255.255.255.255/32")


class Adapter:
    """Raises OSError. `frames` carries the interface's Ethernet frames, and does not block.

    `wire_name` is that of the pair's other end.

    On the loopback fabric, the guests' `subnet` is in 127/8. If the lab runs in the same namespace,
    its relay and gateways listen there too. Then `route_to_guests` must say which addresses and
    ports leave through the interface.
    """

    def __init__(
        self, address: str, subnet: IPv4Network, wire_name: str, *, is_beside_lab: bool
    ) -> None:
        self._address = address
        self._guests: set[str] = set()
        self._forwarded: set[tuple[str, int]] = set()
        with _netlink() as kernel:
            for index in kernel.link_lookup(ifname=INTERFACE):  # that of a holder which was killed
                kernel.link("del", index=index)
            kernel.link("add", ifname=INTERFACE, kind="veth", peer={"ifname": wire_name})
            disable_offloads(INTERFACE)
            self._index = index = socket.if_nametoindex(INTERFACE)
            wire = socket.if_nametoindex(wire_name)
            kernel.link("set", index=wire, flags=_UP_WITHOUT_ARP, change=_UP_WITHOUT_ARP)
            kernel.link("set", index=index, address=mac_address(address).hex(":"), state="up")
            on_link = GUEST_SUBNET if subnet.is_loopback else subnet
            kernel.addr(
                "add",
                index=index,
                address=address,
                prefixlen=on_link.prefixlen,
                broadcast=str(on_link.broadcast_address),
            )
            for destination in (*_GROUP_DESTINATIONS, f"{CLIENT_NAME_SERVER}/32"):
                kernel.route("add", dst=destination, oif=index, scope=_LINK_SCOPE)
            # The switch answers lookups, but not ARP.
            server_mac = mac_address(CLIENT_NAME_SERVER).hex(":")
            kernel.neigh(
                "add", ifindex=index, dst=CLIENT_NAME_SERVER, lladdr=server_mac, state=_PERMANENT
            )
            _keep_asking_for_neighbours(kernel, index)
            if subnet.is_loopback:
                _allow_loopback_addresses()
            if subnet.is_loopback and not is_beside_lab:
                self._route(kernel, "add", str(subnet), _LOCAL_TABLE)
            if is_beside_lab:
                _look_up_guests_first(kernel)
        self.frames = open_packet_socket(wire_name)
        self.frames.setblocking(False)

    def route_to_guests(self, forwarded_ports: Mapping[str, Sequence[int]]) -> None:
        """Send what is for these addresses to the guests, apart from their gateways' ports."""
        guests = set(forwarded_ports)
        forwarded = {(at, port) for at, ports in forwarded_ports.items() for port in ports}
        with _netlink() as kernel:
            for command, ports in (
                ("add", forwarded - self._forwarded),
                ("del", self._forwarded - forwarded),
            ):
                for address, port in ports:
                    kernel.rule(
                        command,
                        priority=_FORWARDED_PORTS_PRIORITY,
                        table=_LOCAL_TABLE,
                        dst=address,
                        dst_len=32,
                        dport_range=f"{port}:{port}",
                    )
            for address in guests - self._guests:
                self._route(kernel, "add", f"{address}/32", _GUESTS_TABLE)
            for address in self._guests - guests:
                self._route(kernel, "del", f"{address}/32", _GUESTS_TABLE)
        self._guests = guests
        self._forwarded = forwarded

    def _route(self, kernel: IPRoute, command: str, destination: str, table: int) -> None:
        kernel.route(
            command,
            dst=destination,
            oif=self._index,
            prefsrc=self._address,
            table=table,
            scope=_LINK_SCOPE,
        )

    def close(self) -> None:
        """Remove the interface, which matters if its namespace lasts longer than the client."""
        self.frames.close()
        self.route_to_guests({})
        with _netlink() as kernel:
            kernel.link("del", index=self._index)


def _look_up_guests_first(kernel: IPRoute) -> None:
    """Put the guests' table before that of local addresses, where the kernel has all of 127/8."""
    if not list(kernel.get_rules(priority=_LOCAL_PRIORITY)):
        kernel.rule("add", priority=_GUESTS_PRIORITY, table=_GUESTS_TABLE)
        kernel.rule("add", priority=_LOCAL_PRIORITY, table=_LOCAL_TABLE)
        kernel.rule("del", priority=0, table=_LOCAL_TABLE)


def _keep_asking_for_neighbours(kernel: IPRoute, index: int) -> None:
    """Never give up on ARP, so that a connect across a cut always times out.

    Linux gives up after 3 s, and then also fails a connect that began just after the heal.
    """
    settings = [
        ("NDTPA_IFINDEX", index),
        ("NDTPA_MCAST_PROBES", _ARP_REQUESTS_MAX),
        ("NDTPA_RETRANS_TIME", _ARP_INTERVAL_MS),
    ]
    message = ndtmsg()
    message["family"] = socket.AF_INET
    message["attrs"] = [("NDTA_NAME", "arp_cache"), ("NDTA_PARMS", {"attrs": settings})]
    message["header"]["type"] = RTM_SETNEIGHTBL
    message["header"]["flags"] = NLM_F_REQUEST | NLM_F_ACK
    kernel.nlm_request_batch([message])


def _allow_loopback_addresses() -> None:
    """In a container, Docker has set it, and it is read-only."""
    setting = Path("/proc/sys/net/ipv4/conf/all/route_localnet")
    if setting.read_text(encoding="ascii").strip() != "1":
        setting.write_text("1", encoding="ascii")


@contextlib.contextmanager
def _netlink() -> Iterator[IPRoute]:
    try:
        with IPRoute() as kernel:
            yield kernel
    except NetlinkError as error:
        raise OSError(error.code, os.strerror(error.code)) from error
