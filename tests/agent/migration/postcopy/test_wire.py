from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from agent.memory.page_runs import NO_PAGES, Runs, all_pages, runs_from_map, runs_from_numbers
from agent.migration.postcopy import wire
from agent.migration.postcopy.wire import (
    HEADER_BYTES,
    PAGES_MAX,
    PAYLOAD_KINDS,
    Kind,
    apply_bitmap,
    batch_checksum,
    check_page_numbers,
    decode_header,
    decode_numbers,
    discard_messages,
    encode,
    request_messages,
    split_bitmap,
)
from protocol.codec import LENGTH, decode, encode_frame
from protocol.errors import BadBatch
from protocol.messages import Message
from protocol.names import PAGE_BYTES, AttemptId, Fill, VmSpec, Workload

A = AttemptId(7)
PAGES = 1000
SPEC = VmSpec(PAGES * PAGE_BYTES, Workload("wave"), Fill.ZERO, 1)


def runs_of(pages: set[int]) -> Runs:
    return runs_from_numbers(np.array(sorted(pages), np.int64))


def pages_of() -> st.SearchStrategy[set[int]]:
    return st.sets(st.integers(0, PAGES - 1))


def content_of(numbers: list[int]) -> wire.Content:
    content = np.zeros((len(numbers), 512), np.uint64)
    content[:, 3] = np.array(numbers, np.uint64) + np.uint64(1)
    return content


@settings(max_examples=100, deadline=None)
@given(
    st.sets(st.integers(0, PAGES - 1), min_size=1, max_size=PAGES_MAX),
    st.sampled_from([kind for kind in Kind if kind is not Kind.LATE_ENDED]),
)
def test_batch_round_trips(pages: set[int], kind: Kind) -> None:
    numbers = sorted(pages)
    payload = content_of(numbers)[: len(numbers) if kind in PAYLOAD_KINDS else 0]
    head = encode(A, kind, np.array(numbers), payload)

    header = decode_header(head[:HEADER_BYTES])
    named = head[HEADER_BYTES:]

    assert (header.attempt, header.kind) == (A, kind)
    assert decode_numbers(header, named, PAGES).tolist() == numbers
    assert header.payload_bytes == len(payload) * 4096
    assert header.checksum == batch_checksum(named, payload)


def test_late_ended_batch_has_no_pages() -> None:
    ended = encode(A, Kind.LATE_ENDED, NO_PAGES)

    header = decode_header(ended)
    assert (header.kind, header.pages, header.payload_bytes) == (Kind.LATE_ENDED, 0, 0)
    assert len(decode_numbers(header, b"", PAGES)) == 0


@settings(max_examples=300, deadline=None)
@given(st.binary(min_size=HEADER_BYTES, max_size=HEADER_BYTES), st.data())
def test_malformed_batch_is_refused_or_stays_within_vm(noise: bytes, data: st.DataObject) -> None:
    good = encode(A, Kind.PAGES, np.array([1, 2, 999]), content_of([1, 2, 999]))
    at = data.draw(st.integers(0, HEADER_BYTES - 1))
    for header in (noise, good[:at] + noise[:1] + good[at + 1 : HEADER_BYTES]):
        try:
            read = decode_header(header)
            named = data.draw(st.binary(min_size=read.numbers_bytes, max_size=read.numbers_bytes))
            numbers = decode_numbers(read, named, PAGES)
        except BadBatch:
            continue
        assert read.pages <= PAGES_MAX
        assert read.payload_bytes in (0, read.pages * 4096)
        assert len(numbers) == 0 or 0 <= numbers.min() <= numbers.max() < PAGES
        assert (np.diff(numbers) > 0).all()


@pytest.mark.parametrize("numbers", [[5, 5], [6, 5], [0, PAGES]])
def test_unsorted_or_out_of_range_page_numbers_are_refused(numbers: list[int]) -> None:
    head = encode(A, Kind.PAGES, np.array(numbers), content_of(numbers))

    with pytest.raises(BadBatch):
        decode_numbers(decode_header(head[:HEADER_BYTES]), head[HEADER_BYTES:], PAGES)


