"""The codec round-trips valid messages and rejects everything else with a ProtocolError."""

import enum
import math
import tracemalloc
from dataclasses import dataclass, field, make_dataclass
from typing import Any, NewType

import msgpack  # type: ignore[import-untyped]
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from protocol import codec, schema
from protocol.codec import (
    FRAME_BYTES_MAX,
    MESSAGES,
    PROTOCOL_VERSION,
    Registry,
    decode,
    encode,
    encode_frame,
)
from protocol.errors import (
    BadFrame,
    FrameTooBig,
    FrameTruncated,
    ProtocolError,
    UnknownMessage,
    VersionMismatch,
)
from protocol.messages import Ping
from protocol.names import ClusterId, Term
from protocol.schema import NUMBER_MAX
from tests.protocol.strategies import values

PING = Ping(ClusterId("lab"), Term(3), 17)


class Colour(enum.Enum):
    RED = "red"
    BLUE = "blue"


class Lamp(enum.Flag):
    LEFT = enum.auto()
    RIGHT = enum.auto()


Metres = NewType("Metres", int)


@dataclass(frozen=True, slots=True)
class Leaf:
    length: Metres


@dataclass(frozen=True, slots=True)
class Root:
    """Validates its field in `__post_init__`."""

    depth: int

    def __post_init__(self) -> None:
        if self.depth < 0:
            raise ValueError("a root does not grow upwards")


@dataclass(frozen=True, slots=True)
class Fruit:
    ripe: bool


@dataclass(frozen=True, slots=True)
class Tree:
    """Has a field of every type that the codec supports."""

    count: int = 1
    height: float = 2.5
    name: str = "oak"
    seal: bytes = b"\x00\xff"
    tall: bool = True
    colour: Colour = Colour.RED
    lamps: Lamp = Lamp.LEFT
    leaf: Leaf = Leaf(Metres(3))
    leaves: tuple[Leaf, ...] = (Leaf(Metres(1)), Leaf(Metres(2)))
    pair: tuple[str, int] = ("x", 1)
    note: str | None = None
    best: Leaf | Fruit = Fruit(True)
    rest: Leaf | Fruit | None = None


TREES = Registry((Tree, Leaf, Root))


def wire(*fields: Any, name: str = "Tree", version: int = 1) -> bytes:
    body: bytes = msgpack.packb([name, *fields])
    return version.to_bytes(1, "big") + body


def tree_with(**changed: Any) -> bytes:
    """A tree's bytes with some fields replaced by plain data of one's choice."""
    plain: list[Any] = msgpack.unpackb(TREES.encode(Tree())[1:])
    names = list(Tree.__dataclass_fields__)
    for name, value in changed.items():
        plain[1 + names.index(name)] = value
    return wire(*plain[1:])


def test_two_classes_cannot_share_a_tag():
    with pytest.raises(AssertionError, match="wire tag"):
        Registry((Leaf, make_dataclass("Leaf", ["length"])))


def test_the_bytes_are_version_name_and_fields() -> None:
    assert encode(PING) == b"\x01\x97\xa4Ping\xa3lab\x03\x11\xcb" + bytes(8) + b"\xc2\xc2"
    assert encode_frame(PING) == b"\x00\x00\x00\x18" + encode(PING)


@settings(max_examples=50, deadline=None)
@given(values(Tree))
def test_every_field_type_round_trips(tree: Tree) -> None:
    assert TREES.decode(TREES.encode(tree)) == tree


@pytest.mark.parametrize(
    ("changed", "error_text"),
    [
        ({"count": True}, r"Tree\.count: expected an int, got bool"),
        ({"count": 1.0}, r"Tree\.count: expected an int, got float"),
        ({"count": 2**63}, r"Tree\.count: expected a signed 64-bit int"),
        ({"height": True}, r"Tree\.height: expected a float"),
        ({"height": math.nan}, "finite"),
        ({"height": math.inf}, "finite"),
        ({"name": b"oak"}, r"Tree\.name: expected a str, got bytes"),
        ({"name": "x" * (schema.STRING_CHARS_MAX + 1)}, "characters"),
        ({"seal": "oak"}, "expected bytes"),
        ({"tall": 1}, "expected a bool"),
        ({"colour": "green"}, "a value of Colour"),
        ({"colour": ["red"]}, "a value of Colour"),
        ({"lamps": 4}, "Lamp flags"),
        ({"lamps": -1}, "Lamp flags"),
        ({"lamps": True}, "Lamp flags"),
        ({"leaf": None}, "1 field of Leaf"),
        ({"leaf": [1, 2]}, "1 field of Leaf"),
        ({"leaves": [[1], ["2"]]}, r"Tree\.leaves: Leaf\.length: expected an int"),
        ({"leaves": 3}, "expected a list"),
        ({"pair": ["x"]}, "a list of 2"),
        ({"pair": ["x", 1, 1]}, "a list of 2"),
        ({"note": 3}, "expected a str"),
        ({"best": ["Nut", 1]}, "one of Leaf, Fruit"),
        ({"best": None}, "one of Leaf, Fruit"),
        ({"best": [["Leaf"], 1]}, "one of Leaf, Fruit"),
        ({"best": []}, "one of Leaf, Fruit"),
        ({"rest": ["Leaf"]}, "1 field of Leaf"),
    ],
)
def test_error_names_field_of_wrong_type(changed: dict[str, Any], error_text: str) -> None:
    with pytest.raises(BadFrame, match=error_text):
        TREES.decode(tree_with(**changed))


