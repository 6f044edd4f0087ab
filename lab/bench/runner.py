"""The entry point of `hvlab bench`: select benchmarks, run them and write the results."""

import asyncio
import dataclasses
import json
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

import rich.console
import rich.table
import typer

from cli.errors import error_json
from cli.io.terminal import Terminal
from lab.bench.benchmark import (
    DEFAULT_ROUNDS,
    Benchmark,
    Options,
    PartResult,
    not_measured,
)
from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.design import BUILTIN
from lab.bench.experiment.labs import OWN_LAB, LabChoice
from lab.bench.experiment.machine_load import free_processors, is_busy
from lab.bench.experiment.progress import rough_time, time_left_s
from lab.bench.output import Output, unused_files
from lab.common.errors import LabError
from lab.process.interrupts import interrupt_on_termination, uninterrupted
from lab.report.page import Table, as_rich
from protocol.advice import advise
from protocol.errors import ClusterError
from protocol.io.clock import boottime
from protocol.io.os_errors import in_words
from protocol.units import parse_size

WIDTH = 150
"""The table width when output is not a terminal."""

FAILURES = (LabError, ClusterError, OSError, RuntimeError, subprocess.SubprocessError)
"""What a benchmark raises if a lab or another program fails under it."""

DEFAULT_MEMORY = "1GiB"
MIB = 1 << 20


def parse_memory(text: str) -> int:
    """Parse a memory size such as `1GiB`, which must be a positive multiple of 1 MiB."""
    try:
        size = parse_size(text)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None
    if size == 0 or size % MIB:
        raise typer.BadParameter(f"{text} is not a positive multiple of 1MiB")
    return size


def select_benchmarks(benchmarks: Mapping[str, Benchmark], names: Sequence[str]) -> list[str]:
    """Validate and deduplicate benchmark names. Default: all."""
    for name in names:
        if name in benchmarks:
            continue
        if name in (file.stem for file in BUILTIN.glob("*.yaml")):
            raise typer.BadParameter(f"{name} is an experiment: run {advise('experiment', name)}")
        raise typer.BadParameter(f"unknown benchmark {name!r}: choose from {', '.join(benchmarks)}")
    return list(dict.fromkeys(names or benchmarks))


def show_list(benchmarks: Mapping[str, Benchmark]) -> None:
    times = "Times are rough, for the default options on two processors."
    table = rich.table.Table(title="Benchmarks", caption=times)
    table.add_column("name", no_wrap=True)
    table.add_column("what it measures")
    table.add_column("needs")
    table.add_column("time", justify="right", no_wrap=True)
    for name, benchmark in benchmarks.items():
        duration = rough_time(benchmark.estimate_s())
        table.add_row(name, benchmark.about, benchmark.needs or "-", duration)
    console = _console()
    console.print(table)
    console.print("To ask a question of your own, see hvlab experiment --help.")


def _console() -> rich.console.Console:
    return Terminal(width=None if sys.stdout.isatty() else WIDTH)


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
    output.save(is_final=False)
    return failure


@interrupt_on_termination()
def run(
    benchmarks: Mapping[str, Benchmark],
    names: Sequence[str],
    *,
    rounds: int | None,
    memory: str | None,
    html_file: Path | None,
    json_file: Path | None,
    as_json: bool,
    lab: LabChoice = OWN_LAB,
) -> None:
    """Run the named benchmarks, print their tables and write the requested files."""
    selected = select_benchmarks(benchmarks, names)
    if lab != OWN_LAB and selected != ["guide"]:
        raise typer.BadParameter("only the benchmark guide can use another lab: run it alone")
    for name in names:
        if memory and (experiment := benchmarks[name].experiment):
            raise typer.BadParameter(
                f"{name} takes no --memory: change it in a copy of the experiment, which "
                f"{advise('experiment', experiment, '--print')} prints"
            )
    if "guide" in names and not (html_file or json_file or as_json):
        html_file, json_file = unused_files("guide")
    output = Output(
        selected=selected,
        memory_bytes=parse_memory(DEFAULT_MEMORY if memory is None else memory),
        rounds=rounds or DEFAULT_ROUNDS,
        html_file=html_file,
        json_file=json_file,
    )
    output.check_writable()
    estimates_s = [benchmarks[name].estimate_s(rounds) for name in selected]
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
                    has_chosen_rounds=rounds is not None,
                    lab=lab,
                    save=progress.save,
                )
                measure = partial(_measure, name, benchmarks[name], options)
                try:
                    if failure := run_and_keep(name, measure, output):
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


def _measure(name: str, benchmark: Benchmark, options: Options) -> PartResult:
    """Run one benchmark, or report what this machine lacks for it."""
    if missing := benchmark.missing_requirement():
        return _skipped(name, missing)
    if benchmark.rounds_max is not None:
        options = dataclasses.replace(options, rounds=min(options.rounds, benchmark.rounds_max))
    try:
        return benchmark.run(options)
    except Unsupported as error:
        return _skipped(name, str(error))


def _skipped(name: str, reason: str) -> PartResult:
    table = Table(name, ("result",), [(f"not available: {reason}",)])
    return PartResult({"not_available": reason}, [table], evidence=[not_measured(reason)])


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
