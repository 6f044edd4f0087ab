"""Distribute an exploration over several processes."""

import functools
import pickle
import time
from concurrent.futures import ProcessPoolExecutor, as_completed
from multiprocessing import active_children, get_context

from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

from lab.process.interrupts import shielding_children
from protocol.units import plural
from tests.rigs.sim.exploration.deviations import Budget
from tests.rigs.sim.exploration.explorer import Explorer, SearchStats
from tests.rigs.sim.exploration.stories import SCENARIOS, Scenario

BATCH_SIZE = 20
"""Branches per job."""


def find_scenario(name: str) -> Scenario:
    return next(scenario for scenario in SCENARIOS if scenario.name == name)


@functools.cache
def _explorer(scenario: str, until_s: float) -> Explorer:
    """Return this process's explorer.

    Jobs share it, so that they prune each other's visited states.
    """
    return Explorer(find_scenario(scenario).allows_faults, lambda: time.monotonic() > until_s)


def explore_batch(
    scenario: str, branches: list[tuple[bytes, Budget]], until_s: float
) -> SearchStats:
    """Explore one batch of the branches that follow a first deviation."""
    explorer = _explorer(scenario, until_s)
    explorer.stats = SearchStats()
    for pickled, left in branches:
        explorer.explore(pickle.loads(pickled), left)
    return explorer.stats


def explore(
    scenario: Scenario, budget: Budget, until_s: float, processes: int, console: Console
) -> SearchStats:
    """Explore all executions within the budget, or as many as possible before `until_s`."""
    explorer = Explorer(scenario.allows_faults, lambda: time.monotonic() > until_s)
    branches = explorer.first_branches(scenario.begin(), budget)
    stats = explorer.stats
    batches = [
        branches[at :: -(-len(branches) // BATCH_SIZE)]
        for at in range(-(-len(branches) // BATCH_SIZE))
    ]
    bar = Progress(
        TextColumn(f"{scenario.name}, {plural(budget.total, 'deviation')}", markup=False),
        BarColumn(),
        MofNCompleteColumn(),
        TimeElapsedColumn(),
        console=console,
    )
    with bar, ProcessPoolExecutor(processes, mp_context=get_context("spawn")) as pool:
        task = bar.add_task("", total=len(batches))
        try:
            with shielding_children():  # the first jobs start the workers
                jobs = [
                    pool.submit(explore_batch, scenario.name, batch, until_s) for batch in batches
                ]
            for job in as_completed(jobs):
                stats.add(job.result())
                bar.advance(task)
        except KeyboardInterrupt:
            for worker in active_children():
                worker.terminate()
            raise
    return stats
