"""Message encoding and decoding, without I/O. Field encodings are in protocol/schema.py.

```text
frame     4 bytes   length of what follows, big-endian, at most FRAME_BYTES_MAX
          1 byte    protocol version
          rest      msgpack list: the message's wire tag, then its fields in order
datagram            the same without the length
```

A `Hello` is preceded by RELEASE_MARK, a length byte and the sender's release. One cluster runs one
release, so the `Hello` of another is refused before its fields are decoded.

The version byte precedes the msgpack data, so a
mismatch can be reported even if the peer uses another encoding. Decoding arbitrary bytes either
returns a message or raises `ProtocolError`.
"""

import re
import struct
from typing import Any, cast, get_args

import msgpack  # type: ignore[import-untyped]

from protocol.errors import (
    BadFrame,
    FrameTooBig,
    FrameTruncated,
    OtherRelease,
    UnknownMessage,
    VersionMismatch,
)
from protocol.messages import Hello, Message
from protocol.schema import BYTES_MAX, ITEMS_MAX, STRING_CHARS_MAX, Schema
from protocol.version import VERSION, describe_other_release

PROTOCOL_VERSION = 1

FRAME_BYTES_MAX = 1024 * 1024
"""Excludes the length prefix. Senders split larger content; memory pages use a separate format."""

LENGTH = struct.Struct(">I")

RELEASE_MARK = 10
"""Stands where a version would, so a coordinator up to 0.9.0 logs that it needs an upgrade."""

_OWN_RELEASE = bytes([RELEASE_MARK, len(VERSION)]) + VERSION.encode()
_HELLO_TAG = msgpack.packb("Hello")
_HELLO_TAG_END = 4 + len(_HELLO_TAG)  # after the version, and a list's header of up to 3 bytes
_NODE_CHARS_MAX = 64

_MSGPACK_ERRORS = (ValueError, OverflowError, msgpack.UnpackException)


class Registry:
    """Serialisers for the message classes `kinds`."""

    def __init__(self, kinds: tuple[type, ...]) -> None:
        self.kinds = kinds
        self._packs, self._unpacks = Schema().tagged(kinds)

    def encode(self, message: object) -> bytes:
        """Encode `message` as a datagram."""
        pack = self._packs.get(type(message))
        if pack is None:
            raise UnknownMessage(f"{type(message).__name__} is not a message")
        try:
            body: bytes = msgpack.packb(pack(message))
        except _MSGPACK_ERRORS as exc:  # e.g. a string with lone surrogates
            raise BadFrame(f"cannot encode {type(message).__name__}: {exc}") from exc
        if len(body) >= FRAME_BYTES_MAX:
            raise FrameTooBig(
                f"{type(message).__name__} has {len(body)} bytes, but the frame limit is "
                f"{FRAME_BYTES_MAX}: split it"
            )
        return PROTOCOL_VERSION.to_bytes(1, "big") + body

    def decode(self, data: bytes) -> Any:
        """Decode a datagram, or a frame without its length prefix."""
        if not data:
            raise FrameTruncated("empty frame")
        if data[0] != PROTOCOL_VERSION:
            raise VersionMismatch(
                f"the peer uses protocol version {data[0]}, this side supports "
                f"{PROTOCOL_VERSION}: upgrade the older one"
            )
        if len(data) > FRAME_BYTES_MAX:
            raise FrameTooBig(f"frame of {len(data)} bytes exceeds the limit of {FRAME_BYTES_MAX}")
        plain = _unpack_untrusted(data[1:])
        if type(plain) is not list or not plain or type(plain[0]) is not str:
            raise BadFrame("expected a list that starts with a message tag")
        unpack = self._unpacks.get(plain[0])
        if unpack is None:
            raise UnknownMessage(f"unknown message {plain[0][:40]!r}")
        return unpack(plain)


def _unpack_untrusted(body: bytes) -> Any:
    """Unpack untrusted msgpack, bounding every length before anything is allocated."""
    try:
        return msgpack.unpackb(
            body,
            max_str_len=4 * STRING_CHARS_MAX,
            max_bin_len=BYTES_MAX,
            # Each item takes at least a byte, so a short frame cannot force a large allocation.
            max_array_len=min(ITEMS_MAX, len(body)),
            max_map_len=0,
            max_ext_len=0,
        )
    except _MSGPACK_ERRORS as exc:
        # The exception text may quote the untrusted bytes, so report only its type.
        raise BadFrame(f"invalid msgpack: {type(exc).__name__}") from exc


MESSAGES = Registry(get_args(Message))


def encode(message: Message) -> bytes:
    """Encode `message` as a datagram: version and body, after the release if it is a `Hello`."""
    data = MESSAGES.encode(message)
    return _OWN_RELEASE + data if isinstance(message, Hello) else data


def decode(data: bytes) -> Message:
    """Decode a datagram. Raises `ProtocolError` for any invalid input."""
    if data.startswith(_OWN_RELEASE):
        return cast(Message, MESSAGES.decode(data[len(_OWN_RELEASE) :]))
    if len(data) > 1 and data[0] == RELEASE_MARK:
        end = 2 + data[1]
        release = re.sub(r"[^\w.+-]", "?", data[2:end].decode("latin-1"), flags=re.ASCII)
        _refuse_hello(data[end:], release)
    elif _HELLO_TAG in data[:_HELLO_TAG_END]:
        _refuse_hello(data, None)
    return cast(Message, MESSAGES.decode(data))


def _refuse_hello(data: bytes, release: str | None) -> None:
    """Raise `OtherRelease` if `data` is a `Hello`. In every release it begins with the node."""
    match _unpack_untrusted(data[1:]):
        case ["Hello", str(node), *_]:
            name = re.sub(r"[^\w.-]", "?", node[:_NODE_CHARS_MAX])
            raise OtherRelease(name, describe_other_release(release, "the coordinator"))


def encode_frame(message: Message) -> bytes:
    """Encode `message` for a byte stream: length, version and body."""
    data = encode(message)
    return LENGTH.pack(len(data)) + data
