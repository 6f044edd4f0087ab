"""`hvlab play`: run scenario scripts on any fabric and check their expectations."""

import contextlib
import shlex
import sys
from collections import Counter
from collections.abc import Callable, Generator, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from cli.errors import EXIT_OK, UsageError
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.labs import home, print_json, progress_printer
from lab.process.interrupts import cancel_on_signals
from protocol.units import plural

if TYPE_CHECKING:
    from lab.verify.scenarios.results import ScenarioResult
    from lab.verify.simulation.cluster import ClusterHook


def play(
    scripts: Annotated[
        list[Path],
        typer.Argument(
            metavar="SCRIPT...",
            help="Scenario scripts, folders that each contain one, or names of built-in incidents.",
        ),
    ],
    fabric: Annotated[
        str, typer.Option(help="Where to run: simulated, loopback, netns or compose.")
    ] = "simulated",
    seed: Annotated[
        int | None,
        typer.Option(min=0, help="Random seed of the simulation. Default: the script's seed."),
    ] = None,
    record: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            help="Write a record for hvlab check to this new file. Needs a single simulated "
            "script.",
        ),
    ] = None,
    junit: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Write the results to this file as JUnit XML."),
    ] = None,
    html: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Write an HTML report with a timeline of each scenario."),
    ] = None,
    as_json: Json = False,
) -> None:
    """Run scenario scripts and check their expectations.

    Scenarios run in simulated time, or with --fabric on real processes, which must reach the same
    state as the simulation.

    Exit codes: 0 all passed, 1 one failed, 4 one was inconclusive.
    """
    from lab.verify.recording.simulated import recording
    from lab.verify.scenarios.results import EXIT_CODES, as_junit, worst_verdict

    if record is not None and (fabric != "simulated" or len(scripts) > 1):
        raise UsageError(
            "--record needs a single script on the simulated fabric: use hvlab record for real labs"
        )

    check_folders(junit, html)
    reports: list[tuple[Path, Callable[[Sequence[ScenarioResult]], str]]] = []
    if junit is not None:
        reports.append((junit, as_junit))
    if html is not None:
        from lab.report.page import Machine
        from lab.verify.scenarios.report import render_report

        reports.append((html, partial(render_report, Machine.current(), shlex.join(sys.argv))))
    finished_runs = []
    with recording(record) as watched:
        with contextlib.closing(run_scripts(scripts, fabric, seed, as_json, watched)) as runs:
            for outcome in runs:
                finished_runs.append(outcome)
                # After each scenario, so that an interrupted run leaves partial reports.
                for file, render in reports:
                    file.write_text(render(finished_runs), encoding="utf-8")
    verdict = worst_verdict(finished.verdict for finished in finished_runs)
    if as_json:
        data = [finished.to_json() for finished in finished_runs]
        print_json({"fabric": fabric, "verdict": verdict.value, "played": data})
    else:
        typer.echo(summary(finished_runs))
    if (code := EXIT_CODES[verdict]) != EXIT_OK:
        raise typer.Exit(code)


def check_folders(*files: Path | None) -> None:
    """Raise UsageError for a report path that is a folder or lies in a missing one."""
    for file in files:
        if file is not None and (file.is_dir() or not file.absolute().parent.is_dir()):
            raise UsageError(f"cannot write {file}: expected a file name in an existing folder")


def run_scripts(
    scripts: Sequence[Path], fabric: str, seed: int | None, as_json: bool, watched: "ClusterHook"
) -> "Generator[ScenarioResult, None, None]":
    """Run the scripts in order, yielding each result.

    All are validated before the first one runs.
    """
    from lab.containers.temporary_lab import engine_for
    from lab.deploy.cluster import prepare_linux_guests
    from lab.deploy.reaper import reaping
    from lab.verify.scenarios import execution as playing  # deferred: slow to import
    from lab.verify.scenarios.judged.live_runs import LiveEnvironment
    from lab.verify.scenarios.judged.playing import load_schedule, play_judged

    backend, note = playing.find_fabric(fabric), progress_printer(as_json)
    loaded = {path: playing.load_script(path) for path in scripts}
    schedules = {}
    simulations = {}
    if backend is None:
        for path, script in loaded.items():
            playing.require_simulation_support(script, path)
    else:
        note(f"Trying {plural(len(loaded), 'scenario')} in simulated time first")
        for path in loaded:
            if reference := playing.find_reference(path, backend, seed, note):
                simulations[path] = reference
            else:
                schedules[path] = load_schedule(path, backend)
        if any(script.creates_linux_vms for script in loaded.values()):
            prepare_linux_guests(note)
    with contextlib.ExitStack() as process:
        process.enter_context(engine_for(fabric, note))
        reaper = None if backend is None else process.enter_context(reaping(home()))
        for path in scripts:
            note(f"{path}: {loaded[path].description}")
            if backend is None or reaper is None:
                outcome = playing.run_simulated(path, seed, watched).result
                note(outcome.log.rstrip())
            elif path in schedules:
                env = LiveEnvironment(home(), backend, reaper.register, note, cancel_on_signals)
                outcome = run(cancel_on_signals(play_judged(path, schedules[path], env)))
            else:
                reaper.register(name := playing.new_lab_name())
                on_lab = playing.run_and_check_live(simulations[path], home(), backend, note, name)
                outcome = run(cancel_on_signals(on_lab))
            for checked in outcome.expectations:
                note(f"{checked.verdict.value:>12} {checked.text}: {checked.observed}")
            note("")
            yield outcome


def summary(finished_runs: "Sequence[ScenarioResult]") -> str:
    """Return a line for each unmet expectation, then the totals by verdict."""
    failures = [
        f"{checked.verdict.value}: {outcome.name}: {checked.text}: {checked.observed}"
        for outcome in finished_runs
        for checked in outcome.expectations
        if checked.is_unmet
    ]
    counts = Counter(outcome.verdict.value for outcome in finished_runs)
    totals = ", ".join(f"{count} {verdict}" for verdict, count in counts.items())
    return "\n".join(
        [
            *failures,
            f"{plural(len(finished_runs), 'scenario')} on {finished_runs[0].fabric}: {totals}",
        ]
    )


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab play my-script",
            "hvlab play slow-failover",
            "hvlab play scenarios/* --fabric loopback",
            "hvlab play my-script --fabric netns --json",
            "hvlab play my-script --fabric compose",
            "hvlab play my-script --record run.jsonl",
            "hvlab play scenarios/* --junit verdicts.xml --html report.html",
        )
    )(play)
