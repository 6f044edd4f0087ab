import pytest

from lab.verify.checker.record import Event, Guest, InvalidRecord, read_record, serialize_line
from tests.lab.verify.checker.lines import runs

GUEST = runs("node1", 1.0, 2.0)[0]


def test_lines_round_trip_and_get_line_numbers() -> None:
    (first, second) = read_record([serialize_line(GUEST), serialize_line(GUEST)]).lines_of(Guest)

    assert (first.number, second.number) == (1, 2)
    assert serialize_line(second) == serialize_line(GUEST)


def test_event_log_can_be_read_as_a_record() -> None:
    (event,) = read_record(
        ['{"index": 3, "at": 5.5, "id": 1201, "level": "info", "vm": "vm1", "text": "..."}\n']
    ).lines_of(Event)

    assert (event.id, event.vm, event.at) == (1201, "vm1", 5.5)


def test_the_last_line_may_be_torn() -> None:
    record = read_record([serialize_line(GUEST), serialize_line(GUEST)[:-20]])

    assert len(record.lines) == 1


@pytest.mark.parametrize(
    ("text", "fragment"),
    [
        ([], "empty"),
        (["nonsense\n"], "line 1 is not valid JSON"),
        (["nonsense", serialize_line(GUEST)], "line 1 is not valid JSON"),
        (["3\n"], "not a JSON object"),
        (['{"what": "weather", "at": 1}\n'], "'weather': expected one of lab, guest"),
        ([serialize_line(GUEST), '{"what": "leader", "at": 1, "name": "c1"}\n'], "line 2, term: "),
        (
            ['{"what": "lab", "at": 1, "format": 2}\n'],
            "format version 2, but this hvlab supports up to 1",
        ),
    ],
)
def test_invalid_record_is_rejected_with_the_line_number(text: list[str], fragment: str) -> None:
    with pytest.raises(InvalidRecord, match=fragment):
        read_record(text)
