"""Reads the kernel's table of the IPv4 TCP sockets in this network namespace, of all users."""

import socket
import sys
from pathlib import Path

from protocol.io.peer_owner import TCP_LISTEN, Endpoint


def tcp_sockets() -> dict[int, tuple[Endpoint, Endpoint, bool]]:
    """Return the peer and local address of each TCP socket, and whether it listens, by inode."""
    return {
        int(row[9]): (_endpoint(row[2]), _endpoint(row[1]), int(row[3], 16) == TCP_LISTEN)
        for row in _rows()
        if row[9] != "0"
    }


def has_unread_data(inode: int) -> bool:
    """Return whether data waits in a socket whose peer has closed. Its FIN counts as a byte."""
    return any(int(row[4].partition(":")[2], 16) > 1 for row in _rows() if int(row[9]) == inode)


def _rows() -> list[list[str]]:
    lines = Path("/proc/net/tcp").read_text(encoding="ascii").splitlines()
    return [line.split() for line in lines[1:]]


def _endpoint(text: str) -> Endpoint:
    address, _, port = text.partition(":")
    return socket.inet_ntoa(int(address, 16).to_bytes(4, sys.byteorder)), int(port, 16)
