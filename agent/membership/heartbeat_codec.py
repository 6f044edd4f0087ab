"""A faster path through `protocol.codec` for heartbeats, on which an idle agent spends its time.

The bytes and the accepted input are the same. Anything unusual goes to the general codec.
"""

import dataclasses
import math
import operator
from collections.abc import Callable

import msgpack  # type: ignore[import-untyped]

from protocol.codec import PROTOCOL_VERSION, decode, encode
from protocol.messages import Heartbeat, HeartbeatAnswer, Message
from protocol.schema import INT_MAX, NUMBER_MAX, STRING_CHARS_MAX

_VERSION = bytes([PROTOCOL_VERSION])
_HEARTBEAT_TAG, _ANSWER_TAG = Heartbeat.__name__, HeartbeatAnswer.__name__
_HEARTBEAT_TYPES = [str, str, str, str, str, int, bool, int]
_ANSWER_TYPES = [str, str, str, str, str, str, int, int, int, float, float]
_LAYOUTS: dict[type, tuple[tuple[str], Callable[[Message], tuple[object, ...]]]] = {
    kind: (
        (kind.__name__,),
        operator.attrgetter(*(field.name for field in dataclasses.fields(kind))),
    )
    for kind in (Heartbeat, HeartbeatAnswer)
}


class DatagramEncoder:
    """Reuses one buffer, so it belongs to one thread."""

    def __init__(self) -> None:
        self._pack = msgpack.Packer(buf_size=STRING_CHARS_MAX).pack

    def encode(self, message: Message) -> bytes:
        """Like `encode`, but trusts heartbeats: their fields come from validated messages."""
        layout = _LAYOUTS.get(type(message))
        if layout is None:
            return encode(message)
        tag, get_fields = layout
        body: bytes = self._pack(tag + get_fields(message))
        return _VERSION + body


def decode_datagram(data: bytes) -> Message:
    """Like `decode`. Raises `ProtocolError` for any invalid input."""
    if data[:1] != _VERSION or len(data) > STRING_CHARS_MAX:
        return decode(data)
    try:
        items = msgpack.unpackb(data[1:])  # allocates no more items than `data` has bytes
    except (ValueError, OverflowError, msgpack.UnpackException):
        return decode(data)
    types = list(map(type, items)) if type(items) is list else None
    if types == _HEARTBEAT_TYPES:
        tag, cluster, sender, incarnation, to, seq, hears_peer, view = items
        if tag == _HEARTBEAT_TAG and seq <= INT_MAX and 0 <= view <= NUMBER_MAX:
            return Heartbeat(cluster, sender, incarnation, to, seq, hears_peer, view)
    elif types == _ANSWER_TYPES:
        (
            tag,
            cluster,
            sender,
            incarnation,
            to,
            to_incarnation,
            seq,
            view,
            votes,
            grant_s,
            witness_s,
        ) = items
        if (
            tag == _ANSWER_TAG
            and seq <= INT_MAX
            and votes <= INT_MAX
            and 0 <= view <= NUMBER_MAX
            and math.isfinite(grant_s + witness_s)
        ):
            return HeartbeatAnswer(
                cluster,
                sender,
                incarnation,
                to,
                to_incarnation,
                seq,
                view,
                votes,
                grant_s,
                witness_s,
            )
    return decode(data)