@settings(max_examples=100, deadline=None)
@given(st.integers(1, 100), st.data())
def test_bitmap_round_trips_through_parts_idempotently(pages: int, data: st.DataObject) -> None:
    named = np.array(data.draw(st.lists(st.booleans(), min_size=pages, max_size=pages)))
    got = np.zeros(pages, np.bool_)

    for part in discard_messages(A, runs_from_map(named)):
        new = apply_bitmap(got, part.first, part.bitmap)
        assert named[new].all()
        assert len(apply_bitmap(got, part.first, part.bitmap)) == 0, "a page is new once"

    assert got.tolist() == named.tolist()
    parts = request_messages(A, runs_from_map(named))
    assert [part.is_last for part in parts] == [False] * (len(parts) - 1) + [True]


def test_large_bitmap_is_split_and_empty_parts_are_omitted(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(wire, "PART_BYTES", 4)
    named = np.zeros(200, np.bool_)
    named[[9, 20, 190]] = True

    assert [(first, len(bits)) for first, bits in split_bitmap(runs_from_map(named))] == [
        (8, 2),
        (184, 1),
    ]


def test_bitmap_parts_of_8_gib_vm_fit_message_size_limits() -> None:
    missing = all_pages(8 << 18)  # of 8 GiB

    parts: list[Message] = [*discard_messages(A, missing), *request_messages(A, missing)]
    for part in parts:
        assert decode(encode_frame(part)[LENGTH.size :]) == part


def test_out_of_range_page_request_is_refused() -> None:
    assert check_page_numbers((0, 9), 10) == [0, 9]
    for pages in ((10,), (-1,)):
        with pytest.raises(BadBatch):
            check_page_numbers(pages, 10)


def test_essential_pages_are_never_discarded() -> None:
    unsent = runs_from_numbers(np.array([0, 1, 30]))

    assert wire.pages_to_discard(unsent, SPEC).numbers().tolist() == [1, 30]
    assert wire.essential_pages(unsent, SPEC).numbers().tolist() == [0]


@given(pages_of(), pages_of(), st.booleans())
def test_each_dirty_page_is_either_sent_or_discarded(
    early: set[int], late: set[int], has_disk: bool
) -> None:
    spec = replace(SPEC, workload=Workload("ledger" if has_disk else "wave"))
    named = wire.pages_to_discard(runs_of(early), spec)
    more = wire.new_pages_to_discard(named, runs_of(late), spec)
    travelling = wire.essential_pages(runs_of(early | late), spec)

    sets = [set(runs.numbers().tolist()) for runs in (named, more, travelling)]
    assert sum(map(len, sets)) == len(set.union(*sets))
    assert set.union(*sets) >= early | late
    assert sets[1] | sets[2] <= early | late


def test_only_gaps_up_to_the_given_size_are_discarded_too() -> None:
    dirty = runs_from_numbers(np.array([5, 8, 12]))

    assert wire.pages_to_discard(dirty, SPEC).numbers().tolist() == [5, 8, 12]
    assert wire.pages_to_discard(dirty, SPEC, 2).numbers().tolist() == [5, 6, 7, 8, 12]


@pytest.mark.parametrize(("most_pages", "transfer_options"), [(1, [0]), (2, [0, 40, 41])])
def test_late_pages_are_sent_unless_they_exceed_limit(
    most_pages: int, transfer_options: list[int]
) -> None:
    unsent, named = runs_of({0, 10, 40, 41}), runs_of({10})

    late = wire.split_late_pages(unsent, named, SPEC, most_pages)

    assert late.to_send.numbers().tolist() == transfer_options
    assert late.absent.numbers().tolist() == ([] if 40 in transfer_options else [40, 41])
