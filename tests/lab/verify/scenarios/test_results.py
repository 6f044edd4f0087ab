import junitparser
import pytest

from lab.verify.checker.evidence import Evidence
from lab.verify.scenarios.expectations import ExpectationResult, Verdict
from lab.verify.scenarios.results import ScenarioResult, as_junit, worst_verdict
from lab.verify.scenarios.script import parse

PASS, FAIL, OPEN = Verdict.PASS, Verdict.FAIL, Verdict.INCONCLUSIVE
EVIDENCE = {
    PASS: [Evidence(subject="a", examined=1, unit="spans")],
    FAIL: [Evidence(subject="a", examined=1, unit="spans", violations=1)],
    OPEN: [],
}


def played(name: str, *verdicts: Verdict) -> ScenarioResult:
    judged = tuple(
        ExpectationResult(f"gap < {n}s", EVIDENCE[verdict], "<9 s>")
        for n, verdict in enumerate(verdicts, 1)
    )
    return ScenarioResult(
        name, parse("# Well."), "simulated", judged, None, "   0.000 # kill a\n", 1.5
    )


@pytest.mark.parametrize(
    ("verdicts", "verdict"),
    [((), OPEN), ((PASS, PASS), PASS), ((PASS, OPEN), OPEN), ((OPEN, FAIL, PASS), FAIL)],
)
def test_worst_verdict_ranks_fail_over_inconclusive_over_pass(
    verdicts: tuple[Verdict, ...], verdict: Verdict
) -> None:
    assert worst_verdict(verdicts) is verdict


def test_junit_xml_reports_failed_and_inconclusive_scenarios() -> None:
    text = as_junit([played("good", PASS), played("bad", FAIL, PASS), played("vague", OPEN)])

    (suite,) = junitparser.JUnitXml.fromstring(text.encode())
    cases = {case.name: [type(outcome).__name__ for outcome in case.result] for case in suite}
    assert cases == {"good": [], "bad": ["Failure"], "vague": ["Error"]}
    assert (suite.tests, suite.failures, suite.errors) == (3, 1, 1)
    assert "gap &lt; 1s: &lt;9 s&gt;" in text
