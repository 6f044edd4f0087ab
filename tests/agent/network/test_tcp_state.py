import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.network.tcp_state import (
    ECHO_PORT,
    PLACES,
    PORTS,
    Connection,
    ConnectionsLost,
    Stored,
    packed,
    unpacked,
)

WORDS = st.integers(0, 2**32 - 1)
SHORT = st.integers(0, 2**16 - 1)
SCALE = st.integers(0, 14)


def connection(place: int, unread: bytes = b"", port: int = ECHO_PORT) -> Connection:
    return Connection(
        place=place,
        port=port,
        peer=(b"\x0a\x00\x01\x07", 40000),
        heard=1,
        said=2,
        segment_bytes=1460,
        scales=(7, 7),
        has_sack=True,
        has_clock=False,
        clock=3,
        window=bytes(20),
        unread=unread,
    )


CONNECTIONS = st.lists(
    st.builds(
        Connection,
        place=st.integers(0, PLACES - 1),
        port=st.sampled_from(PORTS),
        peer=st.tuples(st.binary(min_size=4, max_size=4), SHORT),
        heard=WORDS,
        said=WORDS,
        segment_bytes=SHORT,
        scales=st.tuples(SCALE, SCALE),
        has_sack=st.booleans(),
        has_clock=st.booleans(),
        clock=WORDS,
        window=st.binary(min_size=20, max_size=20),
        unread=st.binary(max_size=50),
        unheard=st.binary(max_size=50),
        unsent=st.binary(max_size=50),
    ),
    unique_by=lambda one: one.place,
    max_size=8,
)


@given(CONNECTIONS, st.binary(max_size=9))
def test_connections_arrive_as_they_left_whatever_lies_behind_them(
    connections: list[Connection], behind: bytes
) -> None:
    free = set(range(20)) - {one.place for one in connections}
    data, left = packed(connections, sorted(free), 1 << 20)
    assert left == ()
    assert unpacked(data + behind) == Stored(tuple(connections), tuple(sorted(free)))


def test_who_finds_no_room_is_named_and_the_others_travel() -> None:
    large = connection(1, bytes(5000))
    data, left = packed([connection(0), large, connection(2)], [7], 4096)
    assert left == (1,)
    assert [one.place for one in unpacked(data).connections] == [0, 2]
    assert unpacked(data).gone == (7, 1)


def test_a_vm_without_connections_has_none() -> None:
    assert unpacked(b"") == Stored()
    assert unpacked(packed((), (), 4096)[0]) == Stored()


@given(st.binary(min_size=1, max_size=300))
def test_bytes_that_nobody_packed_are_refused_or_are_connections(data: bytes) -> None:
    found = Stored()
    with contextlib.suppress(ConnectionsLost):
        found = unpacked(data)
    assert len({one.place for one in found.connections}) == len(found.connections)


def test_two_connections_with_one_place_are_refused() -> None:
    data, _ = packed([connection(4), connection(4)], (), 4096)
    with pytest.raises(ConnectionsLost, match="duplicate"):
        unpacked(data)


def test_a_connection_at_a_port_of_somebody_else_is_refused() -> None:
    data, _ = packed([connection(4, port=22)], (), 4096)
    with pytest.raises(ConnectionsLost, match="port that is not served"):
        unpacked(data)
