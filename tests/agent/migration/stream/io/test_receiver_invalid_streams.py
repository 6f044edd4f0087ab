"""Fuzzing of the page receiver with nearly valid and random streams."""

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from agent.migration.stream.batches import Kind
from protocol.names import PAGE_BYTES
from tests.fuzz.invalid_streams import VM_PAGES, bomb, header, receive_invalid
from tests.fuzz.pages import batches_from

quick = settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.too_slow])
numbers = st.one_of(st.integers(0, VM_PAGES + 1), st.integers(0, 2**32 - 1))
batches = st.builds(
    lambda kind, round_no, runs, payload, length_off, checksum: (
        header(kind, round_no, len(runs), len(payload) + length_off, checksum)
        + b"".join(start.to_bytes(4, "little") for start, _ in runs)
        + b"".join(count.to_bytes(4, "little") for _, count in runs)
        + payload
    ),
    st.sampled_from([0, *Kind, 7]),
    st.sampled_from([0, 0, 0, 1, 2**32 - 1]),
    st.lists(st.tuples(numbers, numbers), max_size=3),
    st.one_of(st.binary(max_size=40), st.sampled_from([bytes(PAGE_BYTES), bomb(PAGE_BYTES)])),
    st.sampled_from([0, 0, 0, 1, -1, 2**31]),
    st.sampled_from([0, 1, 2**64 - 1]),
)


@quick
@given(st.lists(batches, max_size=5), st.integers(0, 200))
def test_generated_batches_end_in_typed_error(stream: list[bytes], cut: int) -> None:
    whole = b"".join(stream)
    assert receive_invalid(whole[: max(0, len(whole) - cut)])


@quick
@given(st.binary(max_size=600))
def test_random_bytes_end_in_typed_error(data: bytes) -> None:
    assert receive_invalid(data)
    assert receive_invalid(batches_from(data))


def one(start: int, count: int) -> bytes:
    return start.to_bytes(4, "little") + count.to_bytes(4, "little")


FULL = header(Kind.PAGES, 0, 1, VM_PAGES * PAGE_BYTES, 0) + one(0, VM_PAGES)


@pytest.mark.parametrize(
    ("stream", "message"),
    [
        (header(Kind.PAGES, 0, 1, 2 * PAGE_BYTES, 0) + one(0, 1), "does not match 1 page"),
        (header(Kind.PAGES, 0, 1, PAGE_BYTES, 0) + one(VM_PAGES, 1), "the VM has 16"),
        (header(Kind.PAGES, 0, 1, PAGE_BYTES, 9) + one(0, 1) + bytes(PAGE_BYTES), "checksum"),
        (header(Kind.ZSTD, 0, 1, 20, 0) + one(0, 1) + bomb(1 << 24)[:20], "zstd frame of"),
        (header(Kind.PAGES, 1, 1, PAGE_BYTES, 0) + one(0, 1), "round 1 during round 0"),
        (FULL + bytes(VM_PAGES * PAGE_BYTES - 60_000), "closed by the peer"),
        (header(Kind.ZERO, 0, 1, 0, 0) + one(0, VM_PAGES) + FULL, "more pages than the VM"),
        (header(Kind.END, 0, 0, 0, 0) * 2, "round 0 during round 1"),
    ],
)
def test_invalid_stream_error_names_the_violation(stream: bytes, message: str) -> None:
    assert message in receive_invalid(stream)
