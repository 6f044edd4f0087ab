"""Compares the verdicts of the rehearsals with the labels."""

from collections import Counter
from collections.abc import Mapping

from tests.windows.rehearsal.mutation.corpus import LABELS

FOUND_PERCENT_MIN = 90
FALSE_PERCENT_MAX = 5


def label_of(name: str) -> str:
    return LABELS[name] if ":" in name else "careful"


def is_wrong(name: str, verdict: str) -> bool:
    """Only the verdict `fail` is a finding. A warning or an inconclusive rehearsal is none."""
    if label_of(name) == "careful":
        return verdict != "pass"
    return (verdict == "fail") != (label_of(name) == "harmful")


def meets_targets(verdicts: Mapping[str, str]) -> bool:
    total = Counter(map(label_of, verdicts))
    wrong = Counter(label_of(name) for name in verdicts if is_wrong(name, verdicts[name]))
    found = total["harmful"] - wrong["harmful"]
    others = total["harmless"] + total["fails"]
    false_findings = wrong["harmless"] + wrong["fails"]
    return (
        not wrong["careful"]
        and 100 * found >= FOUND_PERCENT_MIN * total["harmful"]
        and 100 * false_findings <= FALSE_PERCENT_MAX * others
    )


def describe(verdicts: Mapping[str, str]) -> str:
    counts = Counter((label_of(name), verdict) for name, verdict in verdicts.items())
    lines = [f"{'':10}{'finding':>14}{'pass':>14}{'inconclusive':>14}"]
    for label in ("careful", "harmful", "harmless", "fails"):
        cells = [f"{counts[label, verdict]:14}" for verdict in ("fail", "pass", "inconclusive")]
        lines.append(f"{label:10}" + "".join(cells))
    lines += [
        f"wrong: {name} is {label_of(name)}, and its verdict is {verdict}"
        for name, verdict in verdicts.items()
        if is_wrong(name, verdict)
    ]
    return "\n".join(lines)
