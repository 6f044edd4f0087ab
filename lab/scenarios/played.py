"""Scenario results, and their export as JSON data and JUnit XML."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import junitparser

from cli.errors import DONE, FAILED, INCONCLUSIVE
from lab.scenarios.expectations import Judged, Verdict
from lab.scenarios.history import History
from lab.scenarios.script import Script

EXIT_CODES = {Verdict.PASS: DONE, Verdict.FAIL: FAILED, Verdict.INCONCLUSIVE: INCONCLUSIVE}


@dataclass(frozen=True, slots=True)
class Played:
    """The result of one script on one fabric.

    `name` is the path as given, and `seconds` is wall-clock time.
    """

    name: str
    script: Script
    fabric: str
    judged: tuple[Judged, ...]
    history: History | None
    """None if the run did not finish."""

    log: str
    seconds: float

    @property
    def verdict(self) -> Verdict:
        return worst(one.verdict for one in self.judged)

    def data(self) -> dict[str, Any]:
        return {
            "script": self.name,
            "promise": self.script.promise,
            "verdict": self.verdict.value,
            "seconds": round(self.seconds, 1),
            "expected": [
                {"words": one.words, "verdict": one.verdict.value, "found": one.found}
                for one in self.judged
            ],
        }


def worst(verdicts: Iterable[Verdict]) -> Verdict:
    """Combine verdicts: fail outranks inconclusive, which outranks pass."""
    found = set(verdicts)
    for verdict in (Verdict.FAIL, Verdict.INCONCLUSIVE):
        if verdict in found:
            return verdict
    return Verdict.PASS


def as_junit(played: Sequence[Played]) -> str:
    """Return JUnit XML with one test case per scenario.

    An inconclusive result is reported as an error, so it never passes a build.
    """
    document = junitparser.JUnitXml("hvlab play")
    for fabric in dict.fromkeys(one.fabric for one in played):
        suite = junitparser.TestSuite(f"scenarios on {fabric}")
        for one in played:
            if one.fabric == fabric:
                suite.add_testcase(_case(one))
        document.add_testsuite(suite)
    written: bytes = document.tostring()  # type: ignore[no-untyped-call]
    return written.decode()


def _case(one: Played) -> junitparser.TestCase:
    case = junitparser.TestCase(one.name, f"scenarios.{one.fabric}", round(one.seconds, 3))
    case.result = [
        kind(f"{judged.words}: {judged.found}", judged.verdict.value)
        for judged in one.judged
        if (kind := RESULTS.get(judged.verdict)) is not None
    ]
    case.system_out = one.log
    return case


RESULTS = {Verdict.FAIL: junitparser.Failure, Verdict.INCONCLUSIVE: junitparser.Error}
