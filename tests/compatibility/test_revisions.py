"""Every part of a message is either in a release's pinned samples, or declares a later revision."""

import dataclasses
import enum
import json
import typing
from dataclasses import dataclass, field

import pytest

from agent.witness.record import WitnessRecord
from protocol.codec import MESSAGES, encode
from protocol.messages import FromAgent, Hello, Message, ToAgent
from protocol.messages.migration import UNKNOWN_ATTEMPT
from protocol.names import POWERED_OFF
from protocol.revisions import (
    BASE_REVISION,
    PROTOCOL_REVISION,
    added_in,
    newest_revision,
    revision_of,
)
from protocol.schema import wire_tag
from tests.compatibility import wire
from tests.compatibility.pins import NEWEST, PEERS, RELEASES, REVISIONS, added_by


def sent_fields(kind):
    return [each for each in dataclasses.fields(kind) if each.metadata.get("sent", True)]


def declared_parts(hint, revision, place="message"):
    """Yield the fields, types and enum values that the code would send to a peer of `revision`."""
    if isinstance(hint, typing.NewType):
        yield from declared_parts(hint.__supertype__, revision, place)
    elif arguments := typing.get_args(hint):
        for argument in set(arguments) - {...}:
            yield from declared_parts(argument, revision, place)
    elif isinstance(hint, enum.EnumType):
        names = [member.name for member in hint if revision_of(hint, member.name) <= revision]
        yield from (f"{place} = {name}" for name in names)
    elif revision_of(hint) <= revision:
        yield f"{place}: {hint.__name__}"
        for each in sent_fields(hint) if dataclasses.is_dataclass(hint) else ():
            if revision_of(hint, each.name) <= revision:
                inner = typing.get_type_hints(hint)[each.name]
                yield from declared_parts(inner, revision, f"{hint.__name__}.{each.name}")


def sampled_parts(value, plain, place="message"):
    """Yield the same for a released sample, which is `plain` on the wire and decodes as `value`."""
    if isinstance(value, tuple):
        for item, packed in zip(value, plain, strict=True):
            yield from sampled_parts(item, packed, place)
    elif isinstance(value, enum.Enum):
        yield f"{place} = {value.name}"
    elif dataclasses.is_dataclass(value):
        kind = type(value)
        yield f"{place}: {kind.__name__}"
        items = plain[1:] if plain[:1] == [wire_tag(kind)] else plain
        for each, packed in zip(sent_fields(kind), items, strict=False):
            inner = f"{kind.__name__}.{each.name}"
            yield from sampled_parts(getattr(value, each.name), packed, inner)
            is_omitted = each.metadata.get("optional")  # so no sample may show its default
            if is_omitted and isinstance(each.default, enum.Enum | None):
                yield from sampled_parts(each.default, None, inner)
    else:
        yield f"{place}: {type(plain if isinstance(value, float) else value).__name__}"


def released_parts(release):
    releases = list(RELEASES)
    return {
        part
        for earlier in releases[: releases.index(release) + 1]
        for line in added_by("wire-messages", earlier)
        for part in sampled_parts(wire.from_line(line), json.loads(line))
    }


@pytest.mark.parametrize("release", PEERS)
def test_declared_revisions_match_the_messages_of_the_release(release):
    declared = set(declared_parts(Message, REVISIONS[release]))
    released = released_parts(release)

    assert sorted(declared - released) == [], "declare their revision: see protocol/revisions.py"
    assert sorted(released - declared) == [], "the release has these: their revision is too high"


def test_nothing_is_declared_for_a_future_revision():
    assert newest_revision(Message) <= PROTOCOL_REVISION


def test_revision_is_raised_once_in_a_release():
    assert PROTOCOL_REVISION - REVISIONS[NEWEST] in (0, 1)


def test_only_the_control_link_has_additions():
    """Other links never learn their peer's revision, so they could not send an addition.

    The first one that needs it must get the revision from the coordinator, and pass it to the
    codec. Heartbeats must then leave the fast path of `heartbeat_codec.py` too.
    """
    others = set(MESSAGES.kinds) - set(typing.get_args(FromAgent | ToAgent))

    assert [kind for kind in others if newest_revision(kind) > BASE_REVISION] == []


def test_reasons_that_released_programs_compare_keep_their_words():
    assert UNKNOWN_ATTEMPT == "unknown attempt"
    assert POWERED_OFF == "The guest powered off."


def test_witness_record_has_no_additions():
    """It contains types of the messages, and nodes of every release read it."""
    assert newest_revision(WitnessRecord) == BASE_REVISION


def test_any_hello_can_be_sent_before_the_coordinator_has_answered():
    assert all(encode(hello) for hello in wire.samples(Hello))


def test_undeclared_field_value_and_message_are_noticed():
    class Colour(enum.Enum):
        wire_revisions = enum.nonmember({"GREEN": 3})
        RED = "red"
        BLUE = "blue"
        GREEN = "green"

    @dataclass
    class Paint:
        colour: Colour
        coats: int = field(default=1, metadata={"optional": True})
        gloss: int = field(default=0, metadata=added_in(3))

    @dataclass
    class Strip: ...

    declared = set(declared_parts(Paint | Strip, 2))
    released = set(sampled_parts(Paint(Colour.RED), ["Paint", "red"]))

    assert declared - released == {"Paint.colour = BLUE", "Paint.coats: int", "message: Strip"}
