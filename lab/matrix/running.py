"""Run the whole matrix in a process pool and print the results."""

import time
from collections.abc import Sequence
from functools import partial

from rich.console import Console

from lab.bench.report import as_rich
from lab.matrix import report
from lab.matrix.cells import CELLS
from lab.matrix.playing import SEED, Played, Verdict, play
from lab.simulation.runners.display import all_played


def play_matrix(
    seed: int | None = None, processes: int = 2, console: Console | None = None
) -> list[Played]:
    """Run every cell and print the tables. Another `seed` runs the same cells with other timing."""
    console, began = console or Console(), time.monotonic()
    one = partial(play, seed=SEED if seed is None else seed)
    played = all_played("cells", one, CELLS, processes, console)
    by_cell = {one.cell: one for one in played}
    for table in (report.steps_table(by_cell), report.states_table(by_cell)):
        shown = as_rich(table)
        shown.box, shown.padding, shown.pad_edge = None, (0, 0, 0, 1), False
        console.print(shown)
    for message in report.off(played):
        console.print(message, markup=False, highlight=False, soft_wrap=True)
    console.print(report.summary(played, time.monotonic() - began), highlight=False)
    return played


def is_well(played: Sequence[Played]) -> bool:
    return all(one.verdict is Verdict.KEPT for one in played)
