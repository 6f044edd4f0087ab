"""The history recorded for a simulated run, in addition to its log."""

import pytest

from lab.verify.checker.disruptions import find_disruptions, find_unobserved
from lab.verify.checker.record import Record
from lab.verify.recording.simulated import SimRecorder
from lab.verify.scenarios.history import History
from lab.verify.scenarios.metrics import summarize
from lab.verify.scenarios.script import parse
from lab.verify.scenarios.simulated.runner import SimScenarioRunner


def played(text: str) -> tuple[str, History]:
    runner = SimScenarioRunner(parse(text))
    return runner.run(), runner.history()


def test_a_guest_that_migrates_has_a_span_on_each_node_and_the_gap_is_its_blackout() -> None:
    _, history = played("0 vm a on node1\n5 migrate a to node2")

    first, second = history.spans
    (attempt,) = history.attempts
    assert (first.node, first.epoch, second.node, second.epoch) == ("node1", 1, "node2", 2)
    assert abs(second.began_s - first.ended_s - attempt["blackout_s"]) < 0.01
    assert summarize(history).metrics["restarts"] == 0


def test_guest_span_ends_at_lease_expiry_not_at_observation() -> None:
    """Expiry needs no event; a partitioned node's lease ends within 6 s."""
    _, history = played("0 vm a on node1\n5 isolate node1\n60 heal node1")

    first, second = history.spans[:2]
    assert 5.0 < first.ended_s <= 11.0
    assert first.ended_s < second.began_s


def test_trigger_injects_a_fault_in_the_middle_of_a_round() -> None:
    log, history = played(
        "0 vm a on node1\n5 migrate a to node2\nwhen round = 1 and sent > 40%: kill node2\n"
        "40 restart node2"
    )

    assert "# kill node2" in log
    (attempt,) = history.attempts
    assert len(attempt["rounds"]) == 1, "the round that was under way is no round that ended"


def test_probabilistic_triggers_are_determined_by_the_seed() -> None:
    text = "0 vm a on node1\nwhen event 1201 times 9 chance 50%: kill-guest a\n30 sync"
    logs = [SimScenarioRunner(parse(text), seed).run() for seed in (1, 1, 2, 3, 4)]

    assert logs[0] == logs[1]
    assert len({log.count("# kill-guest") for log in logs}) > 1


def test_fault_without_effect_is_reported() -> None:
    runner = SimScenarioRunner(parse("5 kill node1\nwhen event 9999: kill node2\n40 restart node1"))
    runner.run()

    assert [words for words, _ in runner.ineffective_commands()] == ["line 2: kill node2"]


@pytest.mark.parametrize(
    ("lines", "kind", "cause", "has_ended"),
    [
        ("5 migrate a to node2", "pause", "migration", True),
        ("5 pause node1\n6 unpause node1", "pause", "frozen", True),
        ("5 save a\n9 start a", "pause", "save", True),
        ("5 stop a", "restart", "stop", False),
        ("5 kill node1", "restart", "node-down", True),
        ("5 isolate node1", "restart", "lease-expired", True),
        ("5 kill node1\n5 kill node2", "restart", "node-down", False),
    ],
)
def test_scenario_and_its_record_have_the_same_account(lines, kind, cause, has_ended) -> None:
    runner = SimScenarioRunner(parse(f"with until settled\n0 vm a on node1\n{lines}"))
    written = []
    recorder = SimRecorder(runner.cluster, written.append)
    runner.run()
    recorder.end(settle_s=0)

    (of_scenario,) = runner.history().disruptions
    (of_record,) = find_disruptions(Record(written))
    assert of_scenario.kind == of_record.kind == kind
    assert of_scenario.cause == of_record.cause == cause
    assert of_scenario.has_ended == of_record.has_ended == has_ended
    assert of_scenario.length_s == pytest.approx(of_record.length_s)
    assert find_unobserved(Record(written)) == {}
