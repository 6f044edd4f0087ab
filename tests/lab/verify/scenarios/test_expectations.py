import pytest

from lab.verify.checker.evidence import Evidence
from lab.verify.scenarios.conditions import Observation, Sample
from lab.verify.scenarios.expectations import Verdict, check_expectation, parse_expectation

LOST = {"id": 1135, "text": "Node node1 was removed."}
SEEN = Evidence(subject="a", examined=2, unit="spans")
SIGHT = Observation(
    metrics={"gap": 0.25, "false-downs": 0.0},
    running_on={"a": ("node2",)},
    events=[LOST],
    outcomes={1: "failed"},
    samples={"gap": [Sample(SEEN, 0.25)], "false-downs": [Sample(SEEN, 0.0)]},
    events_read=1,
    vms=["a"],
)


@pytest.mark.parametrize(
    ("text", "verdict", "observed"),
    [
        ("gap < 1s", Verdict.PASS, "250 ms"),
        ("gap < 200ms", Verdict.FAIL, "250 ms"),
        ("blackout < 1s", Verdict.INCONCLUSIVE, "nothing to measure"),
        ("event 1135", Verdict.PASS, "1"),
        ("no event 1135", Verdict.FAIL, "1"),
        ("no event 1177", Verdict.PASS, "0"),
        ("no event 11350", Verdict.INCONCLUSIVE, "no event 11350"),
        ("no false down", Verdict.PASS, "0"),
        ("a on node2", Verdict.PASS, "a runs on node2"),
        ("a on node1", Verdict.FAIL, "a runs on node2"),
        ("attempt 1 completed", Verdict.FAIL, "attempt 1: failed"),
        ("attempt 2 completed", Verdict.FAIL, "attempt 2: not ended"),
    ],
)
def test_expectation_verdict_includes_the_observed_value(
    text: str, verdict: Verdict, observed: str
) -> None:
    judged = check_expectation(parse_expectation(text.split(), text, 1), SIGHT)

    assert (judged.text, judged.verdict) == (text, verdict)
    assert observed in judged.observed


@pytest.mark.parametrize("text", ["gap < 1s and event 1", "gap < 1s often", "no gap < 1s at all"])
def test_multiple_expectations_on_one_line_are_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="one expectation per line"):
        parse_expectation(text.split(), text, 1)