def test_post_init_validation_error_becomes_bad_frame() -> None:
    with pytest.raises(BadFrame, match="Root: a root does not grow upwards"):
        TREES.decode(wire(-1, name="Root"))


def test_an_int_is_taken_for_a_float() -> None:
    height = TREES.decode(tree_with(height=3)).height

    assert height == 3.0
    assert type(height) is float


@pytest.mark.parametrize("fields", [(), (1,), ("lab", 3), ("lab", 3, 17, 4.0, True, True, 5)])
def test_missing_and_extra_fields_are_refused(fields: tuple[Any, ...]) -> None:
    with pytest.raises(BadFrame, match="6 fields of Ping"):
        decode(wire(*fields, name="Ping"))


@pytest.mark.parametrize("name", ["Pong2", "Timing", "", "x" * 1000])
def test_an_unknown_name_is_an_unknown_message(name: str) -> None:
    with pytest.raises(UnknownMessage):
        decode(wire(name=name))


@pytest.mark.parametrize("plain", [None, 1, "Ping", [], [1], [None], [["Ping"]], [b"Ping"]])
def test_a_body_that_is_not_a_named_list_is_refused(plain: Any) -> None:
    with pytest.raises(BadFrame):
        decode(b"\x01" + msgpack.packb(plain))


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"\xc1",  # never used in msgpack
        b"\xdd\xff\xff\xff\xff",  # a list of 4 billion
        b"\xdb\xff\xff\xff\xff",  # a text of 4 GiB
        b"\xc6\xff\xff\xff\xff",  # bytes of 4 GiB
        b"\xdf\xff\xff\xff\xff",  # a map of 4 billion
        b"\x81\x01\x02",  # a map at all
        b"\xd4\x00\x00",  # an extension
        b"\xd6\xff\x00\x00\x00\x00",  # a timestamp
        b"\x91" * 2000,  # deeper than any message
        b"\x91\xa1\xff",  # no UTF-8
        encode(PING)[1:] + b"\x00",  # more than the message
        encode(PING)[1:-1],  # less than the message
    ],
)
def test_malformed_or_unsupported_msgpack_is_refused(body: bytes) -> None:
    with pytest.raises(BadFrame):
        decode(b"\x01" + body)


