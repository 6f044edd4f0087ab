"""Asks the kernel who listens on a TCP port of a VM's address in 127/8."""

import errno
import socket

from protocol.guest_ports import Holder

_UNUSED_LOOPBACK_ADDRESS = "127.255.255.254"


def find_holder(address: str, port: int) -> Holder:
    if not _is_in_use(address, port):
        return Holder.NOBODY
    return Holder.HOST if is_held_by_host(port) else Holder.VM


def is_held_by_host(port: int) -> bool:
    """A server that listens on all addresses, such as the user's own database, has the VMs' too."""
    return _is_in_use(_UNUSED_LOOPBACK_ADDRESS, port)


def _is_in_use(address: str, port: int) -> bool:
    try:
        with socket.socket() as sock:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.bind((address, port))
    except OSError as error:
        return error.errno == errno.EADDRINUSE
    return False
