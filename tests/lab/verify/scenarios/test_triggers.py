import itertools
from collections.abc import Iterable

import pytest

from lab.verify.scenarios.conditions import Observation
from lab.verify.scenarios.triggers import TriggerMonitor, parse_trigger

NOTHING = Observation({}, {}, [], {})
LOST = Observation({}, {}, [{"id": 1135, "text": "lost"}], {})


def members(count: int) -> Observation:
    return Observation({"members": float(count)}, {}, [], {})


def moments(text: str, sights: Iterable[Observation], draws: Iterable[float] = ()) -> list[bool]:
    draw = iter(draws)
    watch = TriggerMonitor(parse_trigger(text.split()), lambda: next(draw, 0.0))
    return [watch.should_fire(sight) for sight in sights]


def test_state_condition_is_edge_triggered() -> None:
    sights = [members(3), members(2), members(2), members(3), members(2)]

    assert moments("members = 2 times 9", sights) == [False, True, False, False, True]


def test_each_event_fires_the_trigger_up_to_its_limit() -> None:
    assert moments("event 1135 times 2", [LOST, LOST, LOST]) == [True, True, False]


def test_every_2_fires_on_even_occurrences() -> None:
    sights = [LOST, NOTHING, LOST, LOST, LOST]

    assert moments("event 1135 every 2 times 9", sights) == [False, False, True, False, True]


def test_chance_is_drawn_only_when_the_condition_fires() -> None:
    sights = [NOTHING, LOST, LOST, LOST]

    came = moments("event 1135 chance 50% times 9", sights, draws=[0.7, 0.2, 0.5])

    assert came == [False, False, True, False]


def test_all_conditions_must_hold_in_the_same_observation() -> None:
    both = Observation({"round": 3.0, "sent": 0.5}, {}, [], {})
    shares = [Observation({"round": 2.0, "sent": 0.5}, {}, [], {}), NOTHING, both]

    assert moments("round = 3 and sent > 40%", shares) == [False, False, True]


def test_trigger_is_one_shot_unless_repeated() -> None:
    plain = [parse_trigger(f"event 1{more}".split()).is_one_shot for more in ("", " times 2")]

    assert plain == [True, False]


@pytest.mark.parametrize(
    ("text", "fragment"),
    [
        ("event 1 evry 2", "'evry' after a condition: did you mean 'every'"),
        ("event 1 every", "invalid bound ''"),
        ("event 1 times 0", "never fire"),
        ("event 1 chance 2", "a percentage"),
        ("blackout < 1s", "unknown metric 'blackout'"),
    ],
)
def test_invalid_trigger_error_names_the_problem(text: str, fragment: str) -> None:
    with pytest.raises(ValueError, match=fragment):
        parse_trigger(text.split())


def test_trigger_without_chance_fires_regardless_of_the_draw() -> None:
    draws = itertools.repeat(0.999999)

    assert moments("event 1135", [LOST], draws) == [True]
