"""Run the whole matrix in a process pool and print the results."""

import time
from collections.abc import Sequence
from functools import partial

from rich.console import Console

from cli.io.terminal import Terminal
from lab.report.page import as_rich
from tests.rigs.sim.matrix import report
from tests.rigs.sim.matrix.cell_runner import SEED, CellResult, Verdict, run_cell
from tests.rigs.sim.matrix.cells import CELLS
from tests.rigs.sim.seed_pool import run_with_progress


def run_matrix(
    seed: int | None = None, processes: int = 2, console: Console | None = None
) -> list[CellResult]:
    """Run every cell and print the tables. Another `seed` runs the same cells with other timing."""
    console, started_s = console or Terminal(), time.monotonic()
    cell_result = partial(run_cell, seed=SEED if seed is None else seed)
    results = run_with_progress("cells", cell_result, CELLS, processes, console)
    by_cell = {finished.cell: finished for finished in results}
    for table in (report.steps_table(by_cell), report.states_table(by_cell)):
        rich_table = as_rich(table)
        rich_table.box, rich_table.padding, rich_table.pad_edge = None, (0, 0, 0, 1), False
        console.print(rich_table)
    for message in report.failure_messages(results):
        console.print(message, soft_wrap=True)
    console.print(report.summary(results, time.monotonic() - started_s))
    return results


def all_passed(results: Sequence[CellResult]) -> bool:
    return all(cell_result.verdict is Verdict.HOLDS for cell_result in results)
