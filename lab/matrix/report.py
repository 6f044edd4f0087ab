"""The matrix as text, HTML and JSON: a row for each fault and a column for each moment."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from lab.bench.report import Machine, Section, Table, page
from lab.faults.catalog import CATALOG
from lab.matrix.cells import AT_STATES, EMPTY, Cell
from lab.matrix.moments import MACHINES, STEPS
from lab.matrix.playing import Played, Verdict
from lab.matrix.rows import ACTORS, HURTS
from protocol.names import Step
from protocol.units import plural

TITLE = "hvlab sim --matrix: every fault at every step and state of a migration"
SIGNS = {"committed": "T", "aborted": "S", "never opened": "-"}
LEGEND = (
    "T: the VM moved to the target; S: it stayed on the source; -: the migration never began; *: "
    "the VM ended up on another node, by failover or on request; blank: impossible combination. "
    "BROKEN (a check failed) and ? (inconclusive) are explained separately."
)


def sign(played: Played | None) -> str:
    """Return the short symbol for a cell's result; see `LEGEND`."""
    if played is None:
        return ""
    if played.verdict is Verdict.BROKEN:
        return "BROKEN"
    if played.verdict is Verdict.INCONCLUSIVE:
        return "?"
    found = SIGNS[played.decision]
    kept = {"T": "node2", "S": "node1", "-": "node1"}[found]
    return found if played.owner == kept else f"{found}*"


def steps_table(played: Mapping[Cell, Played]) -> Table:
    """Return the table of every fault at every step."""
    caption = ", ".join(f"{step.value} {step.description}" for step in Step)
    rows = [[hurt, *(sign(played.get(Cell(at, hurt))) for at in STEPS)] for hurt in HURTS]
    return Table("by migration step", ["fault", *map(str, STEPS)], rows, f"{LEGEND}\n{caption}")


def states_table(played: Mapping[Cell, Played]) -> Table:
    """Return the table of faults in each state of the source and target state machines."""
    rows = []
    for moment in MACHINES:
        cells = [Cell(moment, hurt) for hurt in AT_STATES]
        rows.append([str(moment), *(sign(played.get(cell)) for cell in cells)])
    return Table("by state of the source and target", ["state", *AT_STATES], rows)


def summary(played: Iterable[Played], took_s: float) -> str:
    """Return the closing lines of the report."""
    known = list(played)
    verdicts = Counter(one.verdict for one in known)
    ends = Counter(one.decision for one in known)
    slowest = max(known, key=lambda one: one.well_s)
    return "\n".join(
        [
            f"{plural(len(known), 'cell')} in {took_s:.0f} s: {len(HURTS)} faults of "
            f"{len(ACTORS)} actors at {len(STEPS)} steps, and {len(MACHINES)} states; "
            f"{len(EMPTY)} more are impossible",
            f"{plural(ends['committed'], 'migration')} committed, {ends['aborted']} aborted, "
            f"{ends['never opened']} never began",
            f"slowest recovery: {slowest.well_s:.1f} s ({slowest.cell})",
            f"failed: {verdicts[Verdict.BROKEN] or 'none'}; inconclusive: "
            f"{verdicts[Verdict.INCONCLUSIVE] or 'none'}",
        ]
    )


def off(played: Iterable[Played]) -> list[str]:
    """Return a message for each failed or inconclusive cell."""
    return [f"{one.cell}: {one.why}" for one in played if one.verdict is not Verdict.KEPT]


def html(machine: Machine, command: str, played: Sequence[Played], took_s: float) -> str:
    """Return the report as an HTML page."""
    by_cell = {one.cell: one for one in played}
    actors = Table("actors", ("actor", "description"), [*ACTORS.items()])
    missing = [(str(cell), why) for cell, why in EMPTY.items()]
    wrong = [(str(one.cell), one.why) for one in played if one.verdict is not Verdict.KEPT]
    tables = [
        *([Table("failed or inconclusive cells", ("cell", "why"), wrong)] if wrong else []),
        *(steps_table(by_cell), states_table(by_cell), actors),
        Table("impossible cells", ("cell", "why"), missing),
    ]
    return page(TITLE, machine, command, [Section("Fault matrix", summary(played, took_s), tables)])


def as_data(played: Sequence[Played]) -> dict[str, Any]:
    """Return the report for `--json`."""
    return {
        "ok": all(one.verdict is Verdict.KEPT for one in played),
        "cells": [
            {
                **_place(one.cell),
                "verdict": one.verdict.value,
                "decision": one.decision,
                "owner": one.owner,
                "well_s": round(one.well_s, 3),
                "why": one.why,
            }
            for one in played
        ],
        "cannot_be": [{**_place(cell), "why": why} for cell, why in EMPTY.items()],
    }


def _place(cell: Cell) -> dict[str, Any]:
    hurt = HURTS[cell.hurt]
    at = {"state": cell.moment.name, "of": cell.moment.end} if cell.moment.end else {}
    where = at or {"step": cell.moment.name}
    return {
        **where,
        "actor": hurt.actor,
        "fault": CATALOG[hurt.fault].simulation_id,
        "name": hurt.fault,
        "lasts_s": hurt.lasts_s,
    }
