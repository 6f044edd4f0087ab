"""The checker's result as text and as JSON data, with the record lines that show each violation."""

from collections.abc import Iterator, Sequence
from typing import Any

from lab.checker.finding import Counterexample, Verdict
from lab.checker.invariants import CheckResult, Finding
from lab.checker.record import Access, Attempt, End, Record, Status

VERDICT_LABELS = {
    Verdict.KEPT: "holds",
    Verdict.BROKEN: "violated",
    Verdict.NOT_JUDGED: "not checked",
}
COUNTEREXAMPLES_SHOWN = 5
"""The number of counterexamples printed per invariant. The first is usually the most useful."""


def format_report(result: CheckResult, text: Sequence[str]) -> Iterator[str]:
    """Yield the text report: a line per invariant, the counterexamples, then the verdict.

    `text` holds the raw lines of the record.
    """
    for finding in result.findings:
        reason = f": {finding.reason}" if finding.reason else ""
        label = VERDICT_LABELS[finding.verdict]
        yield f"{finding.invariant.id:<4} {label:<11} {finding.invariant.title}{reason}"
    yield ""
    violated = [finding for finding in result.findings if finding.verdict is Verdict.BROKEN]
    for finding in violated:
        yield from _format_counterexamples(finding, text)
    if violated:
        yield f"Violated: {', '.join(finding.invariant.id for finding in violated)}."
    elif result.inconclusive_reason:
        yield f"Inconclusive: {result.inconclusive_reason}."
    else:
        checked = sum(finding.verdict is Verdict.KEPT for finding in result.findings)
        yield f"No violations. Invariants checked: {checked}."


def _format_counterexamples(finding: Finding, text: Sequence[str]) -> Iterator[str]:
    for example in finding.counterexamples[:COUNTEREXAMPLES_SHOWN]:
        yield f"{finding.invariant.id}: {example.text}"
        yield from (
            f"  line {number}: {raw}" for number, raw in _quoted_lines(example, text).items()
        )
        yield ""
    if len(finding.counterexamples) > COUNTEREXAMPLES_SHOWN:
        yield (
            f"{finding.invariant.id}: {len(finding.counterexamples)} violations in total; see "
            "--json"
        )


def _quoted_lines(example: Counterexample, text: Sequence[str]) -> dict[int, str]:
    return {number: text[number - 1].rstrip() for number in example.lines}


def unchecked_parts(record: Record, result: CheckResult) -> Iterator[str]:
    """Yield what happened in the record and could not be checked for safety.

    An invariant that had no occasion, such as I6 without an aborted migration, is left out.
    """
    online = {
        vm
        for status in record.lines_of(Status)
        for vm, state in status.vms.items()
        if state == "Online"
    }
    for vm in sorted(online - record.copies.keys()):
        yield f"I1: whether {vm} ran twice, because its guest is idle or ran too briefly to be seen"
    has_occasion = {
        "I3": any(end.writes_missing for end in record.lines_of(End)),
        "I4": bool(record.lines_of(Access)),
    }
    for finding in result.findings:
        if finding.verdict is Verdict.NOT_JUDGED and has_occasion.get(finding.invariant.id):
            yield f"{finding.invariant.id}: the writes to disks, because {finding.reason}"
    for line in {line.attempt: line for line in record.lines_of(Attempt)}.values():
        if line.decision != "aborted" and line.verified is None:
            cause = "a node reported no digest: it was lost, is too old, or the comparison is off"
            if line.ended_s is None:
                cause = "the migration had not ended"
            yield f"I5: the memory of {line.vm} in migration {line.attempt}, because {cause}"


def as_data(result: CheckResult, text: Sequence[str]) -> dict[str, Any]:
    """Return the data for `--json`. `verdict` is kept, broken or inconclusive."""
    verdict = "inconclusive" if result.inconclusive_reason else "kept"
    return {
        "verdict": "broken" if result.is_violated else verdict,
        "doubt": result.inconclusive_reason,
        "invariants": [
            {
                "id": finding.invariant.id,
                "promise": finding.invariant.title,
                "verdict": finding.verdict.value,
                "why": finding.reason,
                "contradictions": [
                    {"text": example.text, "lines": _quoted_lines(example, text)}
                    for example in finding.counterexamples
                ],
            }
            for finding in result.findings
        ],
    }
