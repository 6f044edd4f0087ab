"""`hvlab play`: scenarios on the fabric of one's choice, and whether they came true."""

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

if TYPE_CHECKING:
    from lab.scenarios.played import Played
    from lab.simulation.cluster import Watched


def play(
    scripts: Annotated[
        list[Path],
        typer.Argument(metavar="SCRIPT...", help="Scripts, or the folders that they are in."),
    ],
    fabric: Annotated[
        str, typer.Option(help="simulated, loopback, netns or compose: where they are played.")
    ] = "simulated",
    seed: Annotated[
        int | None, typer.Option(min=0, help="Of chance in simulated time; else the script's.")
    ] = None,
    record: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Write what happened to a new file, for hvlab check."),
    ] = None,
    junit: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write the verdicts as JUnit's XML.")
    ] = None,
    html: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write a report with a time line of each.")
    ] = None,
    as_json: Json = False,
) -> None:
    """Play scenarios, in simulated time or on labs of real processes, each of which must come to
    stand as the simulated one stands, and judge what is expected of them.

    Exit code 0: all came true; 1: one did not; 4: one proves nothing.
    """
    from lab.recording.simulated import recorded
    from lab.scenarios.played import EXIT_CODES, as_junit, worst

    if record is not None and (fabric != "simulated" or len(scripts) > 1):
        raise BadWords("--record is for one script, simulated: record real labs by hvlab record")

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
                for file, told in reports:  # after each: a run that breaks off leaves what it has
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
    """A report that cannot be written is refused before anything starts."""
    for file in files:
        if file is not None and (file.is_dir() or not file.absolute().parent.is_dir()):
            raise BadWords(f"no file can be written at {file}: give one in a folder that is there")


def each_played(
    scripts: Sequence[Path], fabric: str, seed: int | None, as_json: bool, watched: "Watched"
) -> "Generator[Played, None, None]":
    """One after the other, as soon as each is over; every mistake is found before the first."""
    from lab.fabric.layout import COMPOSE
    from lab.process.reaper import keeping
    from lab.scenarios import playing  # with the simulation and all that starts labs

    made_by, note = playing.fabric_of(fabric), noting(as_json)
    for path in scripts:
        playing.read(path)
    tales: Iterable[playing.Told] = (playing.simulated(path, seed, watched) for path in scripts)
    if made_by is not None:
        note(f"{len(scripts)} to be played in simulated time first")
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
    """All that did not come true, a line each, and how many of them did."""
    off = [
        f"{judged.verdict.value}: {one.name}: {judged.words}: {judged.found}"
        for one in played
        for judged in one.judged
        if judged.is_off
    ]
    counts = Counter(one.verdict.value for one in played)
    told = ", ".join(f"{count} {verdict}" for verdict, count in counts.items())
    return "\n".join([*off, f"{len(played)} played on {played[0].fabric}: {told}"])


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
