"""`hvlab play`: run scenario scripts on any fabric and check their expectations."""

import contextlib
import shlex
import sys
from collections import Counter
from collections.abc import Callable, Generator, Iterable, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from cli.errors import DONE, BadWords
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.labs import ending_in_order, home, noting, print_data
from protocol.units import plural

if TYPE_CHECKING:
    from lab.scenarios.played import Played
    from lab.simulation.cluster import Watched


def play(
    scripts: Annotated[
        list[Path],
        typer.Argument(
            metavar="SCRIPT...", help="Scenario scripts, or folders that each contain one."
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
    from lab.recording.simulated import recorded
    from lab.scenarios.played import EXIT_CODES, as_junit, worst

    if record is not None and (fabric != "simulated" or len(scripts) > 1):
        raise BadWords(
            "--record needs a single script on the simulated fabric: use hvlab record for real labs"
        )

    check_folders(junit, html)
    reports: list[tuple[Path, Callable[[Sequence[Played]], str]]] = []
    if junit is not None:
        reports.append((junit, as_junit))
    if html is not None:
        from lab.bench.report import Machine
        from lab.scenarios.report import report

        reports.append((html, partial(report, Machine.this(), shlex.join(sys.argv))))
    played = []
    with recorded(record) as watched:
        with contextlib.closing(each_played(scripts, fabric, seed, as_json, watched)) as playing:
            for one in playing:
                played.append(one)
                for (
                    file,
                    told,
                ) in (
                    reports
                ):  # after each scenario, so that an interrupted run leaves partial reports
                    file.write_text(told(played), encoding="utf-8")
    verdict = worst(one.verdict for one in played)
    if as_json:
        data = [one.data() for one in played]
        print_data({"fabric": fabric, "verdict": verdict.value, "played": data})
    else:
        typer.echo(summary(played))
    if (code := EXIT_CODES[verdict]) != DONE:
        raise typer.Exit(code)


def check_folders(*files: Path | None) -> None:
    """Raise UsageError for a report path that is a folder or lies in a missing one."""
    for file in files:
        if file is not None and (file.is_dir() or not file.absolute().parent.is_dir()):
            raise BadWords(f"cannot write {file}: expected a file name in an existing folder")


def each_played(
    scripts: Sequence[Path], fabric: str, seed: int | None, as_json: bool, watched: "Watched"
) -> "Generator[Played, None, None]":
    """Run the scripts in order, yielding each result.

    All are validated before the first one runs.
    """
    from lab.fabric.layout import COMPOSE
    from lab.process.reaper import keeping
    from lab.scenarios import playing  # deferred: slow to import

    made_by, note = playing.fabric_of(fabric), noting(as_json)
    for path in scripts:
        playing.read(path)
    tales: Iterable[playing.Told] = (playing.simulated(path, seed, watched) for path in scripts)
    if made_by is not None:
        note(f"Running {plural(len(scripts), 'scenario')} in simulated time first")
        tales = list(tales)
        for told in tales:
            playing.refuse_what_no_lab_can(told, made_by)
    with contextlib.ExitStack() as process:
        if fabric == COMPOSE:
            from lab.containers.engine import ready_engine

            process.enter_context(ready_engine(note))
        keeper = None if made_by is None else process.enter_context(keeping(home()))
        for told in tales:
            note(f"{told.path}: {told.script.promise}")
            if made_by is None or keeper is None:
                note(told.played.log.rstrip())
                one = told.played
            else:
                keeper.keep(name := playing.new_name())
                on_lab = playing.judged_on(told, home(), made_by, note, name)
                one = run(ending_in_order(on_lab))
            for judged in one.judged:
                note(f"{judged.verdict.value:>12} {judged.words}: {judged.found}")
            note("")
            yield one


def summary(played: "Sequence[Played]") -> str:
    """Return a line for each unmet expectation, then the totals by verdict."""
    off = [
        f"{judged.verdict.value}: {one.name}: {judged.words}: {judged.found}"
        for one in played
        for judged in one.judged
        if judged.is_off
    ]
    counts = Counter(one.verdict.value for one in played)
    told = ", ".join(f"{count} {verdict}" for verdict, count in counts.items())
    return "\n".join([*off, f"{plural(len(played), 'scenario')} on {played[0].fabric}: {told}"])


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab play tests/scenarios/the-owner-dies-and-its-guests-start-elsewhere",
            "hvlab play tests/scenarios/* --fabric loopback",
            "hvlab play my-script --fabric netns --json",
            "hvlab play my-script --fabric compose",
            "hvlab play my-script --record run.jsonl",
            "hvlab play tests/scenarios/* --junit verdicts.xml --html report.html",
        )
    )(play)
