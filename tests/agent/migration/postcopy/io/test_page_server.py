"""The server of missing pages, on a real connection."""

import concurrent.futures
import select
import socket
import struct
import threading
from contextlib import closing, contextmanager
from dataclasses import replace

import pytest

from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import all_pages
from agent.migration.postcopy import wire
from agent.migration.postcopy.io import page_server, socket_options
from agent.migration.postcopy.io.page_server import CloseReason, PageServer
from agent.migration.postcopy.io.socket_options import receive_into
from agent.migration.postcopy.receipts import BATCH_PAGES_MIN
from protocol.codec import encode_frame
from protocol.messages import Abandoned, PageRequest, PagesComplete, RoundRecord
from protocol.names import PAGE_BYTES
from tests.agent.io.machine import A

PAGES = 512
LITTLE = 4096
"""Buffers into which no batch fits, so that the server is in the middle of one."""

AT_ONCE = struct.pack("ii", 1, 0)


def pair() -> tuple[socket.socket, socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        there = socket.socket()
        there.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, LITTLE)
        there.connect(listener.getsockname())
        here, _ = listener.accept()
    here.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, LITTLE)
    return here, there


def test_target_abort_mid_batch_is_read_before_connection_reset() -> None:
    here, there = pair()
    with closing(VmMemory.create("served", PAGES * PAGE_BYTES)) as memory, here:
        memory.array[:] = 7
        server = PageServer(A, memory, lambda: False)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            serving = pool.submit(server.serve, here, threading.Event())
            for part in wire.request_messages(A, all_pages(PAGES)):
                there.sendall(encode_frame(part))
            assert select.select([there], [], [], 20)[0], "a batch is on its way"
            there.sendall(encode_frame(Abandoned(A, "no room")))
            there.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, AT_ONCE)
            there.close()

            assert serving.result(20) == (CloseReason.OVER, "the target aborted: no room")


@contextmanager
def fetching(*, rate_bytes_per_s=0):
    """Request all pages. Yield the target's socket, the server and its future result."""
    here, there = socket.socketpair()
    there.settimeout(20)
    with closing(VmMemory.create("served", PAGES * PAGE_BYTES)) as memory, here:
        memory.array[:] = 7
        server = PageServer(A, memory, lambda: False)
        with concurrent.futures.ThreadPoolExecutor(1) as pool, there:
            there.sendall(encode_frame(PageRequest(A, ())))
            for part in wire.request_messages(A, all_pages(PAGES)):
                there.sendall(encode_frame(part))
            serving = pool.submit(server.serve, here, threading.Event(), rate_bytes_per_s)
            yield there, server, serving


def next_batch(sock):
    header = memoryview(bytearray(wire.HEADER_BYTES))
    receive_into(sock, header)
    head = wire.decode_header(header)
    body = memoryview(bytearray(head.numbers_bytes + head.payload_bytes))
    receive_into(sock, body)
    return wire.decode_numbers(head, body[: head.numbers_bytes], PAGES).tolist()


def test_faulted_page_overtakes_the_background_pages():
    with fetching() as (there, _, _):
        received = next_batch(there)
        assert len(received) == BATCH_PAGES_MIN
        there.sendall(encode_frame(PageRequest(A, (PAGES - 1,))))
        while PAGES - 1 not in received:
            received += next_batch(there)

        assert len(received) < PAGES // 2


def test_faulted_pages_run_only_a_little_ahead_of_the_rate_limit(monkeypatch):
    monkeypatch.setattr(page_server, "time", StoppedClock())
    with fetching(rate_bytes_per_s=1_000_000) as (there, _, _):
        received = next_batch(there)
        for page in reversed(range(PAGES // 2, PAGES)):
            there.sendall(encode_frame(PageRequest(A, (page,))))
            if not select.select([there], [], [], 1.0)[0]:
                break
            received += next_batch(there)

        assert PAGES - 1 in received
        assert len(received) <= page_server.FAULT_CREDIT_BATCHES * 16 + 1


class StoppedClock:
    """No debt is ever paid off."""

    def monotonic(self):
        return 1.0

    thread_time = monotonic


@contextmanager
def connected():
    """Yield the server, the target's socket and the server's future result. Nothing is asked."""
    here, there = socket.socketpair()
    with closing(VmMemory.create("served", PAGES * PAGE_BYTES)) as memory, here:
        server = PageServer(A, memory, lambda: False)
        with concurrent.futures.ThreadPoolExecutor(1) as pool, there:
            yield server, there, pool.submit(server.serve, here, threading.Event())


def test_round_has_the_times_of_the_target():
    fetched = RoundRecord(0, 0, 0, 0, 2.0, 0, stalled_s=7.0, guest_wait_s=8.0)
    with connected() as (server, there, serving):
        there.sendall(encode_frame(PagesComplete(A, fetched)))

        assert serving.result(20)[0] is CloseReason.COMPLETE
        assert replace(server.record(3), cpu_s=0.0) == replace(fetched, round=3)


def test_connection_is_given_up_when_the_target_does_not_ask_after_the_commit(monkeypatch):
    monkeypatch.setattr(page_server, "PEER_TIMEOUT_S", 0)
    with connected() as (server, _, serving):
        server.on_committed()

        assert serving.result(20)[0] is CloseReason.BROKEN


def test_connection_is_given_up_when_receipts_stop(monkeypatch):
    monkeypatch.setattr(page_server, "PEER_TIMEOUT_S", 0)
    with fetching() as (_, _, serving):
        assert serving.result(20)[0] is CloseReason.BROKEN


def test_pages_of_a_slow_batch_are_noted_before_it_is_complete(monkeypatch):
    monkeypatch.setattr(socket_options, "PROGRESS_INTERVAL_S", 0)
    here, there = socket.socketpair()
    with here, there:
        socket_options.set_timeout(there, socket.SO_RCVTIMEO, 0.001)
        pages = [bytes([number]) * PAGE_BYTES for number in range(4)]
        unsent = iter(pages)
        received = memoryview(bytearray(len(pages) * PAGE_BYTES))

        def send_next_page():
            here.sendall(next(unsent))

        send_next_page()
        receive_into(there, received, send_next_page)

    assert received == b"".join(pages)


def test_blocked_sender_gives_up_only_once_the_target_is_silent(monkeypatch):
    monkeypatch.setattr(socket_options, "PEER_TIMEOUT_S", 0)
    here, there = pair()
    with here, there:
        socket_options.set_timeout(here, socket.SO_SNDTIMEO, 0.001)
        answers = [True, True, False]

        with pytest.raises(TimeoutError):
            socket_options.send_all(here, bytes(PAGES * PAGE_BYTES), 0, lambda: answers.pop(0))

    assert answers == []


def test_later_connection_sends_only_faulted_pages_until_its_window_has_started():
    with closing(VmMemory.create("served", PAGES * PAGE_BYTES)) as memory:
        server = PageServer(A, memory, lambda: False)
        here, there = socket.socketpair()
        with here:
            with there:
                there.sendall(encode_frame(PageRequest(A, ())))
            server.serve(here, threading.Event())

        here, there = socket.socketpair()
        there.settimeout(20)
        with here, concurrent.futures.ThreadPoolExecutor(1) as pool, there:
            for part in wire.request_messages(A, all_pages(PAGES)):
                there.sendall(encode_frame(part))
            pool.submit(server.serve, here, threading.Event())
            for page in (300, 100):
                there.sendall(encode_frame(PageRequest(A, (page,))))

                assert next_batch(there) == [page]
