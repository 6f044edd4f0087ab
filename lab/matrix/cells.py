"""The cells of the matrix: every moment of a migration crossed with every fault.

Impossible combinations are listed with the reason.
"""

from dataclasses import dataclass

from lab.matrix.moments import MACHINES, STEPS, Moment
from lab.matrix.rows import HURTS

AT_STATES = (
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
    hurt: str

    def __str__(self) -> str:
        return f"{self.moment}, {self.hurt}"


NUMBERS = {moment.name: number for number, moment in enumerate(STEPS, start=1)}

NEVER: tuple[tuple[str, int, int, str], ...] = (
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


def why_not(cell: Cell) -> str:
    """Return why the cell is impossible, or "" if it is possible."""
    number = NUMBERS.get(cell.moment.name, 0)
    return next(
        (
            why
            for begins, first, last, why in NEVER
            if first <= number <= last and cell.hurt.startswith(begins)
        ),
        "",
    )


CROSSED = tuple(
    Cell(moment, hurt)
    for moments, hurts in ((STEPS, HURTS), (MACHINES, AT_STATES))
    for moment in moments
    for hurt in hurts
)
CELLS = tuple(cell for cell in CROSSED if not why_not(cell))
EMPTY = {cell: why_not(cell) for cell in CROSSED if why_not(cell)}
