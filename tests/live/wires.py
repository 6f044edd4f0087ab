"""Two nodes on one link in network namespaces, and traffic helpers for them."""

import contextlib
import secrets
import socket
import threading
import time
from collections.abc import Iterator

import pytest

from lab.net.fabric.layout import Layout
from lab.net.netns.fabric import NetnsFabric
from lab.process.home import Home
from lab.process.namespaces import missing_capabilities, run_in_namespace
from lab.topology.topology import Topology, parse_topology

needs_rights = pytest.mark.skipif(
    bool(missing_capabilities()),
    reason=f"network namespaces need {' and '.join(missing_capabilities())}",
)
WAIT_TIMEOUT_S = 5.0
WIRES = """
name: {name}
networks:
  wire: {{subnet: 10.0.1.0/24{words}}}
nodes: {{n1: , n2: }}
"""


def wires(words: str = "") -> Topology:
    """Return a topology of two nodes on one network, with a unique lab name."""
    return parse_topology(WIRES.format(name=f"wires-{secrets.token_hex(4)}", words=words))


@contextlib.contextmanager
def made(topology: Topology, home: Home) -> Iterator[Layout]:
    layout = NetnsFabric().allocate(topology, home)
    try:
        yield layout
    finally:
        NetnsFabric().release(home, topology.name)


def socket_in(layout: Layout, node: str, port: int, kind: socket.SocketKind) -> socket.socket:
    """A socket of that node's namespace, bound to its address; it works from any thread."""
    sock = run_in_namespace(layout.namespaces[node], lambda: socket.socket(socket.AF_INET, kind))
    sock.settimeout(WAIT_TIMEOUT_S)
    sock.bind((layout.nodes[node]["wire"], port))
    return sock


@contextlib.contextmanager
def connected(layout: Layout, port: int) -> Iterator[tuple[socket.socket, socket.socket]]:
    """A connection from n1 to that port of n2."""
    with (
        socket_in(layout, "n2", port, socket.SOCK_STREAM) as listener,
        socket_in(layout, "n1", 0, socket.SOCK_STREAM) as sender,
    ):
        listener.listen()
        sender.connect(listener.getsockname())
        receiver, _ = listener.accept()
        with receiver:
            yield sender, receiver


@contextlib.contextmanager
def filled(sender: socket.socket, receiver: socket.socket) -> Iterator[None]:
    """Saturate the link with data."""
    stop = threading.Event()

    def send() -> None:
        with contextlib.suppress(OSError):
            while not stop.is_set():
                sender.send(bytes(1 << 18))

    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        receiver.close()
        thread.join()


def received(receiver: socket.socket, seconds: float) -> float:
    """Return the receive rate in bytes per second."""
    buffer, count, begun = bytearray(1 << 20), 0, time.perf_counter()
    while (now := time.perf_counter()) < begun + seconds:
        count += receiver.recv_into(buffer)
    return count / (now - begun)
