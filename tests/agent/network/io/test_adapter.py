"""Moving a VM's network adapter between two hosts on a real network, with clients on a third."""

import contextlib
import os
import secrets
import signal
import socket
import struct
import subprocess
import sys
import time
import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from agent.guests.service import ConnectionPages, Service
from agent.memory.io.guest_memory import VmMemory
from agent.network.tcp_state import serialize_connections
from lab.net.fabric.layout import Layout
from lab.process.home import Home
from lab.process.namespaces import run_in_namespace
from lab.topology.topology import parse_topology
from protocol.io.packages import ROOT
from protocol.names import VmName, Workload
from tests.agent.network.io.service_host import MEMORY_BYTES
from tests.live.wires import made, needs_rights
from tests.support.polling import wait_for

pytestmark = needs_rights
ADDRESS, PORT = "10.0.1.254", 7
WAIT_TIMEOUT_S = 20.0
HOSTS = """
name: {name}
networks: {{wire: {{subnet: 10.0.1.0/24}}}}
nodes: {{n1: , n2: , clients: }}
"""


class Host:
    """A process that maps the VM's memory and has an initially disconnected adapter."""

    def __init__(self, namespace: str, memory: VmMemory) -> None:
        argv = [
            sys.executable,
            "-m",
            "tests.agent.network.io.service_host",
            str(memory.fd),
            ADDRESS,
        ]

        def start() -> "subprocess.Popen[str]":
            return subprocess.Popen(
                argv,
                cwd=ROOT,
                pass_fds=[memory.fd],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
            )

        self.process = run_in_namespace(namespace, start)
        self.receive("made")

    def order(self, word: str) -> None:
        """`in` runs the guest here; `out` pauses it and saves connections to its memory."""
        assert self.process.stdin is not None
        self.process.stdin.write(f"{word}\n")
        self.process.stdin.flush()
        self.receive(word)

    def receive(self, word: str) -> None:
        assert self.process.stdout is not None
        assert self.process.stdout.readline() == f"{word}\n"

    def end(self) -> None:
        self.process.kill()
        self.process.communicate()


@dataclass
class CheckedClient:
    """A client's connection, which checks every answer."""

    sock: socket.socket
    received: bytes = b""
    lines: int = 0

    def send(self, text: bytes) -> None:
        self.sock.sendall(text)
        self.received += text

    def check(self) -> None:
        self.lines += 1
        right = b"%d %d %08x\n" % (self.lines, len(self.received), zlib.crc32(self.received))
        reply = b""
        while not reply.endswith(b"\n"):
            got = self.sock.recv(4096)
            assert got, "the guest hung up"
            reply += got
        assert reply == right


@pytest.fixture
def wire(tmp_path: Path) -> Iterator[Layout]:
    topology = parse_topology(HOSTS.format(name=f"wires-{secrets.token_hex(4)}"))
    with made(topology, Home(tmp_path / "home")) as layout:
        yield layout


@pytest.fixture
def memory() -> Iterator[VmMemory]:
    memory = VmMemory.create(VmName("vm"), MEMORY_BYTES)
    os.set_inheritable(memory.fd, True)
    Service(Workload("service"), memory.array, None).boot(1)  # type: ignore[arg-type]
    yield memory
    memory.close()


@contextlib.contextmanager
def host(layout: Layout, node: str, memory: VmMemory) -> Iterator[Host]:
    new_host = Host(layout.namespaces[node], memory)
    try:
        yield new_host
    finally:
        new_host.end()


def client(layout: Layout) -> CheckedClient:
    """Connect a client, retrying because new links drop traffic at first."""
    until_s = time.monotonic() + WAIT_TIMEOUT_S
    while True:
        sock = run_in_namespace(layout.namespaces["clients"], socket.socket)
        sock.settimeout(WAIT_TIMEOUT_S)
        try:
            sock.connect((ADDRESS, PORT))
        except OSError:
            sock.close()
            if time.monotonic() > until_s:
                raise
        else:
            return CheckedClient(sock)


