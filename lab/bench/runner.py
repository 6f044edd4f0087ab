"""The entry point of `hvlab bench`: select benchmarks, run them and write the results."""

import asyncio
import dataclasses
import json
import subprocess
import sys
import tempfile
from collections.abc import Callable, Collection, Sequence
from functools import partial
from pathlib import Path

import rich.console
import rich.table
import typer
import uvloop

from cli.errors import error_json
from cli.io.terminal import Terminal
from lab.bench import Part
from lab.bench.benchmark import (
    Options,
    PartResult,
    not_measured,
)
from lab.bench.experiment.labs import OWN_LAB, LabChoice
from lab.bench.experiment.machine_load import free_processors, is_busy
from lab.bench.experiment.progress import estimate_run_s, rough_time, time_left_s
from lab.bench.labels import label
from lab.bench.migration import comparison_runner, comparisons, marking
from lab.bench.migration.page_path import CHUNK_BYTES
from lab.bench.migration.run_goals import NAMES
from lab.bench.output import Output, unused_files
from lab.bench.parts import BENCHMARKS, run_part
from lab.bench.report import comparison_section, comparison_table, conclusion
from lab.common.errors import LabError
from lab.process.interrupts import interrupt_on_termination, uninterrupted
from lab.report.page import Table, as_rich
from protocol.errors import ClusterError
from protocol.io.clock import boottime
from protocol.io.os_errors import in_words
from protocol.units import parse_size
from tests.rigs.bench.links import slow_links as links

FOR_USERS = ("guide", "failover", "drain", "storage", "interference", "policies")
WIDTH = 150
"""The table width when output is not a terminal."""

DEFAULT_ROUNDS = 10
GUIDE_ROUNDS = 3
FAILURES = (LabError, ClusterError, OSError, RuntimeError, subprocess.SubprocessError)
"""What a benchmark raises if a lab or another program fails under it."""

GOALS: dict[Part, Collection[str]] = {Part.GOALS: NAMES, Part.LINKS: links.SECTIONS}
"""What `--only` selects from."""


def parse_memory(text: str) -> int:
    """Parse a memory size such as `1GiB`, which must be a positive multiple of 1 MiB."""
    try:
        size = parse_size(text)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None
    if size == 0 or size % CHUNK_BYTES:
        raise typer.BadParameter(f"{text} is not a positive multiple of 1MiB")
    return size


def select_benchmarks(names: Sequence[str]) -> list[str]:
    """Validate and deduplicate benchmark names. Default: all parts and the `marking` comparison."""
    known = {part.value for part in Part} | set(comparisons.NAMES)
    for name in names:
        if name not in known:
            raise typer.BadParameter(f"unknown benchmark {name!r}: see hvlab bench --list-all")
    return list(dict.fromkeys(names)) or [*(part.value for part in Part), "marking"]


def parse_goals(only: str, known: Collection[str] = NAMES) -> list[str]:
    """Parse the goal names of `--only`. An empty list means all goals."""
    rows = [name.strip() for name in only.split(",") if name.strip()]
    for name in rows:
        if name not in known:
            raise typer.BadParameter(f"unknown goal {name!r}: choose from {', '.join(known)}")
    return rows


def show_list(*, with_tuning: bool = False) -> None:
    """Print the benchmarks for users, and on request those for tuning hvlab."""
    rows = _listed_rows()
    for_users = {name: rows.pop(name) for name in FOR_USERS}
    experiments = "To ask a question of your own, see hvlab experiment --help."
    times = "Times are rough, for the default options on two processors."
    console = _console()
    console.print(_listing("Benchmarks of a cluster", for_users, caption=times))
    if with_tuning:
        console.print(_listing("Benchmarks for tuning hvlab", rows, caption=times))
    else:
        console.print(f"hvlab bench --list-all adds {len(rows)} benchmarks for tuning hvlab.")
    console.print(experiments)


def _console() -> rich.console.Console:
    return Terminal(width=None if sys.stdout.isatty() else WIDTH)


