"""Sockets that belong to another user of this machine."""

import os
import socket
import subprocess
import sys

import pytest

from tests.support.unprivileged import NOBODY

WITHIN_S = 60.0
_SEND_SOCKET = """
import array, os, socket, sys
os.setuid(int(sys.argv[1]))
made = socket.socket()
socket.send_fds(socket.socket(fileno=0), [b"x"], [made.fileno()])
"""

needs_other_user = pytest.mark.skipif(os.geteuid() != 0, reason="acting as another user needs root")


def other_users_socket(uid: int = NOBODY) -> socket.socket:
    """Return a TCP socket that a child process has created as the user `uid`."""
    ours, theirs = socket.socketpair()
    with ours, theirs:
        subprocess.run(
            [sys.executable, "-IS", "-c", _SEND_SOCKET, str(uid)], stdin=theirs.fileno(), check=True
        )
        return socket.socket(fileno=socket.recv_fds(ours, 1, 1)[1][0])


def ask(
    sock: socket.socket, address: tuple[str, int], request: bytes, source: str | None = None
) -> bytes:
    """Send `request`, close `sock`, and return the start of the reply: empty if turned away."""
    with sock:
        sock.settimeout(WITHIN_S)
        if source is not None:
            sock.bind((source, 0))
        try:
            sock.connect(address)
            sock.sendall(request)
            return sock.recv(4096)
        except (ConnectionResetError, BrokenPipeError):
            return b""
