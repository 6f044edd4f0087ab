"""Page streams that end early: timeouts, peer death, close and partial writes."""

import queue
import socket
import threading
from contextlib import closing

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.memory.page_runs import Runs, all_pages, runs_from_numbers
from agent.migration.stream.batches import Kind, encode
from agent.migration.stream.io.connection import IOVEC, Stream, StreamClosed, advance_vectors
from agent.migration.stream.io.round import RoundStopped
from agent.migration.stream.io.sender import PageSender
from protocol.errors import PeerUnreachable
from protocol.names import PAGE_BYTES
from tests.agent.migration.stream.io.page_harness import (
    ATTEMPT,
    WAIT_TIMEOUT_S,
    Memory,
    batch,
    exposed_receiver,
    failure,
    path,
    scattered,
    tcp_pair,
)


@pytest.mark.parametrize("runs", [all_pages(16), runs_from_numbers(np.array([1, 4, 9]))])
def test_source_disconnect_mid_batch_raises_peer_unreachable(runs: Runs) -> None:
    with exposed_receiver() as (peer, arrivals, target, _):
        peer.sendall(encode(Kind.PAGES, ATTEMPT, 0, runs) + b"\xff" * (PAGE_BYTES + 100))
        peer.close()

        assert isinstance(failure(arrivals), PeerUnreachable)
        outside = np.setdiff1d(np.arange(16), runs.numbers())
        assert not target.array[outside].any()


def test_a_silent_source_ends_in_an_error_within_the_progress_timeout() -> None:
    with exposed_receiver(timeout_s=0.05) as (peer, arrivals, _, _):
        peer.sendall(batch(Kind.PAGES, 7, 0, 0, 4) + b"\xff" * PAGE_BYTES)

        error = failure(arrivals)
        assert isinstance(error, PeerUnreachable)
        assert "0.05 s" in str(error)


@pytest.mark.parametrize("share", [1.0, 0.3])
def test_a_silent_target_ends_in_an_error_within_the_progress_timeout(share: float) -> None:
    runs = scattered(np.random.default_rng(3), 8192, share)
    here, there = tcp_pair()
    with closing(Memory(8192)) as source, there:
        sender = PageSender([here], source, ATTEMPT, progress_timeout_s=0.05)
        with closing(sender), pytest.raises(PeerUnreachable, match=r"0\.05 s"):
            sender.send_round(0, runs, zero_check=False, stop=threading.Event())


@pytest.mark.parametrize("share", [1.0, 0.3])
def test_a_target_that_dies_in_mid_round_ends_all_streams(share: float) -> None:
    runs = scattered(np.random.default_rng(4), 16384, share)
    pairs = [tcp_pair(), tcp_pair()]
    with closing(Memory(16384)) as source, pairs[0][1], pairs[1][1] as dying:
        sender = PageSender([here for here, _ in pairs], source, ATTEMPT)

        def die() -> None:
            dying.recv(1 << 16)
            dying.close()

        killer = threading.Thread(target=die)
        killer.start()
        with closing(sender), pytest.raises(PeerUnreachable):
            sender.send_round(0, runs, zero_check=False, stop=threading.Event())
        killer.join()
        while pairs[0][1].recv(1 << 20):
            pass  # the healthy stream was ended too, so this ends


# What this side may do


@pytest.mark.parametrize("share", [1.0, 0.3])
def test_closing_the_sender_wakes_a_round_that_is_stuck(share: float) -> None:
    runs = scattered(np.random.default_rng(5), 8192, share)
    here, there = tcp_pair()
    errors: queue.Queue[BaseException] = queue.Queue()
    with closing(Memory(8192)) as source, there:
        sender = PageSender([here], source, ATTEMPT, progress_timeout_s=WAIT_TIMEOUT_S)

        def send() -> None:
            try:
                sender.send_round(0, runs, zero_check=False, stop=threading.Event())
            except StreamClosed as error:
                errors.put(error)

        thread = threading.Thread(target=send)
        thread.start()
        there.recv(1)  # it is on its way
        sender.close()
        thread.join()
        assert isinstance(errors.get_nowait(), StreamClosed)
        assert here.fileno() == -1


def test_closing_the_receiver_ends_its_thread_silently() -> None:
    with exposed_receiver() as (peer, arrivals, _, receiver):
        peer.sendall(batch(Kind.PAGES, 7, 0, 0, 4) + b"\xff" * PAGE_BYTES)
        receiver.close()

        assert arrivals.empty()
        assert not receiver.is_running


def test_a_stopped_round_ends_before_its_next_batch() -> None:
    stop = threading.Event()
    stop.set()
    with path(64) as way:
        with pytest.raises(RoundStopped):
            way.sender.send_round(0, all_pages(64), zero_check=False, stop=stop)

        assert isinstance(failure(way.arrivals), PeerUnreachable)
        assert not way.target.array.any()


@given(
    st.lists(st.integers(1, 9), min_size=1, max_size=8).flatmap(
        lambda sizes: st.tuples(st.just(sizes), st.integers(0, sum(sizes)))
    )
)
def test_advance_vectors_resumes_after_partial_write(case: tuple[list[int], int]) -> None:
    sizes, moved = case
    vectors = np.array([(100 * n, size) for n, size in enumerate(sizes)], dtype=IOVEC)
    whole = [100 * n + byte for n, size in enumerate(sizes) for byte in range(size)]

    rest = advance_vectors(vectors, moved)

    left = [int(base) + byte for base, size in rest.tolist() for byte in range(size)]
    assert left == whole[moved:]


def test_send_vectors_handles_more_than_iov_max() -> None:
    here, there = socket.socketpair()
    content = np.random.default_rng(6).bytes(3000)
    data = np.frombuffer(content, dtype=np.uint8)
    vectors = np.empty(3000, dtype=IOVEC)
    vectors["base"], vectors["bytes"] = data.ctypes.data + np.arange(3000), 1

    Stream(here, WAIT_TIMEOUT_S).send_vectors(vectors)

    with here, there:
        assert there.recv(3000, socket.MSG_WAITALL) == content
