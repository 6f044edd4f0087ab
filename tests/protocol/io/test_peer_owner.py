"""The owner of a peer's socket, from both of the kernel's interfaces."""

import contextlib
import os
import socket

import pytest

from protocol.io import peer_owner
from protocol.io.peer_owner import PeerOwners, ProcTable
from tests.mutants import instead

HOST = "127.0.0.1"


@pytest.fixture(params=["default", "proc"])
def peers(request):
    is_default = request.param == "default"
    opened = PeerOwners.open(HOST) if is_default else PeerOwners([ProcTable(os.getpid())])
    with contextlib.closing(opened):
        yield opened


@contextlib.contextmanager
def connection():
    """Yield the client's socket, and the peer and local address as the server sees them."""
    with (
        socket.create_server((HOST, 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        accepted, peer = server.accept()
        with accepted:
            yield client, peer, accepted.getsockname()


def test_owner_is_known_also_after_a_half_close(peers):
    with connection() as (client, peer, local):
        assert peers.uid(peer, local) == os.geteuid()
        client.shutdown(socket.SHUT_WR)
        assert peers.uid(peer, local) == os.geteuid()


def test_closed_socket_has_no_owner(peers):
    with connection() as (client, peer, local):
        client.close()

        assert peers.uid(peer, local) is None


def test_mutant_that_trusts_closed_sockets_is_caught(peers):
    mutant = instead(peer_owner, "_is_open_connection", lambda _: lambda state, inode: True)
    with connection() as (client, peer, local), mutant:
        client.close()

        assert peers.uid(peer, local) is not None


def test_listener_on_the_peers_port_is_not_the_peer(peers):
    with socket.create_server((HOST, 0)) as listener, connection() as (_, _, local):
        assert peers.uid(listener.getsockname(), local) is None


def test_peer_on_another_machine_has_no_owner(peers):
    with connection() as (_, peer, local):
        assert peers.uid(("192.0.2.1", peer[1]), local) is None
