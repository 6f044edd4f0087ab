"""Distribute an exploration over several processes."""

import functools
import pickle
import time
from concurrent.futures import ProcessPoolExecutor, as_completed
from multiprocessing import get_context

from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

from lab.exploration.deviations import Budget
from lab.exploration.explorer import Explorer, Tally
from lab.exploration.stories import STORIES, Story
from protocol.units import plural

SHARE = 20
"""Branches per job."""


def named(name: str) -> Story:
    return next(story for story in STORIES if story.name == name)


@functools.cache
def _explorer(story: str, until_s: float) -> Explorer:
    """Return this process's explorer.

    Jobs share it, so that they prune each other's visited states.
    """
    return Explorer(named(story).is_open, lambda: time.monotonic() > until_s)


def explore_share(story: str, begun: list[tuple[bytes, Budget]], until_s: float) -> Tally:
    """Explore one batch of the branches that follow a first deviation."""
    explorer = _explorer(story, until_s)
    explorer.tally = Tally()
    for kept, left in begun:
        explorer.explore(pickle.loads(kept), left)
    return explorer.tally


def explore(
    story: Story, budget: Budget, until_s: float, processes: int, console: Console
) -> Tally:
    """Explore all executions within the budget, or as many as possible before `until_s`."""
    explorer = Explorer(story.is_open, lambda: time.monotonic() > until_s)
    begun = explorer.first(story.begin(), budget)
    tally = explorer.tally
    shares = [begun[at :: -(-len(begun) // SHARE)] for at in range(-(-len(begun) // SHARE))]
    bar = Progress(
        TextColumn(f"{story.name}, {plural(budget.total, 'deviation')}"),
        BarColumn(),
        MofNCompleteColumn(),
        TimeElapsedColumn(),
        console=console,
    )
    with bar, ProcessPoolExecutor(processes, mp_context=get_context("spawn")) as pool:
        task = bar.add_task("", total=len(shares))
        jobs = [pool.submit(explore_share, story.name, share, until_s) for share in shares]
        for job in as_completed(jobs):
            tally.add(job.result())
            bar.advance(task)
    return tally
