"""Run seeds in a process pool and print progress, failures and replay commands."""

import contextlib
import multiprocessing
from collections.abc import Callable, Iterable, Iterator
from multiprocessing import resource_tracker
from multiprocessing.pool import Pool
from typing import Protocol, TypeVar

from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

from lab.process.interrupts import shielding_children

LOG_LINES = 60


class SeedReport(Protocol):
    """The result of one seed of any kind."""

    @property
    def seed(self) -> int: ...

    @property
    def failure(self) -> str: ...

    @property
    def log(self) -> tuple[str, ...]: ...

    @property
    def fingerprint(self) -> str: ...

    @property
    def inconclusive_reason(self) -> str: ...


R = TypeVar("R", bound=SeedReport)
S = TypeVar("S")
T = TypeVar("T")


@contextlib.contextmanager
def worker_pool(processes: int) -> Iterator[Pool]:
    """Run a process pool whose workers never see Ctrl-C. They end with the block."""
    resource_tracker.ensure_running()  # starting it would unblock the signal
    with contextlib.ExitStack() as stack:
        with shielding_children():
            pool = stack.enter_context(multiprocessing.get_context("spawn").Pool(processes))
        yield pool


def map_seeds(run: Callable[[int], R], seeds: Iterable[int], processes: int = 2) -> Iterator[R]:
    """Yield the reports in seed order, however many processes there are.

    With one, run in this process.
    """
    if processes == 1:
        yield from map(run, seeds)
        return
    with worker_pool(processes) as pool:
        yield from pool.imap(run, seeds, chunksize=2)


def run_with_progress(
    label: str,
    run: Callable[[S], T],
    cases: Iterable[S],
    processes: int,
    console: Console,
) -> list[T]:
    """Run all cases in a process pool with a progress bar, and return the results in order."""
    wanted, outcomes = list(cases), list[T]()
    columns = (
        TextColumn(label, markup=False),
        BarColumn(),
        MofNCompleteColumn(),
        TimeElapsedColumn(),
    )
    with Progress(*columns, console=console) as bar, worker_pool(processes) as pool:
        task = bar.add_task(label, total=len(wanted))
        for outcome in pool.imap(run, wanted, chunksize=4):
            outcomes.append(outcome)
            bar.advance(task)
    return outcomes


def collect_reports(reports: Iterable[R], total: int, command: str, console: Console) -> list[R]:
    """Collect `reports` with a progress bar, printing each failed or inconclusive one as it
    arrives.
    """
    collected = []
    columns = (
        TextColumn("seeds", markup=False),
        BarColumn(),
        MofNCompleteColumn(),
        TimeElapsedColumn(),
    )
    with Progress(*columns, console=console) as bar:
        task = bar.add_task("seeds", total=total)
        for report in reports:
            collected.append(report)
            bar.advance(task)
            if not has_passed(report):
                print_verdict(report, command, console)
    return collected


def has_passed(report: SeedReport) -> bool:
    return not report.failure and not report.inconclusive_reason


def print_verdict(
    report: SeedReport, command: str, console: Console, with_log: bool = True
) -> None:
    """Print a seed's verdict.

    For a failure, also print the end of its log and the replay command.
    """
    if report.failure:
        for line in report.log[-LOG_LINES:] if with_log else ():
            console.print(line, soft_wrap=True)
        console.print(f"seed {report.seed}: {report.failure}", soft_wrap=True)
        console.print(f"replay: {command} --seed {report.seed}")
    elif report.inconclusive_reason:
        console.print(f"seed {report.seed} is inconclusive: {report.inconclusive_reason}")
    else:
        console.print(
            f"seed {report.seed}: all invariants held, log hash {report.fingerprint[:16]}"
        )
