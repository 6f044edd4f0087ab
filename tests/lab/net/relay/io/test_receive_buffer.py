import socket
from pathlib import Path

import pytest

from lab.net.relay.io.receive_buffer import set_receive_buffer


def test_buffer_can_exceed_the_limit_of_the_socket_option():
    size_bytes = 3 * int(Path("/proc/sys/net/core/rmem_max").read_text())
    tuned_bytes_max = int(Path("/proc/sys/net/ipv4/tcp_rmem").read_text().split()[2])
    if size_bytes > tuned_bytes_max // 2:
        pytest.skip("the option allows as much as the kernel's tuning")
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        socket.create_connection(listener.getsockname()) as sock,
    ):
        set_receive_buffer(sock, size_bytes)
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) >= size_bytes
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT) == 1
