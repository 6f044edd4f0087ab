"""How the progress and the result of a validation are shown."""

from collections import Counter
from collections.abc import Iterable

from console.model.cells import BAD, BUSY, GOOD, WARN, state_cell
from console.model.panes import Note, Row, Table
from console.model.state import Data
from protocol.units import plural

VERDICTS = {
    "ClusterApproved": (GOOD, "Testing has completed successfully"),
    "ClusterConditionallyApproved": (WARN, "Testing has completed with warnings"),
    "ClusterSkippedTestsCompleted": (WARN, "The selected tests have completed"),
    "ClusterNotApproved": (BAD, "The configuration is not suitable for a cluster"),
}
PROBLEMS = ("Failed", "Warning", "Canceled")


def categories(tests: Iterable[Data]) -> dict[str, str]:
    """Return each category with its number of tests."""
    counts = Counter(test["category"] for test in tests)
    return {name: plural(count, "test") for name, count in counts.items()}


def progress(row: Data) -> tuple[Note, float]:
    note = Note(BUSY, row["doing"], title=f"{row['tested']} of {row['total']} tests are done")
    return note, row["tested"] / max(row["total"], 1)


def verdict(row: Data) -> Note:
    if row.get("inconclusive"):
        return Note(WARN, row["message"], title="The validation was inconclusive")
    tone, title = VERDICTS.get(row["result"], (WARN, "The validation was cancelled"))
    return Note(tone, row["message"], title=title)


def results(row: Data) -> Table:
    """Return the tests that have a result, the latest first."""
    tests = [test for test in reversed(row["tests"]) if test["result"] != "Not Selected"]

    def line(test: Data) -> Row:
        return Row(test["name"], (test["name"], test["category"], state_cell(test["result"])))

    return Table("Tests", ("Test", "Category", "Result"), tests, line, "No results yet.")


def findings(row: Data) -> Table:
    """Return a row for each warning and failure that a test found, failures first."""
    ranked = []
    for test in row["tests"]:
        if test["result"] in PROBLEMS:
            lines = [entry for entry in test["lines"] if entry["result"] in PROBLEMS]
            for number, finding in enumerate(lines or [{"result": test["result"], "text": ""}]):
                cells = (state_cell(finding["result"]), test["name"], finding["text"])
                ranked.append(
                    (PROBLEMS.index(finding["result"]), Row(f"{test['name']}/{number}", cells))
                )
    rows = [line for _, line in sorted(ranked, key=lambda pair: pair[0])]
    columns = ("Result", "Test", "Details")
    return Table("Findings", columns, rows, lambda line: line, "No warnings or failures.")


def covers(history: Iterable[Data], nodes: Iterable[str]) -> bool:
    """Return whether the latest validation of all these nodes together approved them."""
    wanted = set(nodes)
    latest = next((row for row in history if wanted <= set(row["nodes"])), None)
    return latest is not None and latest["result"] not in (None, "ClusterNotApproved")
