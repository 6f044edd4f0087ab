from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cli.sse import LINE_BYTES_MAX, EventReader, ServerEvent, StreamTooLong

STREAM = (
    b': welcome\r\n\r\nevent: event\nid: 7\ndata: {"id": 1200,\ndata: "n": 1}\n\n'
    b":keepalive\n\nevent: gap\n\nevent: state\ndata:\n\ndata: plain\r\n\r\n"
)
HEARD = [
    ServerEvent("event", "7", '{"id": 1200,\n"n": 1}'),
    ServerEvent("state", "7", ""),
    ServerEvent("message", "7", "plain"),
]


@given(cuts=st.sets(st.integers(0, len(STREAM))))
def test_events_are_the_same_however_the_stream_is_sliced(cuts: set[int]) -> None:
    edges = [0, *sorted(cuts), len(STREAM)]
    reader = EventReader()

    received = [event for start, end in pairwise(edges) for event in reader.feed(STREAM[start:end])]

    assert received == HEARD


def test_incomplete_event_is_not_emitted() -> None:
    assert EventReader().feed(b"data: half\n") == []


def test_overlong_line_is_rejected() -> None:
    with pytest.raises(StreamTooLong):
        EventReader().feed(b"x" * (LINE_BYTES_MAX + 1))
