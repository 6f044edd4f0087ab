"""Scenario results, and their export as JSON data and JUnit XML."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import junitparser

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_OK
from lab.verify.scenarios.expectations import ExpectationResult, Verdict
from lab.verify.scenarios.history import History
from lab.verify.scenarios.lab_state import LabState
from lab.verify.scenarios.script import Line, Script

EXIT_CODES = {
    Verdict.PASS: EXIT_OK,
    Verdict.FAIL: EXIT_FAILED,
    Verdict.INCONCLUSIVE: EXIT_INCONCLUSIVE,
}


@dataclass(frozen=True, slots=True)
class ScenarioResult:
    """The result of one script on one fabric.

    `name` is the path as given, and `seconds` is wall-clock time.
    """

    name: str
    script: Script
    fabric: str
    expectations: tuple[ExpectationResult, ...]
    history: History | None
    """None if the run did not finish."""

    log: str
    seconds: float

    @property
    def verdict(self) -> Verdict:
        return worst_verdict(expectation.verdict for expectation in self.expectations)

    def to_json(self) -> dict[str, Any]:
        return {
            "script": self.name,
            "description": self.script.description,
            "verdict": self.verdict.value,
            "seconds": round(self.seconds, 1),
            "expected": [
                {
                    "words": expectation.text,
                    "verdict": expectation.verdict.value,
                    "found": expectation.observed,
                    "evidence": [each.as_data() for each in expectation.evidence],
                }
                for expectation in self.expectations
            ],
        }


@dataclass(frozen=True, slots=True)
class SimulatedRun:
    """A script and its simulated run, which is the reference for a live run."""

    path: Path
    result: ScenarioResult
    states: Mapping[int, LabState]
    executed: tuple[Line, ...]
    """The lines in the order in which they ran."""

    seed: int

    @property
    def script(self) -> Script:
        return self.result.script


def worst_verdict(verdicts: Iterable[Verdict]) -> Verdict:
    """Combine verdicts: fail outranks inconclusive, which outranks pass. None is no pass."""
    distinct = set(verdicts)
    for verdict in (Verdict.FAIL, Verdict.INCONCLUSIVE):
        if verdict in distinct:
            return verdict
    return Verdict.PASS if distinct else Verdict.INCONCLUSIVE


def as_junit(results: Sequence[ScenarioResult]) -> str:
    """Return JUnit XML with one test case per scenario.

    An inconclusive result is reported as an error, so it never passes a build.
    """
    document = junitparser.JUnitXml("hvlab play")
    for fabric in dict.fromkeys(played.fabric for played in results):
        suite = junitparser.TestSuite(f"scenarios on {fabric}")
        for result in results:
            if result.fabric == fabric:
                suite.add_testcase(_test_case(result))
        document.add_testsuite(suite)
    written: bytes = document.tostring()  # type: ignore[no-untyped-call]
    return written.decode()


def _test_case(result: ScenarioResult) -> junitparser.TestCase:
    case = junitparser.TestCase(result.name, f"scenarios.{result.fabric}", round(result.seconds, 3))
    case.result = [
        kind(f"{expectation.text}: {expectation.observed}", expectation.verdict.value)
        for expectation in result.expectations
        if (kind := JUNIT_RESULTS.get(expectation.verdict)) is not None
    ]
    case.system_out = result.log
    return case


JUNIT_RESULTS = {Verdict.FAIL: junitparser.Failure, Verdict.INCONCLUSIVE: junitparser.Error}
