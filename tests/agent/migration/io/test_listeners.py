"""One port on several addresses."""

import socket

import pytest

from agent.migration.io.listeners import open_listeners
from protocol.errors import Refused

HERE, THERE = "127.88.9.1", "127.88.9.2"


def test_ephemeral_port_is_the_same_on_every_address() -> None:
    socks = open_listeners([HERE, THERE], 0, 4)

    (port,) = {sock.getsockname()[1] for sock in socks}
    assert [sock.getsockname()[0] for sock in socks] == [HERE, THERE]
    for address in (HERE, THERE):
        socket.create_connection((address, port)).close()
    for sock in socks:
        sock.close()


def test_port_in_use_on_one_address_is_refused_and_released_on_others() -> None:
    with socket.create_server((THERE, 0)) as taken:
        port = taken.getsockname()[1]

        with pytest.raises(Refused, match=f"{THERE} TCP port {port}.*--migration-port"):
            open_listeners([HERE, THERE], port, 4)

        socket.create_server((HERE, port)).close()


def test_ephemeral_port_in_use_on_second_address_is_retried(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The kernel picks the port for the first address only; here it collides once."""
    with socket.create_server((THERE, 0)) as taken:
        bound: list[tuple[str, int]] = []
        real = socket.socket.bind

        def bind(sock: socket.socket, address: tuple[str, int]) -> None:
            bound.append(address)
            real(sock, (HERE, taken.getsockname()[1]) if len(bound) == 1 else address)

        monkeypatch.setattr(socket.socket, "bind", bind)
        socks = open_listeners([HERE, THERE], 0, 4)

    assert len(bound) == 4
    assert len({sock.getsockname()[1] for sock in socks}) == 1
    for sock in socks:
        sock.close()
