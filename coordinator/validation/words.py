"""How a validation speaks: tests, what each has found, and what follows from all of them."""

import enum
from collections.abc import Iterable
from dataclasses import dataclass, field

from coordinator.store.validation_row import Approval


class Verdict(enum.Enum):
    """Of one line, one test or one category, the worst first."""

    FAILED = "Failed"
    WARNING = "Warning"
    CANCELED = "Canceled"
    SUCCESS = "Success"
    NOT_APPLICABLE = "Not Applicable"
    NOT_SELECTED = "Not Selected"


BY_WEIGHT = tuple(Verdict)


def worst(verdicts: Iterable[Verdict]) -> Verdict:
    """What counts for several together; of nothing at all it is a success."""
    return min(verdicts, key=BY_WEIGHT.index, default=Verdict.SUCCESS)


class Category(enum.Enum):
    """The groups of tests, in the order of the report."""

    INVENTORY = "Inventory"
    NETWORK = "Network"
    STORAGE = "Storage"
    SYSTEM = "System Configuration"
    CLUSTER = "Cluster Configuration"


@dataclass(frozen=True, slots=True)
class Line:
    """One sentence about nodes, networks or disks by their names."""

    verdict: Verdict
    text: str


@dataclass(frozen=True, slots=True)
class Table:
    """`rows` have as many words as there are `columns`."""

    title: str
    columns: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]


@dataclass(slots=True)
class Finding:
    """What a test has found, in the order in which it is told."""

    lines: list[Line] = field(default_factory=list)
    tables: list[Table] = field(default_factory=list)

    @property
    def verdict(self) -> Verdict:
        return worst(line.verdict for line in self.lines)

    def ok(self, text: str) -> None:
        self.lines.append(Line(Verdict.SUCCESS, text))

    def warn(self, text: str) -> None:
        self.lines.append(Line(Verdict.WARNING, text))

    def fail(self, text: str) -> None:
        self.lines.append(Line(Verdict.FAILED, text))

    def cancel(self, text: str) -> None:
        self.lines.append(Line(Verdict.CANCELED, text))


def inapplicable(reason: str) -> Finding:
    return Finding([Line(Verdict.NOT_APPLICABLE, reason)])


def canceled(reason: str) -> Finding:
    return Finding([Line(Verdict.CANCELED, reason)])


SENTENCES = {
    Approval.APPROVED: "All tests have passed: these nodes are fit for a cluster.",
    Approval.CONDITIONALLY: "These nodes are fit for a cluster; look at the warnings first.",
    Approval.SKIPPED: "Nothing has failed, but not all tests were selected: run all of them before"
    " you rely on it.",
    Approval.NOT_APPROVED: "These nodes are not fit for a cluster as they are: put right what has"
    " failed, and validate again.",
}


def approval(verdicts: Iterable[Verdict]) -> Approval:
    """Of the verdicts of all tests, those that did not run among them."""
    found = set(verdicts)
    if found & {Verdict.FAILED, Verdict.CANCELED}:
        return Approval.NOT_APPROVED
    if Verdict.NOT_SELECTED in found:
        return Approval.SKIPPED
    return Approval.CONDITIONALLY if Verdict.WARNING in found else Approval.APPROVED
