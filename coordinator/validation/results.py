"""The API data of a validation, while it runs and after it ends."""

from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from typing import Any

from coordinator.store.interface import pack
from coordinator.store.validation_row import RUNNING, Approval
from coordinator.validation.catalogue import ValidationTest, applicable_tests
from coordinator.validation.findings import (
    APPROVAL_MESSAGES,
    INCONCLUSIVE_MESSAGE,
    PARTLY_CHECKED_MESSAGE,
    Category,
    Finding,
    Line,
    LineCode,
    Table,
    Verdict,
    approval,
    worst,
)

Data = dict[str, Any]

BYTES_MAX = 768 * 1024
ROWS_MAX = 1000
LINES_MAX = 500
LINES_OF_SHORTENED_TEST = 5
REASONS_MAX = 4
CELL_CHARS_MAX = 400


def default_name(at: float) -> str:
    """Return a report name in the Windows format, in UTC."""
    moment = datetime.fromtimestamp(at, UTC)
    return f"Test-Cluster on {moment:%Y.%m.%d} At {moment:%H.%M.%S}"


def initial_row(number: int, name: str, nodes: Collection[str], at: float, term: int) -> Data:
    """Return the row of a validation that has just started."""
    return {
        "validation": number,
        "report": name or default_name(at),
        "state": RUNNING,
        "doing": "",
        "nodes": list(nodes),
        "begun_at": at,
        "ended_at": None,
        "term": term,
        "result": None,
        "message": "",
        "categories": [],
        "tests": [],
        "total": 0,
    }


def final_row(
    row: Data, state: str, results: Mapping[str, Data], at: float, has_cluster: bool = True
) -> Data:
    """Return the final row, with all applicable tests, selected or not, and the overall result."""
    listed = applicable_tests(has_cluster)
    tests = [results.get(test.name) or _unselected(test) for test in listed]
    verdicts = [Verdict(test["result"]) for test in tests]
    overall = approval(verdicts)
    is_inconclusive = Verdict.FAILED not in verdicts and any(
        line.get("code") == LineCode.INCONCLUSIVE.value for test in tests for line in test["lines"]
    )
    not_checked = _not_checked(tests)
    sentence = APPROVAL_MESSAGES[overall]
    if is_inconclusive:
        sentence = INCONCLUSIVE_MESSAGE
    elif not_checked and overall is Approval.APPROVED:
        sentence = PARTLY_CHECKED_MESSAGE
    return {
        **row,
        "state": state,
        "doing": "",
        "ended_at": at,
        "result": overall.value,
        "inconclusive": is_inconclusive,
        "message": sentence,
        "not_checked": not_checked,
        "categories": categories(tests),
        "tests": _fit_to_row(tests),
    }


def _not_checked(tests: Collection[Data]) -> list[str]:
    """Return a line for each group of tests that lacked the same evidence, with the reasons."""
    names: dict[tuple[str, ...], list[str]] = {}
    for test in tests:
        skipped = [line for line in test["lines"] if line.get("code") == LineCode.NOT_CHECKED.value]
        reasons = [line["text"] for line in skipped[:REASONS_MAX]]
        if len(skipped) > REASONS_MAX:
            reasons.append(f"The report has {len(skipped) - REASONS_MAX} more.")
        if reasons:
            names.setdefault(tuple(reasons), []).append(test["name"])
    return [f"{', '.join(group)}: {' '.join(reasons)}" for reasons, group in names.items()]


def _fit_to_row(tests: list[Data]) -> list[Data]:
    """Shorten the largest parts until the results fit into one store row: tables, then lines."""
    size = len(pack({"tests": tests}))
    excess_bytes = size - BYTES_MAX
    for key, shorten in (("tables", _without_tables), ("lines", _with_worst_lines)):
        sizes = [len(pack({"": test[key]})) for test in tests]
        for at in sorted(range(len(tests)), key=sizes.__getitem__, reverse=True):
            if excess_bytes <= 0:
                return tests
            shortened = shorten(tests[at], f"because the report was too large ({size} bytes).")
            if (saved_bytes := len(pack(tests[at])) - len(pack(shortened))) > 0:
                tests[at] = shortened
                excess_bytes -= saved_bytes
    return tests


def _without_tables(test: Data, reason: str) -> Data:
    note = Line(Verdict.SUCCESS, f"This test's tables were omitted {reason}")
    return {**test, "tables": [], "lines": [*test["lines"], _line(note)]}


def _with_worst_lines(test: Data, reason: str) -> Data:
    lines = sorted(test["lines"], key=lambda line: line["result"] != test["result"])
    omitted = len(lines) - LINES_OF_SHORTENED_TEST
    note = Line(Verdict.SUCCESS, f"{omitted} of this test's lines were omitted {reason}")
    return {**test, "lines": [*lines[:LINES_OF_SHORTENED_TEST], _line(note)]}


def categories(tests: Collection[Data]) -> list[Data]:
    """Return each category's result.

    Unselected tests count only if the whole category was unselected.
    """
    rows = []
    for category in Category:
        verdicts = {Verdict(t["result"]) for t in tests if t["category"] == category.value}
        if not verdicts:
            continue
        selected = verdicts - {Verdict.NOT_SELECTED}
        rows.append({"category": category.value, "result": worst(selected or verdicts).value})
    return rows


def result_data(test: ValidationTest, finding: Finding, begun_at: float, ended_at: float) -> Data:
    return {
        "name": test.name,
        "category": test.category.value,
        "description": test.description,
        "result": finding.verdict.value,
        "examined": finding.examined,
        "begun_at": begun_at,
        "ended_at": ended_at,
        "lines": [_line(line) for line in finding.lines[:LINES_MAX]],
        "tables": [_table(table) for table in finding.tables],
    }


def _unselected(test: ValidationTest) -> Data:
    line = Line(Verdict.NOT_SELECTED, "This test was not selected.")
    return {**result_data(test, Finding([line]), 0.0, 0.0), "begun_at": None, "ended_at": None}


def _line(line: Line) -> Data:
    data = {"result": line.verdict.value, "text": line.text[: 4 * CELL_CHARS_MAX]}
    if line.code is not None:
        data["code"] = line.code.value
    return data


def _table(table: Table) -> Data:
    """Return a table as data, truncated because all results share one store row."""
    rows = [[cell[:CELL_CHARS_MAX] for cell in row] for row in table.rows[:ROWS_MAX]]
    if len(table.rows) > ROWS_MAX:
        more = f"{len(table.rows) - ROWS_MAX} more"
        rows.append([more, *[""] * (len(table.columns) - 1)])
    return {"title": table.title, "columns": list(table.columns), "rows": rows}
