"""The matrix as text, HTML and JSON: a row for each fault and a column for each moment."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from lab.faults.catalog import CATALOG
from lab.report.page import Machine, Page, Section, Summary, Table, Tone, render_page
from protocol.names import Step
from protocol.units import plural
from tests.rigs.sim.matrix.cell_runner import CellResult, Verdict
from tests.rigs.sim.matrix.cells import IMPOSSIBLE, STATE_ROWS, Cell
from tests.rigs.sim.matrix.moments import STATE_MOMENTS, STEP_MOMENTS
from tests.rigs.sim.matrix.rows import ACTORS, ROWS

TITLE = "Every fault at every step and state of a migration"
SYMBOLS = {"committed": "T", "aborted": "S", "never opened": "-"}
LEGEND = (
    "T: the VM moved to the target; S: it stayed on the source; -: the migration never began; *: "
    "the VM ended up on another node, by failover or on request; blank: impossible combination. "
    "BROKEN (a check failed) and ? (inconclusive) are explained separately."
)


def symbol(results: CellResult | None) -> str:
    """Return the short symbol for a cell's result; see `LEGEND`."""
    if results is None:
        return ""
    if results.verdict is Verdict.VIOLATED:
        return "BROKEN"
    if results.verdict is Verdict.INCONCLUSIVE:
        return "?"
    letter = SYMBOLS[results.decision]
    expected_owner = {"T": "node2", "S": "node1", "-": "node1"}[letter]
    return letter if results.owner == expected_owner else f"{letter}*"


def steps_table(results: Mapping[Cell, CellResult]) -> Table:
    """Return the table of every fault at every step."""
    caption = ", ".join(f"{step.value} {step.description}" for step in Step)
    rows = [[row, *(symbol(results.get(Cell(at, row))) for at in STEP_MOMENTS)] for row in ROWS]
    return Table(
        "by migration step", ["fault", *map(str, STEP_MOMENTS)], rows, f"{LEGEND}\n{caption}"
    )


def states_table(results: Mapping[Cell, CellResult]) -> Table:
    """Return the table of faults in each state of the source and target state machines."""
    rows = []
    for moment in STATE_MOMENTS:
        cells = [Cell(moment, row) for row in STATE_ROWS]
        rows.append([str(moment), *(symbol(results.get(cell)) for cell in cells)])
    return Table("by state of the source and target", ["state", *STATE_ROWS], rows)


def summary(results: Iterable[CellResult], elapsed_s: float) -> str:
    """Return the closing lines of the report."""
    known = list(results)
    verdicts = Counter(cell_result.verdict for cell_result in known)
    decisions = Counter(cell_result.decision for cell_result in known)
    slowest = max(known, key=lambda cell_result: cell_result.recovery_s)
    return "\n".join(
        [
            f"{plural(len(known), 'cell')} in {elapsed_s:.0f} s: {len(ROWS)} faults of "
            f"{len(ACTORS)} actors at {len(STEP_MOMENTS)} steps, and {len(STATE_MOMENTS)} states; "
            f"{len(IMPOSSIBLE)} more are impossible",
            f"{plural(decisions['committed'], 'migration')} committed, {decisions['aborted']} "
            f"aborted, {decisions['never opened']} never began",
            f"slowest recovery: {slowest.recovery_s:.1f} s ({slowest.cell})",
            f"failed: {verdicts[Verdict.VIOLATED] or 'none'}; inconclusive: "
            f"{verdicts[Verdict.INCONCLUSIVE] or 'none'}",
        ]
    )


def failure_messages(results: Iterable[CellResult]) -> list[str]:
    """Return a message for each failed or inconclusive cell."""
    return [
        f"{cell_result.cell}: {cell_result.reason}"
        for cell_result in results
        if cell_result.verdict is not Verdict.HOLDS
    ]


def html(machine: Machine, command: str, results: Sequence[CellResult], elapsed_s: float) -> str:
    """Return the report as an HTML page."""
    by_cell = {cell_result.cell: cell_result for cell_result in results}
    actors = Table("actors", ("actor", "description"), [*ACTORS.items()])
    impossible = [(str(cell), reason) for cell, reason in IMPOSSIBLE.items()]
    failed = [
        (str(cell_result.cell), cell_result.reason)
        for cell_result in results
        if cell_result.verdict is not Verdict.HOLDS
    ]
    tables = [
        *([Table("failed or inconclusive cells", ("cell", "why"), failed)] if failed else []),
        *(steps_table(by_cell), states_table(by_cell), actors),
        Table("impossible cells", ("cell", "why"), impossible),
    ]
    verdicts = {cell_result.verdict for cell_result in results}
    lines = summary(results, elapsed_s).splitlines()
    if Verdict.VIOLATED in verdicts:
        answer = Summary(Tone.BAD, "Fail", lines)
    elif Verdict.INCONCLUSIVE in verdicts:
        answer = Summary(Tone.UNKNOWN, "Inconclusive", lines)
    else:
        answer = Summary(Tone.GOOD, "Pass", lines)
    page = Page(
        kind="Fault matrix",
        title=TITLE,
        summary=answer,
        sections=[
            Section(table.title.capitalize(), "", [replace(table, title="")]) for table in tables
        ],
        details=machine.details(command),
    )
    return render_page(page)


def to_json(results: Sequence[CellResult]) -> dict[str, Any]:
    """Return the report for `--json`."""
    return {
        "ok": all(cell_result.verdict is Verdict.HOLDS for cell_result in results),
        "cells": [
            {
                **_cell_fields(cell_result.cell),
                "verdict": cell_result.verdict.value,
                "decision": cell_result.decision,
                "owner": cell_result.owner,
                "well_s": round(cell_result.recovery_s, 3),
                "why": cell_result.reason,
            }
            for cell_result in results
        ],
        "cannot_be": [{**_cell_fields(cell), "why": reason} for cell, reason in IMPOSSIBLE.items()],
    }


def _cell_fields(cell: Cell) -> dict[str, Any]:
    row = ROWS[cell.row]
    at = {"state": cell.moment.name, "of": cell.moment.end} if cell.moment.end else {}
    where = at or {"step": cell.moment.name}
    return {
        **where,
        "actor": row.actor,
        "fault": CATALOG[row.fault].simulation_id,
        "name": row.fault,
        "lasts_s": row.duration_s,
    }
