"""The matrix as people and scripts read it: a row for each fault, a column for each moment."""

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

TITLE = "hvlab sim --matrix: every moment of a migration, and what can befall it"
SIGNS = {"committed": "T", "aborted": "S", "never opened": "-"}
LEGEND = (
    "T: the VM moved to the target; S: it stayed at the source; -: the migration never began; "
    "*: it started anew elsewhere, or by an operator's wish; blank: the two cannot meet. "
    "BROKEN and ? (it proves nothing) are told below."
)


def sign(played: Played | None) -> str:
    """What came of a cell, in a letter or two."""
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
    """Every fault at every step."""
    names = [step.name.lower().replace("_", " ") for step in Step]
    caption = ", ".join(f"{step.value} {name}" for step, name in zip(Step, names, strict=True))
    rows = [[hurt, *(sign(played.get(Cell(at, hurt))) for at in STEPS)] for hurt in HURTS]
    return Table("at each step", ["fault", *map(str, STEPS)], rows, f"{LEGEND}\n{caption}")


def states_table(played: Mapping[Cell, Played]) -> Table:
    """What strikes in each state of both machines."""
    rows = []
    for moment in MACHINES:
        cells = [Cell(moment, hurt) for hurt in AT_STATES]
        rows.append([str(moment), *(sign(played.get(cell)) for cell in cells)])
    return Table("in each state of source and target", ["state", *AT_STATES], rows)


def summary(played: Iterable[Played], took_s: float) -> str:
    """The last lines."""
    known = list(played)
    verdicts = Counter(one.verdict for one in known)
    ends = Counter(one.decision for one in known)
    slowest = max(known, key=lambda one: one.well_s)
    return "\n".join(
        [
            f"{len(known)} cells in {took_s:.0f} s: {len(HURTS)} faults of {len(ACTORS)} actors at"
            f" {len(STEPS)} steps, and {len(MACHINES)} states; {len(EMPTY)} more cannot be",
            f"{ends['committed']} migrations committed, {ends['aborted']} aborted,"
            f" {ends['never opened']} never began",
            f"slowest to be well again: {slowest.well_s:.1f} s ({slowest.cell})",
            f"broken: {verdicts[Verdict.BROKEN] or 'none'};"
            f" inconclusive: {verdicts[Verdict.INCONCLUSIVE] or 'none'}",
        ]
    )


def off(played: Iterable[Played]) -> list[str]:
    """A sentence for each cell that is not as it should be."""
    return [f"{one.cell}: {one.why}" for one in played if one.verdict is not Verdict.KEPT]


def html(machine: Machine, command: str, played: Sequence[Played], took_s: float) -> str:
    """The whole file."""
    by_cell = {one.cell: one for one in played}
    actors = Table("actors", ("actor", "who that is"), [*ACTORS.items()])
    missing = [(str(cell), why) for cell, why in EMPTY.items()]
    wrong = [(str(one.cell), one.why) for one in played if one.verdict is not Verdict.KEPT]
    tables = [
        *([Table("not as it should be", ("cell", "why"), wrong)] if wrong else []),
        *(steps_table(by_cell), states_table(by_cell), actors),
        Table("cells that cannot be", ("cell", "why"), missing),
    ]
    return page(TITLE, machine, command, [Section("The matrix", summary(played, took_s), tables)])


def as_data(played: Sequence[Played]) -> dict[str, Any]:
    """For scripts: each cell by its moment, actor and fault."""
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
