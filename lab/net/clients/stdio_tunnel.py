"""`python -m lab.net.clients.stdio_tunnel ADDRESS PORT` joins its input and output to a server.

It is started for each connection, so it imports nothing of hvlab. It exits with 1 on any failure.
"""

import contextlib
import os
import socket
import sys
import threading

CHUNK_BYTES = 64 * 1024


def _send_input(server: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := os.read(sys.stdin.fileno(), CHUNK_BYTES):
            server.sendall(data)
        server.shutdown(socket.SHUT_WR)


def main(address: str, port: str) -> int:
    try:
        with socket.create_connection((address, int(port))) as server:
            server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=_send_input, args=(server,), daemon=True).start()
            while data := server.recv(CHUNK_BYTES):
                sys.stdout.buffer.write(data)
                sys.stdout.buffer.flush()
    except OSError:
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
