"""The checker's result as text and as JSON data, with the record lines that show each violation."""

from collections.abc import Iterator, Sequence
from typing import Any

from lab.checker.finding import Contradiction, Verdict
from lab.checker.judge import Finding, Judgement

VERDICT_LABELS = {
    Verdict.KEPT: "holds",
    Verdict.BROKEN: "violated",
    Verdict.NOT_JUDGED: "not checked",
}
PROOFS_SHOWN = 5
"""The number of counterexamples printed per invariant. The first is usually the most useful."""


def told(judgement: Judgement, text: Sequence[str]) -> Iterator[str]:
    """Yield the text report: a line per invariant, the counterexamples, then the verdict.

    `text` holds the raw lines of the record.
    """
    for one in judgement.findings:
        why = f": {one.why}" if one.why else ""
        label = VERDICT_LABELS[one.verdict]
        yield f"{one.invariant.id:<4} {label:<11} {one.invariant.promise}{why}"
    yield ""
    broken = [one for one in judgement.findings if one.verdict is Verdict.BROKEN]
    for one in broken:
        yield from _proofs(one, text)
    if broken:
        yield f"Violated: {', '.join(one.invariant.id for one in broken)}."
    elif judgement.doubt:
        yield f"Inconclusive: {judgement.doubt}."
    else:
        kept = sum(one.verdict is Verdict.KEPT for one in judgement.findings)
        yield f"No violations. Invariants checked: {kept}."


def _proofs(finding: Finding, text: Sequence[str]) -> Iterator[str]:
    for proof in finding.contradictions[:PROOFS_SHOWN]:
        yield f"{finding.invariant.id}: {proof.text}"
        yield from (f"  line {number}: {words}" for number, words in _lines(proof, text).items())
        yield ""
    if len(finding.contradictions) > PROOFS_SHOWN:
        yield (
            f"{finding.invariant.id}: {len(finding.contradictions)} violations in total; see --json"
        )


def _lines(proof: Contradiction, text: Sequence[str]) -> dict[int, str]:
    return {number: text[number - 1].rstrip() for number in proof.lines}


def as_data(judgement: Judgement, text: Sequence[str]) -> dict[str, Any]:
    """Return the data for `--json`. `verdict` is kept, broken or inconclusive."""
    verdict = "inconclusive" if judgement.doubt else "kept"
    return {
        "verdict": "broken" if judgement.is_broken else verdict,
        "doubt": judgement.doubt,
        "invariants": [
            {
                "id": one.invariant.id,
                "promise": one.invariant.promise,
                "verdict": one.verdict.value,
                "why": one.why,
                "contradictions": [
                    {"text": proof.text, "lines": _lines(proof, text)}
                    for proof in one.contradictions
                ],
            }
            for one in judgement.findings
        ],
    }
