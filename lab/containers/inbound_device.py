"""A device that all IP packets for an interface pass, so that its queue can shape them.

The usual tool for that is IFB, which the kernel of Docker on a Mac may lack. Docker itself needs
veth. So the packets are redirected into a veth pair, whose other end receives them in the
interface's place.
"""

import errno
import socket
import struct
from typing import Any

from pyroute2 import IPRoute
from pyroute2.netlink import NLM_F_ACK, NLM_F_REQUEST
from pyroute2.netlink.exceptions import NetlinkError
from pyroute2.netlink.rtnl import RTM_SETLINK

from lab.net.fabric.shaping import ETHERTYPE_IP
from lab.net.netns.nftables import DESTINATION_OFFSET, SOURCE_OFFSET

INGRESS_HANDLE = 0xFFFF0000
LAST_PRIORITY = 0xFFFF
NETLINK_HEADER = struct.Struct("IHH8x")
LINK_HEADER = struct.Struct("4xi8x")
IFLA_AF_SPEC = 26
IFLA_INET_CONF = 1
IPV4_DEVCONF_RP_FILTER = 8
LOOSE = 2
RECEIVER_ADDRESS = "169.254.0.1"
HOST_SCOPE = 254


def inbound_name(index: int) -> str:
    return f"in{index}"


def inbound_device(index: int) -> str:
    """Return the device for the interface with this index, and create it if needed."""
    name = inbound_name(index)
    with IPRoute() as kernel:
        if kernel.link_lookup(ifname=name):
            return name
        (interface,) = kernel.get_links(index)
        mtu = interface.get("mtu")
        kernel.link("add", ifname=name, kind="veth", peer=f"{name}rx", txqlen=1000)
        (device,) = kernel.link_lookup(ifname=name)
        (receiver,) = kernel.link_lookup(ifname=f"{name}rx")
        try:
            kernel.link("set", index=receiver, address=interface.get("address"))
            for end in (device, receiver):
                kernel.link("set", index=end, mtu=mtu, state="up")
            _accept_other_routes(kernel, receiver)
            _redirect(kernel, index, device)
        except NetlinkError:
            kernel.link("del", index=device)
            raise
    return name


def _accept_other_routes(kernel: Any, receiver: int) -> None:
    """Replies leave by the real interface, so strict reverse path filtering would drop everything.

    A container inherits that setting from its host, and cannot write to /proc/sys. The loose mode
    of one device overrides it, if the device has an address.
    """
    kernel.addr("add", index=receiver, address=RECEIVER_ADDRESS, prefixlen=32, scope=HOST_SCOPE)
    _set_ipv4_option(receiver, IPV4_DEVCONF_RP_FILTER, LOOSE)


def _set_ipv4_option(index: int, option: int, value: int) -> None:
    """pyroute2 has only the format in which the kernel reports these options. See rtnetlink(7)."""
    nested = struct.pack("I", value)
    for kind in (option, IFLA_INET_CONF, socket.AF_INET, IFLA_AF_SPEC):
        nested = struct.pack("HH", 4 + len(nested), kind) + nested
    body = LINK_HEADER.pack(index) + nested
    header = NETLINK_HEADER.pack(
        NETLINK_HEADER.size + len(body), RTM_SETLINK, NLM_F_REQUEST | NLM_F_ACK
    )
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.send(header + body)
        (result,) = struct.unpack_from("i", kernel.recv(4096), NETLINK_HEADER.size)
    if result:
        raise NetlinkError(-result)


def _redirect(kernel: Any, index: int, device: int) -> None:
    kernel.tc("replace", "ingress", index, INGRESS_HANDLE)
    _add_filter(kernel, index, LAST_PRIORITY, ["0x0/0x0+0"], device)


def intercept(index: int, priority: int, source: str, destination: str, device: int) -> None:
    """Redirect an interface's packets between two addresses to `device` instead.

    `priority` identifies the filter, and starts at 1.
    """
    keys = [
        f"0x{socket.inet_aton(address).hex()}/0xffffffff+{offset}"
        for address, offset in ((source, SOURCE_OFFSET), (destination, DESTINATION_OFFSET))
    ]
    with IPRoute() as kernel:
        _add_filter(kernel, index, priority, keys, device)


def stop_intercepting(index: int, priority: int) -> None:
    with IPRoute() as kernel:
        try:
            kernel.tc("del-filter", index=index, parent=INGRESS_HANDLE, info=priority << 16)
        except NetlinkError as error:
            if error.code != errno.ENODEV:  # Docker has disconnected the network
                raise


def _add_filter(kernel: Any, index: int, priority: int, keys: list[str], device: int) -> None:
    kernel.tc(
        "add-filter",
        "u32",
        index,
        parent=INGRESS_HANDLE,
        prio=priority,
        protocol=ETHERTYPE_IP,  # ARP must reach the interface that has asked
        target=1,
        keys=keys,
        action={"kind": "mirred", "direction": "egress", "action": "redirect", "ifindex": device},
    )
