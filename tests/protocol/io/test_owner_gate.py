"""The owner gate admits only the listener's owner, root and trusted addresses."""

import asyncio
import contextlib
import os
import resource
import socket
from ipaddress import IPv4Network

from protocol.io import owner_gate
from protocol.io.owner_gate import OwnerGate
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
        assert not OwnerGate().admits(*ends)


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
