"""The checker's result as text and as JSON data, with the record lines that show each violation."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from lab.verify.checker.finding import Counterexample, Verdict
from lab.verify.checker.invariants import CheckResult, Finding

VERDICT_LABELS = {
    Verdict.HOLDS: "holds",
    Verdict.VIOLATED: "violated",
    Verdict.NOT_CHECKED: "not checked",
}
QUOTED_CHARS_MAX = 600
COUNTEREXAMPLES_SHOWN = 5
"""The number of counterexamples printed per invariant. The first is usually the most useful."""


def format_report(result: CheckResult, text: Sequence[str]) -> Iterator[str]:
    """Yield the text report: a line per invariant, the counterexamples, then the verdict.

    `text` holds the raw lines of the record.
    """
    for finding in result.findings:
        reason = f": {finding.reason}" if finding.reason else ""
        label = VERDICT_LABELS[finding.verdict]
        invariant = finding.invariant
        yield f"{invariant.id:<4} {label:<11} {invariant.title}{_counts(finding)}{reason}"
    yield ""
    if unchecked := list(unchecked_parts(result)):
        yield "Not checked:"
        yield from (f"  {part}" for part in unchecked)
        yield ""
    violated = [finding for finding in result.findings if finding.verdict is Verdict.VIOLATED]
    for finding in violated:
        yield from _format_counterexamples(finding, text)
    if violated:
        yield f"Violated: {', '.join(finding.invariant.id for finding in violated)}."
    elif result.inconclusive_reason:
        yield f"Inconclusive: {result.inconclusive_reason}."
    else:
        checked = sum(finding.verdict is Verdict.HOLDS for finding in result.findings)
        yield f"No violations. Invariants checked: {checked}."


def _counts(finding: Finding) -> str:
    counts = Counter[str]()
    for each in finding.evidence:
        counts[each.unit] += each.examined
    text = ", ".join(f"{unit}: {count:,}" for unit, count in counts.items() if count)
    return f" ({text})" if text else ""


def _format_counterexamples(finding: Finding, text: Sequence[str]) -> Iterator[str]:
    for example in finding.counterexamples[:COUNTEREXAMPLES_SHOWN]:
        yield f"{finding.invariant.id}: {example.text}"
        yield from (
            f"  line {number}: {_shorten(raw)}"
            for number, raw in _quoted_lines(example, text).items()
        )
        yield ""
    if len(finding.counterexamples) > COUNTEREXAMPLES_SHOWN:
        yield (
            f"{finding.invariant.id}: {len(finding.counterexamples)} violations in total; see "
            "--json"
        )


def _shorten(raw: str) -> str:
    return raw if len(raw) <= QUOTED_CHARS_MAX else f"{raw[:QUOTED_CHARS_MAX]}..."


def _quoted_lines(example: Counterexample, text: Sequence[str]) -> dict[int, str]:
    return {number: text[number - 1].rstrip() for number in example.lines}


def unchecked_parts(result: CheckResult, *, with_expected: bool = True) -> Iterator[str]:
    """Yield each VM, disk and migration that could not be checked, of what can fail a test.

    An invariant that had no occasion, such as I6 without an aborted migration, is left out.
    """
    ids: defaultdict[str, list[str]] = defaultdict(list)
    for finding in result.findings:
        if finding.missing and finding.evidence:  # it was checked only until quorum was forced
            ids[finding.missing].append(finding.invariant.id)
        for each in finding.evidence:
            if (
                finding.invariant.fails_tests
                and each.reason
                and (with_expected or not each.is_expected)
            ):
                ids[f"{each.subject}, because {each.reason}"].append(finding.invariant.id)
    for text, invariants in ids.items():
        yield f"{', '.join(dict.fromkeys(invariants))}: {text}"


def as_data(result: CheckResult, text: Sequence[str]) -> dict[str, Any]:
    """Return the data for `--json`. `verdict` is holds, violated or inconclusive."""
    verdict = "inconclusive" if result.inconclusive_reason else "holds"
    return {
        "verdict": "violated" if result.is_violated else verdict,
        "inconclusive_reason": result.inconclusive_reason,
        "invariants": [
            {
                "id": finding.invariant.id,
                "title": finding.invariant.title,
                "verdict": finding.verdict.value,
                "why": finding.reason,
                "evidence": [
                    each.as_data() | {"is_expected": each.is_expected} for each in finding.evidence
                ],
                "counterexamples": [
                    {
                        "text": example.text,
                        "at_s": example.at_s,
                        "lines": _quoted_lines(example, text),
                    }
                    for example in finding.counterexamples
                ],
            }
            for finding in result.findings
        ],
    }
