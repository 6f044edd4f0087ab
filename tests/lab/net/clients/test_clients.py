import contextlib
import select
import socket
import threading
import zlib
from collections.abc import Callable

import numpy as np

from agent.guests.http_requests import parse_request
from agent.guests.keys import KeyValueStore
from agent.guests.pages import PAGE_WORDS
from agent.guests.requests import ReceivedTotals, RequestContext
from lab.net.clients.clients import Client, close, connect, open_tcp_clients, run_load
from lab.net.clients.dialects import LINES, WEB, Dialect


def answered(
    answer: Callable[[int, bytes], bytes], words: Dialect = LINES
) -> tuple[tuple[Client, ...], threading.Thread]:
    """Return one client and a server thread that answers lines until it disconnects."""
    ours, theirs = socket.socketpair()
    ours.setblocking(False)

    def serve() -> None:
        received, lines = b"", 0
        with theirs, theirs.makefile("rb") as reader, contextlib.suppress(ConnectionError):
            for line in reader:
                received += line
                if words is LINES or line == b"\r\n":
                    lines += 1
                    theirs.send(answer(lines, received))

    thread = threading.Thread(target=serve)
    thread.start()
    return (Client(ours, words),), thread


def right(lines: int, received: bytes) -> bytes:
    return b"%d %d %08x\n" % (lines, len(received), zlib.crc32(received))


def test_load_verifies_replies_and_reports_the_longest_wait() -> None:
    clients, thread = answered(right)
    seen = run_load(clients, 0.1)
    close(clients)
    thread.join()
    assert seen.errors == ()
    assert seen.answers == clients[0].expected.requests > 0
    assert seen.gap_s(0.5) == seen.gap_s(1.0) == clients[0].gap_s > 0


def test_load_ends_when_the_stop_event_is_set() -> None:
    clients, thread = answered(right)
    enough = threading.Event()
    timer = threading.Timer(0.05, enough.set)
    timer.start()
    seen = run_load(clients, 60.0, enough)
    close(clients)
    thread.join()
    timer.join()
    assert seen.errors == ()
    assert seen.answers > 0


def test_http_replies_are_verified_regardless_of_epoch() -> None:
    memory = np.zeros((1, PAGE_WORDS), np.uint64)

    def page(requests: int, received: bytes) -> bytes:
        request = parse_request(received)
        assert request is not None
        known = ReceivedTotals(requests, len(received), zlib.crc32(received))
        return request.respond(RequestContext(known, requests, 0, KeyValueStore(memory)))

    clients, thread = answered(page, WEB)
    seen = run_load(clients, 0.1)
    close(clients)
    thread.join()
    assert seen.errors == ()
    assert seen.answers > 0


def test_closed_connection_is_an_error_and_other_clients_continue() -> None:
    ours, theirs = socket.socketpair()
    theirs.close()
    others, thread = answered(right)
    clients = (Client(ours), *others)
    seen = run_load(clients, 0.1)
    close(clients)
    thread.join()
    assert len(seen.errors) == 1
    assert seen.answers > 0


def test_byte_missed_by_the_guest_is_an_error() -> None:
    clients, thread = answered(lambda lines, received: right(lines, received[lines // 3 :]))
    seen = run_load(clients, 1.0)
    close(clients)
    thread.join()
    assert len(seen.errors) == 1
    assert ", expected " in seen.errors[0]


def test_connect_waits_for_a_port_that_opens_later() -> None:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        opener = threading.Timer(0.05, server.listen)
        opener.start()
        with connect(*server.getsockname()) as client:
            assert client.getpeername() == server.getsockname()
        opener.join()


def test_wait_lasts_across_a_reconnection() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        (client,) = open_tcp_clients("127.0.0.1", 1, server.getsockname()[1], reconnect=True)
        client.send(1.0)
        server.accept()[0].close()
        select.select([client.sock], [], [], 30)
        assert not client.receive(2.0)
        assert not client.reconnect(3.0)
        with server.accept()[0] as guest, client.sock:
            assert client.reconnect(4.0)
            client.send(4.0)
            guest.send(right(1, guest.recv(4096)))
            select.select([client.sock], [], [], 30)
            assert client.receive(6.0)
    assert client.gap_s == 5.0


def test_lost_connection_is_reported_once_with_its_error() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        clients = open_tcp_clients("127.0.0.1", 1, server.getsockname()[1])
        server.accept()[0].close()
        seen = run_load(clients, 30)
    close(clients)
    ((_, error),) = seen.resets
    assert error == seen.errors[0]


def test_load_ends_with_one_error_if_the_guest_never_returns() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        clients = open_tcp_clients("127.0.0.1", 1, server.getsockname()[1], reconnect=True)
        clients[0].timeout_s = 0.1
        seen = run_load(clients, 0.5)
    close(clients)
    assert seen.errors == ("no reply for 0.1 s",)
    assert not any(outage.has_ended for outage in seen.outages)


def test_requests_are_sent_while_earlier_ones_wait() -> None:
    held = []
    enough = threading.Event()

    def after_the_tenth(lines, received):
        held.append(right(lines, received))
        if lines < 10:
            return b""
        enough.set()
        return b"".join(held) if lines == 10 else held[-1]

    clients, thread = answered(after_the_tenth)
    seen = run_load(clients, 60.0, enough)
    close(clients)
    thread.join()
    assert seen.errors == ()
    assert seen.answers >= 10
    assert seen.times.quantile_s(1.0) >= 0.08


def test_duplicated_reply_is_an_error() -> None:
    clients, thread = answered(lambda lines, received: right(lines, received) * 2)
    seen = run_load(clients, 60.0)
    close(clients)
    thread.join()
    assert len(seen.errors) == 1