def test_a_hostile_frame_costs_little_memory() -> None:
    nested = b"\x01" + b"\xdc\x10\x00" * ((FRAME_BYTES_MAX - 1) // 3)  # lists of 4096 lists of...
    tracemalloc.start()
    try:
        with pytest.raises(BadFrame):
            decode(nested)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert peak_bytes < 40 * 1024 * 1024


def test_a_tuple_longer_than_its_limit_is_refused_both_ways() -> None:
    leaves = (Leaf(Metres(1)),) * schema.ITEMS_MAX
    assert TREES.decode(TREES.encode(Tree(leaves=leaves))) == Tree(leaves=leaves)

    with pytest.raises(BadFrame, match="at most 4096 items"):
        TREES.encode(Tree(leaves=(*leaves, Leaf(Metres(1)))))
    with pytest.raises(BadFrame):
        TREES.decode(tree_with(leaves=[[1]] * (schema.ITEMS_MAX + 1)))


def test_empty_input_is_a_truncated_frame() -> None:
    with pytest.raises(FrameTruncated):
        decode(b"")


@pytest.mark.parametrize("version", [0, PROTOCOL_VERSION + 1, 255])
def test_unsupported_version_error_names_both_sides_versions(version: int) -> None:
    spoken = f"version {version}, this side supports {PROTOCOL_VERSION}"

    with pytest.raises(VersionMismatch, match=spoken):
        decode(wire("lab", 3, 17, name="Ping", version=version))


@pytest.mark.parametrize(
    "message",
    [
        Ping(ClusterId("lab"), Term(True), 17),
        Ping(ClusterId("lab"), Term(2**63), 17),
        Ping(ClusterId("\ud800"), Term(3), 17),
        Ping(ClusterId("x" * 5000), Term(3), 17),
    ],
)
def test_encode_refuses_values_that_decode_would_refuse(message: Ping) -> None:
    with pytest.raises(BadFrame, match="Ping"):
        encode(message)


def test_encoding_unregistered_type_is_refused() -> None:
    with pytest.raises(UnknownMessage, match="Leaf is not a message"):
        MESSAGES.encode(Leaf(Metres(1)))


def test_a_message_larger_than_a_frame_is_refused_by_its_sender() -> None:
    @dataclass(frozen=True, slots=True)
    class Bag:
        stones: tuple[bytes, ...]

    bags = Registry((Bag,))
    stone = bytes(schema.BYTES_MAX)

    with pytest.raises(FrameTooBig, match="split it"):
        bags.encode(Bag((stone,) * 16))
    assert bags.decode(bags.encode(Bag((stone,) * 15))) == Bag((stone,) * 15)


def test_a_datagram_larger_than_a_frame_is_refused() -> None:
    with pytest.raises(FrameTooBig):
        decode(b"\x01" + bytes(FRAME_BYTES_MAX))


@pytest.mark.parametrize("hint", [dict[str, int], list[int], int | str, object, Any])
def test_unsupported_type_is_refused_when_building_serializer(hint: Any) -> None:
    with pytest.raises(TypeError):
        schema.Schema().serializer(hint)


@settings(max_examples=500, deadline=None)
@given(st.binary(max_size=200))
def test_random_bytes_raise_only_protocol_error(body: bytes) -> None:
    for data in (body, b"\x01" + body):
        with pytest.raises(ProtocolError):
            decode(data)


scalars = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-(2**63), 2**64 - 1),
    st.floats(),
    st.text(max_size=10),
    st.binary(max_size=10),
)
plain_data = scalars | st.lists(scalars | st.lists(scalars, max_size=6), max_size=6)


@settings(max_examples=100, deadline=None)
@given(st.sampled_from(MESSAGES.kinds), st.lists(plain_data, max_size=16))
def test_valid_tag_with_random_fields_decodes_or_raises_protocol_error(
    kind: type, fields: list[Any]
) -> None:
    try:
        message = decode(wire(*fields, name=kind.__name__))
    except ProtocolError:
        return
    assert type(message) is kind


@settings(max_examples=150, deadline=None)
@given(st.data())
def test_a_flipped_byte_gives_a_message_or_a_protocol_error(data: st.DataObject) -> None:
    kind = data.draw(st.sampled_from(MESSAGES.kinds))
    good = bytearray(encode(data.draw(values(kind))))
    good[data.draw(st.integers(0, len(good) - 1))] = data.draw(st.integers(0, 255))

    try:
        message = decode(bytes(good))
    except ProtocolError:
        return
    assert codec.decode(encode(message)) == message


@pytest.mark.parametrize("number", [-1, NUMBER_MAX + 1])
def test_term_outside_number_range_is_refused(number: int) -> None:
    plain = msgpack.packb(["Ping", "lab", number, 17, 0.0, False, False])

    with pytest.raises(BadFrame, match=r"Ping\.term: expected a number from 0 to"):
        decode(b"\x01" + plain)
    with pytest.raises(BadFrame):
        encode(Ping(ClusterId("lab"), Term(number), 17))
    assert encode(Ping(ClusterId("lab"), Term(NUMBER_MAX), 2**63 - 1))


def test_optional_fields_are_sent_only_when_they_are_set() -> None:
    @dataclass(frozen=True)
    class Order:
        name: str
        keep: tuple[str, ...] = field(default=(), metadata={"optional": True})
        is_file: bool = field(default=False, metadata={"optional": True})

    serializer = schema.Schema().serializer(Order)
    for order, plain in (
        (Order("a"), ["a"]),
        (Order("a", ("b",)), ["a", ["b"]]),
        (Order("a", is_file=True), ["a", [], True]),
    ):
        assert serializer.pack(order) == plain
        assert serializer.unpack(plain) == order
    for malformed in ([], ["a", [], True, 1], ["a", 7]):
        with pytest.raises(BadFrame):
            serializer.unpack(malformed)
