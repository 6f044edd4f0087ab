"""The cells of the matrix: every moment of a migration crossed with every fault.

What cannot meet is listed with its reason.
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
"""What strikes in each state of a machine; steps have all rows."""


@dataclass(frozen=True, slots=True)
class Cell:
    """`hurt` is the name of a row."""

    moment: Moment
    hurt: str

    def __str__(self) -> str:
        return f"{self.moment}, {self.hurt}"


NUMBERS = {moment.name: number for number, moment in enumerate(STEPS, start=1)}

NEVER: tuple[tuple[str, int, int, str], ...] = (
    ("source: storage-fails", 1, 14, "the VM's disks are opened at the other end"),
    ("target: storage-fails", 11, 14, "the VM's disks are open already"),
    ("target: kill-guest", 1, 3, "no process has been made for the VM there yet"),
    ("target: evict", 1, 14, "a node that gets a VM, or has one, is not let go"),
    ("source: kill-guest", 12, 14, "the VM has left, and its process ends by itself"),
    ("source: pause-in-write", 11, 14, "its guest writes nothing any more"),
    ("san: pause-owner-in-write", 11, 14, "nobody writes until the guest runs again"),
    ("network: limit-bandwidth", 10, 13, "no page travels then"),
    ("network: reset-connection", 1, 4, "the connection is not there yet"),
    ("network: reset-connection", 12, 13, "the connection has served its purpose, and is closed"),
    ("operators: cancel", 1, 1, "there is no attempt yet that could be cancelled"),
    ("operators: cancel", 12, 14, "it is decided, and nobody can cancel it any more"),
)
"""Rows by how their names begin, the first and the last step that they cannot meet, and why."""


def why_not(cell: Cell) -> str:
    """Why the two cannot meet; empty for those that do."""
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
