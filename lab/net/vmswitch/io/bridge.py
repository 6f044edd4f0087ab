"""The uplink on the netns fabric: a port of the VM switch on a network's bridge."""

import ctypes
import errno
import fcntl
import os
import socket
import struct

from lab.process.namespaces import run_in_namespace

_ETH_P_ALL = 3
_SIOCETHTOOL, _SET_TX_CHECKSUM = 0x8946, 0x17
_SO_RCVBUFFORCE = 33
_BUFFER_BYTES = 8 << 20


def open_bridge_port(namespace: str, bridge: str) -> socket.socket:
    """Add a veth pair to the bridge and return a packet socket on its free end. Raises OSError."""
    from pyroute2 import IPRoute
    from pyroute2.netlink.exceptions import NetlinkError

    def create() -> socket.socket:
        with IPRoute() as kernel:
            indexes = kernel.link_lookup(ifname=bridge)
            if not indexes:
                raise OSError(errno.ENODEV, f"the lab has no bridge {bridge!r}")
            port, end = f"to.vms.{indexes[0]}", f"at.vms.{indexes[0]}"
            mtu = kernel.get_links(indexes[0])[0].get_attr("IFLA_MTU")
            if not kernel.link_lookup(ifname=port):  # an earlier switch may have left it
                kernel.link("add", ifname=port, kind="veth", peer={"ifname": end})
            disable_offloads(port)
            kernel.link("set", index=kernel.link_lookup(ifname=end)[0], mtu=mtu, state="up")
            index = kernel.link_lookup(ifname=port)[0]
            kernel.link("set", index=index, mtu=mtu, master=indexes[0], state="up")
        return open_packet_socket(end)

    try:
        return run_in_namespace(namespace, create)
    except NetlinkError as error:
        raise OSError(error.code, os.strerror(error.code), bridge) from error


def open_packet_socket(interface: str) -> socket.socket:
    """Return a socket that sends and receives all frames of `interface`."""
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    try:
        sock.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER_BYTES)
    except PermissionError:  # in a user namespace
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
    sock.bind((interface, _ETH_P_ALL))
    return sock


def disable_offloads(interface: str) -> None:
    """Make the kernel segment and checksum what leaves through `interface`, as guests expect."""
    setting = ctypes.create_string_buffer(struct.pack("II", _SET_TX_CHECKSUM, 0))
    request = struct.pack("16sP16x", interface.encode(), ctypes.addressof(setting))
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        fcntl.ioctl(sock, _SIOCETHTOOL, request)
