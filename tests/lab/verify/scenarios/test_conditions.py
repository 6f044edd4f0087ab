import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.verify.scenarios.conditions import (
    COMPARE,
    AttemptEnded,
    Comparison,
    Condition,
    EventLogged,
    Observation,
    RunsOn,
    Unit,
    evaluate,
    parse_bound,
    parse_conditions,
)

FIGURES = {"rounds": Unit.COUNT, "blackout": Unit.TIME, "sent": Unit.SHARE}
LOST = {"id": 1135, "text": "Node node1 was removed from the active membership."}
SIGHT = Observation({"rounds": 3.0}, {"sql01": ("node2",)}, [LOST], {1: "completed", 2: None})


@pytest.mark.parametrize(
    ("text", "condition"),
    [
        ("blackout < 200ms", Comparison("blackout", "<", 0.2)),
        ("sent >= 40%", Comparison("sent", ">=", 0.4)),
        ("event 1135", EventLogged(1135)),
        ("sql01 on node2", RunsOn("sql01", "node2")),
        ("attempt 2 cancelled", AttemptEnded(2, "cancelled")),
    ],
)
def test_each_condition_is_read_with_its_units(text: str, condition: Condition) -> None:
    assert parse_conditions(text.split(), FIGURES) == ((condition,), len(text.split()))


def test_conditions_are_joined_by_and_and_trailing_words_left_unparsed() -> None:
    words = ["rounds", "=", "3", "and", "event", "1135", "every", "2"]

    conditions, taken = parse_conditions(words, FIGURES)

    assert (len(conditions), words[taken:]) == (2, ["every", "2"])


@pytest.mark.parametrize(
    ("text", "fragment"),
    [
        ("blackuot < 1s", "did you mean 'blackout'"),
        ("blackout < 3", "a duration, such as 200ms"),
        ("sent > 0.4", "a percentage, such as 40%"),
        ("rounds < -1", "expected a number"),
        ("attempt 1 lost", "outcome 'lost'"),
        ("blackout", "invalid condition 'blackout'"),
        ("rounds = 3 and", "invalid condition 'nothing'"),
    ],
)
def test_invalid_condition_error_names_the_expected_form(text: str, fragment: str) -> None:
    with pytest.raises(ValueError, match=fragment.replace("(", r"\(")):
        parse_conditions(text.split(), FIGURES)


@pytest.mark.parametrize(
    ("condition", "held"),
    [
        (Comparison("rounds", "=", 3), True),
        (Comparison("rounds", "<", 3), False),
        (Comparison("blackout", "<", 3), None),
        (EventLogged(1135), True),
        (EventLogged("REMOVED from"), True),
        (EventLogged(1177), False),
        (RunsOn("sql01", "node2"), True),
        (RunsOn("web01", "node2"), False),
        (AttemptEnded(1, "completed"), True),
        (AttemptEnded(2, "completed"), False),
    ],
)
def test_condition_on_an_unmeasured_metric_is_undecided(
    condition: Condition, held: bool | None
) -> None:
    assert evaluate(condition, SIGHT) is held


@given(st.integers(0, 10**6), st.sampled_from(list(COMPARE)))
def test_a_bound_in_seconds_is_the_same_in_milliseconds(millis: int, how: str) -> None:
    first, other = (
        parse_bound(text, Unit.TIME) for text in (f"{millis}ms", f"{millis / 1000:.3f}s")
    )

    assert first == pytest.approx(other)
    assert COMPARE[how](first, first) is (how not in "<>")
