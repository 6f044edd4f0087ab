"""The owner gate admits only the listener's owner, root and trusted addresses."""

import asyncio
import contextlib
import os
import resource
import socket
import struct
import subprocess
import sys
from functools import partial
from ipaddress import IPv4Network

import pytest

from protocol.io import owner_gate, peer_owner
from protocol.io.owner_gate import LOSS_TAG, REFUSAL_TAG, OwnerGate, VmGate, has_unread_data
from protocol.io.peer_owner import DiagTable
from tests.live.wires import needs_rights
from tests.mutants import instead
from tests.support.other_user import ask, needs_other_user, other_users_socket
from tests.support.unprivileged import NOBODY

HOST = "127.0.0.1"


class Echo(asyncio.Protocol):
    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.transport.write(data)
        self.transport.close()


async def echo_through(gate, sock, source=None):
    server = await asyncio.get_running_loop().create_server(gate.guard(Echo), HOST, 0)
    async with server:
        return await asyncio.to_thread(ask, sock, server.sockets[0].getsockname(), b"hi", source)


@contextlib.contextmanager
def connection(client):
    """Yield the peer and local address as the server sees them."""
    with client, socket.create_server((HOST, 0)) as server:
        client.connect(server.getsockname())
        accepted, peer = server.accept()
        with accepted:
            yield peer, accepted.getsockname()


async def test_owner_is_served():
    assert await echo_through(OwnerGate(), socket.socket()) == b"hi"


@needs_other_user
async def test_other_user_is_refused_and_logged_once():
    lines = []
    gate = OwnerGate(warn=lines.append)
    with connection(other_users_socket()) as ends:
        assert [gate.admits(*ends), gate.admits(*ends)] == [False, False]
    assert [f"uid {NOBODY}" in line for line in lines] == [True]
    assert await echo_through(gate, other_users_socket()) == b""


@needs_other_user
async def test_mutant_that_takes_everyone_for_root_is_caught():
    with instead(owner_gate, "local_peer_uid", lambda _: lambda peer, local: 0):
        assert await echo_through(OwnerGate(), other_users_socket()) == b"hi"


@needs_other_user
def test_unprivileged_owner_admits_itself_and_root():
    with connection(other_users_socket()) as own, connection(socket.socket()) as roots:
        os.seteuid(NOBODY)
        try:
            assert [OwnerGate().admits(*own), OwnerGate().admits(*roots)] == [True, True]
        finally:
            os.seteuid(0)


@needs_other_user
async def test_only_a_trusted_address_is_not_checked():
    gate = OwnerGate([IPv4Network("127.0.0.2")])
    assert await echo_through(gate, other_users_socket(), "127.0.0.2") == b"hi"
    assert await echo_through(gate, other_users_socket(), "127.0.0.3") == b""


def test_peer_that_has_closed_is_refused():
    with connection(client := socket.socket()) as ends:
        client.close()
        lines = []
        assert not OwnerGate(warn=lines.append).admits(*ends)
    assert [REFUSAL_TAG in line for line in lines] == [False]  # it was the lab's own, or no loss


@contextlib.contextmanager
def closed_connection(client):
    """Yield the arguments of `admits_client`. The client's FIN waits behind its unread data."""
    with client, socket.create_server((HOST, 0)) as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        client.connect(server.getsockname())
        client.send(bytes(1 << 16), socket.MSG_DONTWAIT)
        client.close()
        accepted, peer = server.accept()
        with accepted:
            yield peer, accepted.getsockname(), partial(has_unread_data, accepted.fileno())


@needs_other_user
def test_closed_client_of_a_vm_is_admitted_only_if_it_is_known_to_be_the_owners():
    lines = []
    with closed_connection(other_users_socket()) as client:
        with contextlib.closing(DiagTable(with_closed=True)) as table:
            does_kernel_tell = table.uid(*client[:2]) == NOBODY
        assert not VmGate().admits_client(*client)

    with closed_connection(socket.socket()) as client:
        assert VmGate(lines.append).admits_client(*client) == does_kernel_tell

    assert [LOSS_TAG in line for line in lines] == ([] if does_kernel_tell else [True])


@needs_other_user
@pytest.mark.parametrize("data", [b"", b"INCR key\r\n"])
def test_client_of_unknown_origin_is_a_loss_only_if_it_has_sent_something(data):
    lines = []
    with socket.create_server((HOST, 0)) as server, other_users_socket() as client:
        client.connect(server.getsockname())
        with server.accept()[0] as accepted:
            client.sendall(data)
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            client.close()
            has_data = partial(has_unread_data, accepted.fileno())
            assert not VmGate(lines.append).admits_client(None, accepted.getsockname(), has_data)

    assert [LOSS_TAG in line for line in lines] == ([True] if data else [])


def test_mutant_that_takes_every_network_for_its_own_is_caught():
    with instead(peer_owner, "_has_network_to_itself", lambda _: lambda: True):
        assert VmGate().admits_client(None, (HOST, 80), bool)


@needs_rights
@pytest.mark.parametrize(
    ("namespaces", "is_admitted"),
    [
        ("unshare --map-root-user --net", True),
        ("unshare --map-root-user", False),
        ("unshare --map-root-user --net unshare --map-root-user", False),
    ],
)
def test_every_client_is_the_owner_in_a_network_of_the_owners_own(namespaces, is_admitted):
    script = (
        "from protocol.io.owner_gate import VmGate; "
        "print(VmGate().admits_client(None, ('127.9.1.9', 80), bool))"
    )

    printed = subprocess.check_output([*namespaces.split(), sys.executable, "-c", script])

    assert printed.strip().decode() == str(is_admitted)


def test_peer_is_refused_while_the_lookup_fails():
    limits, gate = resource.getrlimit(resource.RLIMIT_NOFILE), OwnerGate(warn=lambda line: None)
    with connection(socket.socket()) as ends:
        assert gate.admits(*ends)
        resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
        try:
            is_admitted = gate.admits(*ends)
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert not is_admitted