def test_tcp_connections_survive_host_change_without_loss_or_duplication(
    wire: Layout, memory: VmMemory
) -> None:
    with host(wire, "n1", memory) as first, host(wire, "n2", memory) as second:
        first.order("in")
        talks = [client(wire) for _ in range(20)]
        for connection in talks:
            connection.send(b"at the first host\n")
            connection.check()
            connection.send(b"half a li")
        first.order("out")
        for connection in talks[::2]:
            connection.send(
                b"ne, said to nobody\n"
            )  # the kernel keeps it, since it was told to hold back
        second.order("in")
        first.end()
        for connection in talks[1::2]:
            connection.send(b"ne, said to the second\n")
        for connection in talks:
            connection.check()
        newcomer = client(wire)
        newcomer.send(b"hello\n")
        newcomer.check()
        for connection in (*talks, newcomer):
            connection.sock.close()


def test_unread_tcp_data_moves_with_guest(wire: Layout, memory: VmMemory) -> None:
    with host(wire, "n1", memory) as first, host(wire, "n2", memory) as second:
        first.order("in")
        connection = client(wire)
        connection.send(b"first\n")
        connection.check()
        first.process.send_signal(signal.SIGSTOP)
        connection.send(bytes(100_000) + b"\n")  # more than its kernel takes of it
        assert first.process.stdin is not None
        first.process.stdin.write("out\n")
        first.process.stdin.flush()
        first.process.send_signal(signal.SIGCONT)
        first.receive("out")
        second.order("in")
        first.end()
        connection.check()
        connection.sock.close()


def test_connections_survive_pause_and_resume_on_same_host(wire: Layout, memory: VmMemory) -> None:
    with host(wire, "n1", memory) as first, host(wire, "n2", memory):
        first.order("in")
        connection = client(wire)
        for word in (b"before\n", b"after one\n", b"after another\n"):
            connection.send(word)
            connection.check()
            first.order("out")
            first.order("in")
        connection.sock.close()


def test_old_connection_fails_after_guest_restarts_on_other_host(
    wire: Layout, memory: VmMemory
) -> None:
    with host(wire, "n1", memory) as first, host(wire, "n2", memory) as second:
        first.order("in")
        connection = client(wire)
        first.end()
        Service(Workload("service"), memory.array, None).boot(2)  # type: ignore[arg-type]
        second.order("in")
        with pytest.raises((ConnectionError, AssertionError)):
            for _ in range(2):
                connection.send(b"are you there?\n")
                connection.check()
        connection.sock.close()
        newcomer = client(wire)
        newcomer.send(b"hello\n")
        newcomer.check()
        newcomer.sock.close()


def test_slot_of_connection_lost_in_migration_is_reset_for_next_client(
    wire: Layout, memory: VmMemory
) -> None:
    memory.array[1, :3] = 5
    ConnectionPages(memory.array).store(serialize_connections((), (0,), 1 << 16)[0])
    with host(wire, "n1", memory) as first:
        first.order("in")
        newcomer = client(wire)
        newcomer.send(b"hello\n")
        newcomer.check()
        newcomer.sock.close()


def test_frozen_host_stops_accepting_connections(wire: Layout, memory: VmMemory) -> None:
    with host(wire, "n1", memory) as first, host(wire, "n2", memory) as second:
        first.order("in")
        connection = client(wire)
        first.process.send_signal(signal.SIGSTOP)
        until_s = time.monotonic() + WAIT_TIMEOUT_S
        while answers(wire):
            assert time.monotonic() < until_s
        second.order("in")
        newcomer = client(wire)
        newcomer.send(b"hello\n")
        newcomer.check()
        for tcp in (connection, newcomer):
            tcp.sock.close()


def answers(layout: Layout) -> bool:
    """Return whether any host accepts a connection."""
    with run_in_namespace(layout.namespaces["clients"], socket.socket) as sock:
        sock.settimeout(0.5)
        try:
            sock.connect((ADDRESS, PORT))
        except OSError:
            return False
        return True