def _listing(title: str, rows: dict[str, tuple[str, str]], caption: str) -> rich.table.Table:
    table = rich.table.Table(title=title, caption=caption)
    table.add_column("name", no_wrap=True)
    table.add_column("what it measures (the first case is the baseline)")
    table.add_column("needs")
    table.add_column("time", justify="right", no_wrap=True)
    for name, (about, needs) in rows.items():
        table.add_row(name, about, needs, rough_time(estimate_s(name)))
    return table


def _listed_rows() -> dict[str, tuple[str, str]]:
    """Return what each benchmark and comparison measures, and what it needs."""
    rows = {}
    for part, benchmark in BENCHMARKS.items():
        suffix = f"; --only selects from {', '.join(GOALS[part])}" if part in GOALS else ""
        rows[part.value] = (benchmark.about + suffix, benchmark.needs or "-")
    for comparison in map(comparisons.comparison, comparisons.NAMES):
        cases = "; ".join(label(case.name) for case in comparison.cases)
        needs = "QEMU, gcc, hvlab[bench]" if any(case.qemu for case in comparison.cases) else "-"
        rows[comparison.name] = (f"{comparison.about}. {cases}", needs)
    return rows


def estimate_s(
    name: str,
    rounds: int | None = None,
    memory_bytes: int = comparisons.GIB,
    goals: Sequence[str] = (),
) -> float:
    """Return roughly how long a benchmark or a comparison takes."""
    usual = GUIDE_ROUNDS if name == Part.GUIDE.value else DEFAULT_ROUNDS
    rounds = rounds or usual
    if name in comparisons.NAMES:
        comparison = comparisons.comparison(name)
        size = comparisons.memory_bytes(comparison, memory_bytes)
        round_s = sum(estimate_run_s(comparisons.resized(case, size)) for case in comparison.cases)
        return round_s * min(rounds, comparisons.ROUNDS_MAX.get(name, rounds))
    benchmark = BENCHMARKS[Part(name)]
    most = benchmark.rounds_max or max(rounds, usual)
    share = len(goals) / len(GOALS[Part(name)]) if goals and Part(name) in GOALS else 1
    return 60 * benchmark.minutes * share * min(rounds, most) / min(usual, most)


def compare(name: str, options: Options) -> PartResult:
    """Run one named comparison."""
    compared = uvloop.run(
        comparison_runner.run_comparison(
            comparisons.comparison(name),
            options.memory_bytes,
            options.rounds,
            options.folder,
            options.note,
            on_run=lambda so_far, share: options.save(_comparison_result(so_far), share),
        )
    )
    result = _comparison_result(compared)
    if name != "marking":
        return result
    settled = marking.plateaus(compared)
    data = result.data | {"plateaus": [dataclasses.asdict(plateau) for plateau in settled]}
    tables = [marking.table(settled), *result.tables]
    return PartResult(data, tables, [marking.report_section(compared)], result.evidence)


def _comparison_result(compared: comparison_runner.ComparisonResult) -> PartResult:
    return PartResult(
        comparison_runner.as_data(compared),
        [comparison_table(compared, brief=True)],
        [comparison_section(compared)],
        evidence=[
            not_measured(label(each.case.name), each.missing)
            for each in compared.found
            if each.missing
        ],
        conclusion=conclusion(compared),
    )


@dataclasses.dataclass
class _Progress:
    """Reports on the running benchmark. `later_s` is the estimate for those that follow it."""

    name: str
    output: Output
    estimate_s: float
    later_s: float
    share_done: float = 0.0
    began_s: float = dataclasses.field(default_factory=boottime)

    def note(self, line: str) -> None:
        left_s = time_left_s(self.estimate_s, boottime() - self.began_s, self.share_done)
        Terminal(stderr=True).out(f"{line} (about {rough_time(left_s + self.later_s)} left)")

    def save(self, result: PartResult, share_done: float) -> None:
        self.share_done = share_done
        self.output.results[self.name] = result
        self.output.save(is_final=False)


