"""Redirections work beside other patches of `socket`, and never lead to a server of the host."""

import _socket
import socket

import pytest

from hvlab._plugin.notes import take_notes
from hvlab.io import redirects

ADDRESS = "127.254.253.252"
GUEST_PORT = 5432


def row(port):
    ports = {str(GUEST_PORT): f"{ADDRESS}:{port}", str(port): f"{ADDRESS}:{port}"}
    return {"name": "db1", "guest": "linux", "address": ADDRESS, "proxied": True, "ports": ports}


def reach(vm, endpoint):
    host, _, port = endpoint.partition(":")
    return host, int(port)


@pytest.fixture
def server():
    with socket.create_server((ADDRESS, 0)) as listener:
        yield listener.getsockname()


@pytest.fixture
def lab(server, monkeypatch):
    monkeypatch.setattr(socket.socket, "connect", socket.socket.connect)
    monkeypatch.setattr(socket, "getaddrinfo", socket.getaddrinfo)
    lab = redirects.Redirects(lambda: [row(server[1])], reach)
    redirects.begin(lab)
    yield lab
    redirects.end(lab)
    list(take_notes())


def peer_of(host, port=GUEST_PORT):
    with socket.socket() as client:
        client.connect((host, port))
        return client.getpeername()


@pytest.fixture
def restored_by_a_plugin(lab):
    socket.socket.connect = _socket.socket.connect


def test_plugin_renews_the_redirection(server, restored_by_a_plugin):
    assert socket.socket.connect is not _socket.socket.connect
    assert peer_of("db1") == server


def test_patch_around_ours_outlasts_one_lab_and_serves_the_next(server, lab):
    ours = socket.socket.connect
    calls = []

    def spy(sock, address):
        calls.append(address)
        return ours(sock, address)

    socket.socket.connect = spy
    redirects.end(lab)
    assert socket.socket.connect is spy
    redirects.begin(lab)

    assert peer_of("db1") == server
    assert calls == [server]


def test_patch_that_is_no_method_is_called_without_the_socket(server, lab):
    calls = []
    socket.socket.connect = calls.append
    redirects.renew()

    with socket.socket() as client:
        client.connect(("db1", GUEST_PORT))

    assert calls == [server]


def test_lookup_gives_the_vms_address_if_the_port_is_the_same(server, lab):
    assert socket.getaddrinfo("db1", server[1])[0][4] == server


@pytest.mark.parametrize("port", [GUEST_PORT, None])
def test_other_lookups_give_an_address_that_only_python_connects_to(server, lab, port):
    address = socket.getaddrinfo("db1", port)[0][4][0]

    assert address == socket.gethostbyname("db1")
    assert peer_of(address) == server
    with socket.socket() as client, pytest.raises(OSError, match="unreachable"):
        _socket.socket.connect(client, (address, GUEST_PORT))


def test_port_that_the_host_has_taken_is_looked_up_again(server, lab):
    with socket.socket() as of_host:
        of_host.bind(("0.0.0.0", 0))  # it holds the port, but does not listen
        lab.learn([row(of_host.getsockname()[1])])

        assert peer_of("db1") == server
