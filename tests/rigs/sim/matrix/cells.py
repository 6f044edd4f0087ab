"""The cells of the matrix: every moment of a migration crossed with every fault.

Impossible combinations are listed with the reason.
"""

from dataclasses import dataclass

from tests.rigs.sim.matrix.moments import STATE_MOMENTS, STEP_MOMENTS, Moment
from tests.rigs.sim.matrix.rows import ROWS

STATE_ROWS = (
    "source: kill, 9 s",
    "target: kill, 9 s",
    "coordinator: kill-coordinator, 9 s",
    "network: cut, 9 s",
)
"""The rows that are run in each state-machine state. Steps get all rows."""


@dataclass(frozen=True, slots=True)
class Cell:
    """A moment and the name of a row."""

    moment: Moment
    row: str

    def __str__(self) -> str:
        return f"{self.moment}, {self.row}"


STEP_NUMBERS = {moment.name: number for number, moment in enumerate(STEP_MOMENTS, start=1)}

EXCLUSIONS: tuple[tuple[str, int, int, str], ...] = (
    ("source: storage-fails", 1, 14, "the VM's disks are opened on the target"),
    ("target: storage-fails", 11, 14, "the VM's disks are already open"),
    ("target: kill-guest", 1, 3, "the target has no worker for the VM yet"),
    ("target: evict", 1, 14, "a node that owns or is receiving a VM cannot be evicted"),
    ("source: kill-guest", 12, 14, "the VM has left, and its worker exits anyway"),
    ("source: pause-in-write", 11, 14, "the guest no longer writes on the source"),
    ("san: pause-owner-in-write", 11, 14, "nothing is written until the guest resumes"),
    ("network: limit-bandwidth", 10, 13, "no pages are sent at this step"),
    ("network: reset-connection", 1, 4, "the connection is not open yet"),
    ("network: reset-connection", 12, 13, "the connection is already closed"),
    ("operators: cancel", 1, 1, "there is no attempt to cancel yet"),
    ("operators: cancel", 12, 14, "the attempt is already decided"),
)
"""Impossible combinations: (row name prefix, first step, last step, reason)."""


def exclusion_reason(cell: Cell) -> str:
    """Return why the cell is impossible, or "" if it is possible."""
    number = STEP_NUMBERS.get(cell.moment.name, 0)
    return next(
        (
            reason
            for prefix, first, last, reason in EXCLUSIONS
            if first <= number <= last and cell.row.startswith(prefix)
        ),
        "",
    )


ALL_COMBINATIONS = tuple(
    Cell(moment, row)
    for moments, rows in ((STEP_MOMENTS, ROWS), (STATE_MOMENTS, STATE_ROWS))
    for moment in moments
    for row in rows
)
CELLS = tuple(cell for cell in ALL_COMBINATIONS if not exclusion_reason(cell))
IMPOSSIBLE = {cell: exclusion_reason(cell) for cell in ALL_COMBINATIONS if exclusion_reason(cell)}
