"""The fast path writes and accepts exactly what the general codec does."""

import msgpack
from hypothesis import given
from hypothesis import strategies as st

from agent.membership.heartbeat_codec import DatagramEncoder, decode_datagram
from protocol.codec import decode, encode
from protocol.errors import ProtocolError
from protocol.messages import Echo, Heartbeat, HeartbeatAnswer
from tests.protocol.strategies import values

MESSAGES = st.one_of(values(Heartbeat), values(HeartbeatAnswer), values(Echo))
ODD_VALUES = (None, True, -1, 7, 2**53 + 1, 2**63, 1.5, float("nan"), float("inf"), "x", b"x", [])


def outcome(parse, data):
    try:
        return repr(parse(data))
    except ProtocolError as error:
        return type(error)


@given(MESSAGES)
def test_fast_codec_matches_general_codec_for_valid_messages(message):
    data = DatagramEncoder().encode(message)

    assert data == encode(message)
    assert decode_datagram(data) == message


def test_fast_decoder_matches_general_decoder_on_malformed_input():
    for message in (
        Heartbeat("c", "a", "a-1", "b", 1, True, 2),
        HeartbeatAnswer("c", "a", "a-1", "b", "b-1", 1, 2, 3, 5.0, 0.0),
    ):
        whole = encode(message)
        items = msgpack.unpackb(whole[1:])
        changed = [
            whole[:1] + msgpack.packb([*items[:at], odd, *items[at + 1 :]])
            for at in range(len(items) + 1)
            for odd in ODD_VALUES
        ]
        for data in (*changed, *(whole[:at] for at in range(len(whole))), b"\2" + whole[1:]):
            assert outcome(decode_datagram, data) == outcome(decode, data)
