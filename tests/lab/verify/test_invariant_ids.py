"""docs/internals/invariants.md and the code use the same invariant ids."""

import ast
import re
from pathlib import Path

from lab.verify.checker.invariants import INVARIANTS
from tests.support.lab.checker_invariants import NEVER

ROOT = Path(__file__).parents[3]
ID = re.compile(r"\b[ILA][1-9][0-9]?\b")
COLUMNS = ("id", "text", "record checker", "simulation", "tests")
ROWS = [
    dict(zip(COLUMNS, map(str.strip, line.split("|")[1:-1]), strict=True))
    for line in (ROOT / "docs/internals/invariants.md").read_text().splitlines()
    if re.match(rf"\| {ID.pattern} ", line)
]
LISTED = [row["id"] for row in ROWS]
SOURCES = [*(ROOT / "lab").rglob("*.py"), *(ROOT / "tests/rigs/sim").rglob("*.py")]


def listed_under(column):
    return {row["id"] for row in ROWS if row[column]}


def reported_ids():
    """Ids in the first argument of each `Violation(...)` and `with_id(...)`.

    tests/rigs/sim/exploration is skipped: its own `Violation` class takes a message and no id.
    """
    return {
        part.value
        for path in SOURCES
        if not path.is_relative_to(ROOT / "tests/rigs/sim/exploration")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Call) and ast.unparse(node.func) in ("Violation", "with_id")
        for part in ast.walk(node.args[0])
        if isinstance(part, ast.Constant)
    }


def test_each_series_is_numbered_without_gaps_or_duplicates():
    for series in "ILA":
        numbers = [int(name[1:]) for name in LISTED if name[0] == series]
        assert numbers
        assert numbers == list(range(1, len(numbers) + 1))


def test_every_id_in_the_code_is_listed():
    mentioned = {name for path in SOURCES for name in ID.findall(path.read_text())}

    assert {invariant.id for invariant in INVARIANTS} <= mentioned <= set(LISTED)


def test_record_checker_column_matches_the_record_checker():
    assert listed_under("record checker") == {invariant.id for invariant in INVARIANTS} - NEVER


def test_simulation_column_matches_the_simulation():
    assert listed_under("simulation") == reported_ids()


def test_every_listed_id_is_in_a_checker_or_points_at_code_that_exists():
    in_checkers = {invariant.id for invariant in INVARIANTS} | reported_ids()
    for row in ROWS:
        named = re.findall(r"`(\w+/[\w/]+\.py)(?:::(\w+))?`", row["text"] + row["tests"])
        assert named or row["id"] in in_checkers, row["id"]
        for file, test in named:
            source = (ROOT / file).read_text()
            assert not test or f"def {test}(" in source, (row["id"], file, test)
