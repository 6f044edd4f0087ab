"""The result types of validation: verdicts, findings and the overall approval."""

import enum
from collections.abc import Iterable
from dataclasses import dataclass, field

from coordinator.store.validation_row import Approval


class Verdict(enum.Enum):
    """The result of a line, a test or a category, worst first."""

    FAILED = "Failed"
    WARNING = "Warning"
    CANCELED = "Canceled"
    SUCCESS = "Success"
    NOT_APPLICABLE = "Not Applicable"
    NOT_SELECTED = "Not Selected"


BY_SEVERITY = tuple(Verdict)


def worst(verdicts: Iterable[Verdict]) -> Verdict:
    """Return the worst verdict, or "not applicable" if there is none."""
    return min(verdicts, key=BY_SEVERITY.index, default=Verdict.NOT_APPLICABLE)


class Category(enum.Enum):
    """The test categories, in report order."""

    INVENTORY = "Inventory"
    NETWORK = "Network"
    STORAGE = "Storage"
    SYSTEM = "System Configuration"
    CLUSTER = "Cluster Configuration"


class LineCode(enum.Enum):
    """What a line means, where a decision needs more than its verdict. The values are stored."""

    INCONCLUSIVE = "inconclusive"
    NOT_CHECKED = "not-checked"


@dataclass(frozen=True, slots=True)
class Line:
    """One sentence of a finding, with its verdict."""

    verdict: Verdict
    text: str
    code: LineCode | None = None


@dataclass(frozen=True, slots=True)
class Table:
    """A table of a finding. Each row has one cell per column."""

    title: str
    columns: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]


@dataclass(slots=True)
class Finding:
    """The result of one test, in display order."""

    lines: list[Line] = field(default_factory=list)
    tables: list[Table] = field(default_factory=list)
    examined: dict[str, int] = field(default_factory=dict)
    """For each subject, such as a node or a disk, the number of facts that the test examined."""

    @property
    def verdict(self) -> Verdict:
        """The worst verdict of the lines. Success follows from what was examined, not from a line.

        A warning does not hide that the test is incomplete.
        """
        verdicts = {line.verdict for line in self.lines} - {Verdict.SUCCESS}
        if any(self.examined.values()):
            verdicts.add(Verdict.SUCCESS)
        return worst(verdicts - {Verdict.WARNING} if Verdict.CANCELED in verdicts else verdicts)

    def examine(self, subject: str, count: int, unit: str) -> None:
        """Count the evidence on a subject. Without any, report that it was not checked."""
        self.examined[subject] = count
        if not count:
            self.skip(f"There were no {unit} to examine for {subject}.")

    def skip(self, text: str) -> None:
        self.lines.append(Line(Verdict.NOT_APPLICABLE, text, LineCode.NOT_CHECKED))

    def ok(self, text: str) -> None:
        self.lines.append(Line(Verdict.SUCCESS, text))

    def warn(self, text: str) -> None:
        self.lines.append(Line(Verdict.WARNING, text))

    def fail(self, text: str) -> None:
        self.lines.append(Line(Verdict.FAILED, text))

    def cancel(self, text: str) -> None:
        self.lines.append(Line(Verdict.CANCELED, text))

    def time_out(self, text: str, overload: str) -> None:
        """Report a timeout: as a failure, or as inconclusive if `overload` may have caused it."""
        if overload:
            sentence = f"{text} This is inconclusive: {overload}."
            self.lines.append(Line(Verdict.CANCELED, sentence, LineCode.INCONCLUSIVE))
        else:
            self.fail(text)


def inapplicable(reason: str) -> Finding:
    return Finding([Line(Verdict.NOT_APPLICABLE, reason)])


def not_checked(reason: str) -> Finding:
    """Return the finding of a test that applies to hvlab, but had nothing to examine."""
    finding = Finding()
    finding.skip(reason)
    return finding


def canceled(reason: str) -> Finding:
    return Finding([Line(Verdict.CANCELED, reason)])


APPROVAL_MESSAGES = {
    Approval.APPROVED: "All tests passed: these nodes are suitable for a cluster.",
    Approval.CONDITIONALLY: "These nodes are suitable for a cluster; review the warnings first.",
    Approval.SKIPPED: "No test failed, but some were not selected: run all tests before you rely "
    "on the result.",
    Approval.NOT_APPROVED: "These nodes are not suitable for a cluster: fix the failures and "
    "validate again.",
}
PARTLY_CHECKED_MESSAGE = (
    "These nodes are suitable for a cluster as far as they were tested; review what was not "
    "checked."
)
INCONCLUSIVE_MESSAGE = (
    "No test failed, but some timed out on an overloaded machine and are inconclusive: validate "
    "again when it is less busy."
)


def approval(verdicts: Iterable[Verdict]) -> Approval:
    """Return the overall result from the verdicts of all tests, including those that did not
    run.
    """
    distinct = set(verdicts)
    if distinct & {Verdict.FAILED, Verdict.CANCELED}:
        return Approval.NOT_APPROVED
    if Verdict.NOT_SELECTED in distinct or distinct <= {Verdict.NOT_APPLICABLE}:
        return Approval.SKIPPED
    return Approval.CONDITIONALLY if Verdict.WARNING in distinct else Approval.APPROVED