def test_connection_reset_just_before_the_pause_is_dropped_alone(wire, memory) -> None:
    with host(wire, "n1", memory) as first:
        first.order("in")
        leaves, stays = client(wire), client(wire)
        for connection in (leaves, stays):
            connection.send(b"hello\n")
            connection.check()
        first.order("idle")
        leaves.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        leaves.sock.close()

        with stays.sock, client(wire).sock:  # once this has connected, the reset has arrived
            first.order("out")
            first.order("in")

            stays.send(b"again\n")
            stays.check()


REQUESTS = 200
GET = b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"
LAST_GET = b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"


def slow_client(layout: Layout) -> socket.socket:
    """Connect to the HTTP port with a window that takes only a few replies."""
    client(layout).sock.close()
    sock = run_in_namespace(layout.namespaces["clients"], socket.socket)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
    sock.settimeout(WAIT_TIMEOUT_S)
    sock.connect((ADDRESS, 80))
    return sock


def wait_for_answers(memory: VmMemory, count: int) -> None:
    guest = Service(Workload("service"), memory.array, None)
    wait_for(lambda: guest.steps, lambda steps: steps >= count, WAIT_TIMEOUT_S)


def move(source: Host, target: Host) -> None:
    source.order("out")
    source.end()
    target.order("in")


def count_replies(sock: socket.socket) -> int:
    """Read to the end of the stream. A reset raises."""
    return b"".join(iter(lambda: sock.recv(1 << 16), b"")).count(b"HTTP/1.1 200")


@pytest.mark.parametrize("closer", ["guest", "client", "both", "guest, and the client goes on"])
def test_replies_before_a_close_survive_two_moves(wire, memory, closer) -> None:
    with host(wire, "n1", memory) as first, host(wire, "n2", memory) as second:
        first.order("in")
        with slow_client(wire) as sock:
            sock.sendall(GET * (REQUESTS - 1) + (GET if closer == "client" else LAST_GET))
            if closer in ("client", "both"):
                sock.shutdown(socket.SHUT_WR)
            wait_for_answers(memory, REQUESTS)

            move(first, second)
            if closer.endswith("goes on"):
                sock.sendall(GET)
            with host(wire, "n1", memory) as third:
                move(second, third)

                assert count_replies(sock) == REQUESTS


def test_requests_before_a_half_close_are_answered_after_two_moves(wire, memory) -> None:
    with host(wire, "n1", memory) as first, host(wire, "n2", memory) as second:
        first.order("in")
        with slow_client(wire) as sock:
            first.order("idle")
            sock.sendall(GET * REQUESTS)
            sock.shutdown(socket.SHUT_WR)
            client(wire).sock.close()  # once this has connected, the FIN has arrived

            first.order("out")
            first.end()
            second.order("connect")
            with host(wire, "n1", memory) as third:
                move(second, third)

                assert count_replies(sock) == REQUESTS


def test_replies_before_a_close_survive_a_pause(wire, memory) -> None:
    with host(wire, "n1", memory) as first:
        first.order("in")
        with slow_client(wire) as sock:
            sock.sendall(GET * (REQUESTS - 1) + LAST_GET)
            wait_for_answers(memory, REQUESTS)

            first.order("out")
            first.order("in")

            assert count_replies(sock) == REQUESTS


def test_closed_connections_free_their_sockets(wire, memory) -> None:
    with host(wire, "n1", memory) as first:
        first.order("in")
        descriptors = Path(f"/proc/{first.process.pid}/fd")
        before = len(list(descriptors.iterdir()))
        with slow_client(wire) as reads, slow_client(wire) as resets:
            for sock in (reads, resets):
                sock.sendall(GET * (REQUESTS - 1) + LAST_GET)
            wait_for_answers(memory, 2 * REQUESTS)

            assert count_replies(reads) == REQUESTS
            resets.close()

            wait_for(lambda: len(list(descriptors.iterdir())), lambda count: count == before)
