"""An older peer gets a message without its advisory additions, or the sender gets an error."""

import enum
from dataclasses import dataclass, field
from typing import ClassVar

import msgpack
import pytest

from protocol.codec import Registry
from protocol.errors import PeerTooOld
from protocol.revisions import added_in, for_peer, revision_used


class Colour(enum.Enum):
    wire_revisions = enum.nonmember({"BLUE": 4})
    RED = "red"
    BLUE = "blue"


class Finish(enum.Flag):
    wire_revisions = enum.nonmember({"WAXED": 4})
    SANDED = 1
    WAXED = 2


@dataclass(frozen=True)
class Coat:
    colour: Colour = Colour.RED
    finish: Finish = Finish.SANDED
    dried_s: int = field(default=0, metadata=added_in(3, advisory=True))
    is_glossy: bool = field(default=False, metadata=added_in(4))


@dataclass(frozen=True)
class Primer:
    wire_revision: ClassVar[int] = 4


@dataclass(frozen=True)
class Paint:
    coats: tuple[Coat | Primer, ...]


@pytest.mark.parametrize(("revision", "tail"), [(2, []), (3, [60]), (4, [60]), (5, [60])])
def test_nested_advisory_field_reaches_only_peers_that_have_it(revision, tail):
    message = for_peer(Paint((Coat(dried_s=60),)), revision)

    frame = Registry((Paint,), version=1, oldest=1).encode(message)

    assert msgpack.unpackb(frame[1:]) == ["Paint", [["Coat", "red", 1, *tail]]]


@pytest.mark.parametrize(
    ("message", "named"),
    [
        (Primer(), "Primer"),
        (Paint((Primer(),)), "Primer"),
        (Paint((Coat(is_glossy=True),)), "Coat.is_glossy"),
        (Paint((Coat(colour=Colour.BLUE),)), "Colour.BLUE"),
        (Paint((Coat(finish=Finish.SANDED | Finish.WAXED),)), "Finish.WAXED"),
    ],
)
def test_any_other_addition_is_an_error_for_an_older_peer(message, named):
    assert for_peer(message, 4) is message
    with pytest.raises(PeerTooOld, match=named):
        for_peer(message, 3)


@pytest.mark.parametrize(
    ("message", "revision"), [(Coat(), 2), (Coat(dried_s=1), 3), (Primer(), 4)]
)
def test_only_what_was_sent_shows_a_revision(message, revision):
    assert revision_used(message) == revision