def run_and_keep(name: str, measure: Callable[[], PartResult], output: Output) -> LabError | None:
    """Run one benchmark and save its result. If it fails, keep what it has and return the error."""

    def check_machine() -> None:
        if name not in output.busy and is_busy(asyncio.run(free_processors())):
            output.busy.append(name)

    check_machine()
    output.unfinished = name
    failure: LabError | None = None
    try:
        result = measure()
        if result.failure:
            failure = LabError(f"{name}: {result.failure}")
    except FAILURES as error:
        failure = error if isinstance(error, LabError) else LabError(f"{name}: {in_words(error)}")
        so_far = output.results.get(name, PartResult({"not_available": in_words(error)}, []))
        tables = [*so_far.tables, Table(name, ("result",), [(f"failed: {in_words(error)}",)])]
        result = dataclasses.replace(so_far, tables=tables, failure=in_words(error) or repr(error))
    output.results[name] = result
    output.unfinished = ""
    check_machine()
    if name in output.busy and name in comparisons.NAMES and result.conclusion:
        # These runs do not record whether they filled a link, so all their times are disturbed.
        too_busy = "The machine was too busy to compare the cases."
        output.results[name] = dataclasses.replace(result, conclusion=too_busy)
    output.save(is_final=False)
    return failure


@interrupt_on_termination()
def run(
    names: Sequence[str],
    rounds: int | None,
    memory: str,
    html_file: Path | None,
    json_file: Path | None,
    *,
    as_json: bool,
    only: str = "",
    lab: LabChoice = OWN_LAB,
) -> None:
    """Run the named benchmarks, print their tables and write the requested files."""
    narrowed = Part.LINKS if Part.LINKS.value in names else Part.GOALS
    goals = parse_goals(only, GOALS[narrowed])
    selected = select_benchmarks([*names, *([narrowed.value] if goals else [])])
    if lab != OWN_LAB and selected != [Part.GUIDE.value]:
        raise typer.BadParameter("only the benchmark guide can use another lab: run it alone")
    if Part.GUIDE.value in names and not (html_file or json_file or as_json):
        html_file, json_file = unused_files(Part.GUIDE.value)
    output = Output(
        selected=selected,
        memory_bytes=parse_memory(memory),
        rounds=rounds or DEFAULT_ROUNDS,
        html_file=html_file,
        json_file=json_file,
    )
    output.check_writable()
    estimates_s = [estimate_s(name, rounds, output.memory_bytes, goals) for name in selected]
    failures = []
    try:
        for index, name in enumerate(selected):
            progress = _Progress(name, output, estimates_s[index], sum(estimates_s[index + 1 :]))
            progress.note(f"Benchmark {index + 1} of {len(selected)}: {name}")
            with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
                options = Options(
                    output.memory_bytes,
                    output.rounds,
                    Path(folder),
                    note=progress.note,
                    goals=goals if name == narrowed.value else (),
                    has_chosen_rounds=rounds is not None,
                    lab=lab,
                    save=progress.save,
                )
                try:
                    if failure := run_and_keep(name, partial(_measure, name, options), output):
                        failures.append(failure)
                finally:  # after Ctrl-C too
                    if name in output.results and not as_json:
                        _show(output.results[name])
    finally:
        _finish(output)
    if as_json:
        error = error_json(failures[0]) if failures else {}
        print(json.dumps(output.as_data() | error, indent=2))
    if failures:
        raise typer.Exit(failures[0].exit_code) if as_json else failures[0]


def _measure(name: str, options: Options) -> PartResult:
    return compare(name, options) if name in comparisons.NAMES else run_part(Part(name), options)


def _show(result: PartResult) -> None:
    out = _console()
    for table in result.tables:
        out.print(as_rich(table))
    if result.conclusion:
        out.out(result.conclusion)
    if not_checked := [goal for goal, is_met in result.goals.items() if is_met is None]:
        out.out(f"Not checked: {'; '.join(not_checked)}")


def _finish(output: Output) -> None:
    lines = output.warnings()
    if output.results and output.files:
        with uninterrupted():
            output.save(is_final=True)
        lines.append(f"Results: {', '.join(map(str, output.files))}")
    for line in lines:
        Terminal(stderr=True).out(line)
