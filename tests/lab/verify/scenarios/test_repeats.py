from lab.verify.scenarios.conditions import Observation
from lab.verify.scenarios.repeats import RepeatingTriggers
from lab.verify.scenarios.script import parse

SCRIPT = parse("""when event 1 times 3 chance 50%: kill-guest a
when members = 2: kill-guest b
60 look
""")
OFTEN, ONCE, LOOK = SCRIPT.lines


def with_events(count: int) -> Observation:
    return Observation({}, {}, [{"id": 1, "text": ""}] * count, {})


def test_repeating_triggers_fire_the_same_for_batched_and_single_events() -> None:
    for seed in range(10):
        one_by_one, at_once = (RepeatingTriggers(SCRIPT.lines, (), seed) for _ in range(2))
        due = [line for count in range(1, 21) for line in one_by_one.due(with_events(count))]

        assert due == at_once.due(with_events(20)) == [OFTEN] * 3
        assert at_once.due(with_events(20)) == []


def test_line_waits_until_triggers_fired_as_often_as_in_simulation() -> None:
    repeats = RepeatingTriggers(SCRIPT.lines, (OFTEN, OFTEN, ONCE, LOOK, OFTEN), seed=0)

    assert not repeats.are_done(LOOK)
    count = 0
    while not repeats.are_done(LOOK):
        repeats.due(with_events(count := count + 1))

    assert not repeats.are_done(None)
    repeats.due(with_events(count + 20))
    assert repeats.are_done(None)
