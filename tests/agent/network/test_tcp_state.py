import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.network.tcp_state import (
    CONNECTION_SLOTS,
    PORTS,
    Connection,
    ConnectionStateError,
    SavedConnections,
    deserialize_connections,
    serialize_connections,
)
from tests.support.agent.network_tcp_state import connection

WORDS = st.integers(0, 2**32 - 1)
SHORT = st.integers(0, 2**16 - 1)
SCALE = st.integers(0, 14)


CONNECTIONS = st.lists(
    st.builds(
        Connection,
        slot=st.integers(0, CONNECTION_SLOTS - 1),
        port=st.sampled_from(PORTS),
        peer=st.tuples(st.binary(min_size=4, max_size=4), SHORT),
        rcv_nxt=WORDS,
        write_seq=WORDS,
        segment_bytes=SHORT,
        scales=st.tuples(SCALE, SCALE),
        has_sack=st.booleans(),
        has_timestamps=st.booleans(),
        timestamp=WORDS,
        window=st.binary(min_size=20, max_size=20),
        unread=st.binary(max_size=50),
        unacked=st.binary(max_size=50),
        unsent=st.binary(max_size=50),
        is_closing=st.booleans(),
        has_peer_closed=st.booleans(),
    ),
    unique_by=lambda saved: saved.slot,
    max_size=8,
)


@given(CONNECTIONS, st.binary(max_size=9))
def test_connections_round_trip_despite_trailing_bytes(
    connections: list[Connection], behind: bytes
) -> None:
    free = set(range(20)) - {saved.slot for saved in connections}
    data, left = serialize_connections(connections, sorted(free), 1 << 20)
    assert left == ()
    assert deserialize_connections(data + behind) == SavedConnections(
        tuple(connections), tuple(sorted(free))
    )


def test_oversized_connection_is_dropped_and_others_are_serialized() -> None:
    large = connection(1, bytes(5000))
    data, left = serialize_connections([connection(0), large, connection(2)], [7], 4096)
    assert left == (1,)
    assert [saved.slot for saved in deserialize_connections(data).connections] == [0, 2]
    assert deserialize_connections(data).gone == (7, 1)


def test_empty_state_deserializes_to_no_connections() -> None:
    assert deserialize_connections(b"") == SavedConnections()
    assert deserialize_connections(serialize_connections((), (), 4096)[0]) == SavedConnections()


@given(st.binary(min_size=1, max_size=300))
def test_arbitrary_state_is_refused_or_has_unique_slots(data: bytes) -> None:
    restored = SavedConnections()
    with contextlib.suppress(ConnectionStateError):
        restored = deserialize_connections(data)
    assert len({saved.slot for saved in restored.connections}) == len(restored.connections)


def test_duplicate_slot_is_refused() -> None:
    data, _ = serialize_connections([connection(4), connection(4)], (), 4096)
    with pytest.raises(ConnectionStateError, match="duplicate"):
        deserialize_connections(data)


def test_connection_on_unserved_port_is_refused() -> None:
    data, _ = serialize_connections([connection(4, port=22)], (), 4096)
    with pytest.raises(ConnectionStateError, match="port that is not served"):
        deserialize_connections(data)
