"""Invalid page batches end the stream with a typed error."""

import struct

import numpy as np
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from agent.memory.page_runs import no_runs, runs_from_numbers
from agent.migration.stream.batches import (
    MAGIC,
    PIECE_PAGES,
    REPLY_BYTES,
    VERSION,
    Kind,
    decode_reply,
    encode,
    encode_checksums,
    page_checksum,
)
from agent.migration.stream.io.receiver import RoundReceived
from protocol.errors import BadBatch, PeerUnreachable
from protocol.names import PAGE_BYTES
from tests.agent.migration.stream.io.page_harness import (
    ATTEMPT,
    WAIT_TIMEOUT_S,
    batch,
    exposed_receiver,
    failure,
)


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (batch(Kind.PAGES, 8, 0, 0, 1), "attempt 8"),
        (batch(Kind.PAGES, 7, 1, 0, 1), "round 1"),
        (batch(Kind.PAGES, 7, 0, 16, 1), "the VM has 16"),
        (batch(Kind.ZERO, 7, 0, 15, 2), "the VM has 16"),
        (batch(Kind.ZERO, 7, 0, 0, 9) + batch(Kind.ZERO, 7, 0, 7, 9), "more pages than the VM"),
        (struct.pack("<4sHHQIIIQ", MAGIC, VERSION, 1, 7, 0, 2**31, 4096, 0), "run count"),
        (b"GET / HTTP/1.1\r\nHost: node2\r\nAccept: a\r\n\r\n", "magic"),
        (batch(Kind.ZSTD, 7, 0, 0, 1, payload_bytes=100), "cannot decompress"),
        (batch(Kind.DELTA, 7, 0, 0, 1, payload_bytes=100), ""),
        (batch(Kind.KEPT, 7, 0, 0, 1, checksum=5), "KEPT"),
    ],
)
def test_a_hostile_batch_ends_the_stream_and_writes_nothing(data: bytes, message: str) -> None:
    with exposed_receiver() as (peer, arrivals, target, _):
        peer.sendall(data + b"\xff" * PAGE_BYTES)

        error = failure(arrivals)
        assert isinstance(error, BadBatch)
        assert message in str(error)
        assert not target.array.any()


@pytest.mark.parametrize("numbers", [[3], list(range(16)), [1, 4, 9, 10]])
def test_header_checksum_mismatch_ends_stream(numbers: list[int]) -> None:
    runs = runs_from_numbers(np.array(numbers))
    content = np.random.default_rng(1).integers(0, 9, (len(numbers), 512), np.uint64)
    head = encode(Kind.PAGES, ATTEMPT, 0, runs, checksum=page_checksum(content))
    with exposed_receiver() as (peer, arrivals, _, _):
        peer.sendall(head + content.tobytes() + encode(Kind.END, ATTEMPT, 0, no_runs()))
        assert isinstance(arrivals.get(timeout=WAIT_TIMEOUT_S), RoundReceived)

        content[-1, 511] ^= np.uint64(1 << 63)
        peer.sendall(head.replace(struct.pack("<QI", 7, 0), struct.pack("<QI", 7, 1)))
        peer.sendall(content.tobytes())
        error = failure(arrivals)
        assert isinstance(error, BadBatch)
        assert "checksum" in str(error)


@pytest.mark.parametrize("numbers", [[3], list(range(300)), [1, 4, *range(9, 290)]])
def test_trailer_checksum_mismatch_ends_stream(
    numbers: list[int],
) -> None:
    runs = runs_from_numbers(np.array(numbers))
    content = np.random.default_rng(1).integers(0, 9, (len(numbers), 512), np.uint64)
    pieces = [content[at : at + PIECE_PAGES] for at in range(0, len(content), PIECE_PAGES)]
    behind = encode_checksums([page_checksum(piece) for piece in pieces])
    end = encode(Kind.END, ATTEMPT, 0, no_runs())
    with exposed_receiver(vm_pages=512) as (peer, arrivals, target, _):
        peer.sendall(encode(Kind.SUMMED, ATTEMPT, 0, runs) + content.tobytes() + behind + end)
        arrival = arrivals.get(timeout=WAIT_TIMEOUT_S)
        assert isinstance(arrival, RoundReceived)
        assert arrival.pages == len(numbers)
        assert np.array_equal(target.array[numbers], content)

        content[-1, 511] ^= np.uint64(1 << 63)
        peer.sendall(encode(Kind.SUMMED, ATTEMPT, 1, runs) + content.tobytes() + behind)
        error = failure(arrivals)
        assert isinstance(error, BadBatch)
        assert "checksum" in str(error)


def test_too_many_checksum_mismatches_end_stream() -> None:
    runs = runs_from_numbers(np.arange(12))
    wrong = encode(Kind.LIVE, ATTEMPT, 0, runs) + bytes(12 * PAGE_BYTES) + encode_checksums([7])
    with exposed_receiver() as (peer, arrivals, _, _):
        peer.sendall(wrong)
        assert decode_reply(peer.recv(REPLY_BYTES), 12) == [0]
        peer.sendall(wrong)

        error = failure(arrivals)
        assert isinstance(error, BadBatch)
        assert "more checksum mismatches than" in str(error)


@settings(max_examples=40, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(st.binary(max_size=64), st.booleans())
def test_garbage_at_any_point_of_a_stream_ends_in_a_typed_error(
    garbage: bytes, mid_stream: bool
) -> None:
    with exposed_receiver() as (peer, arrivals, target, _):
        if mid_stream:
            peer.sendall(batch(Kind.PAGES, 7, 0, 2, 1) + b"\x01" * PAGE_BYTES)
        peer.sendall(garbage)
        peer.close()

        assert isinstance(failure(arrivals), BadBatch | PeerUnreachable)
        assert not target.array[np.arange(16) != 2].any()
