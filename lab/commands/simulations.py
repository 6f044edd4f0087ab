"""`hvlab sim`: the cluster in simulated time, hurt by seeds or by tables, and checked."""

import shlex
import sys
import time
from pathlib import Path
from typing import Annotated

import rich.console
import typer

from cli.errors import DONE, FAILED
from cli.session import Json, examples
from lab.commands.labs import print_data
from lab.commands.scenarios import check_folders

SEEDS = 1000


def sim(
    seeds: Annotated[
        int | None, typer.Option(min=1, help="How many seeds to play; 1000, or 1 with --seed.")
    ] = None,
    seed: Annotated[int | None, typer.Option(min=0, help="The first of them.")] = None,
    tables: Annotated[
        bool, typer.Option("--tables", help="Before them, every broken network, and the matrix.")
    ] = False,
    matrix: Annotated[
        bool, typer.Option("--matrix", help="Every step of a migration with every fault, instead.")
    ] = False,
    storage: Annotated[
        bool, typer.Option("--storage", help="Seeds of a lab with shared disks instead.")
    ] = False,
    rare: Annotated[
        bool, typer.Option("--rare", help="Seeds of orders that chance hardly ever finds instead.")
    ] = False,
    record: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Write what happened to a new file, for hvlab check."),
    ] = None,
    html: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write the matrix as a page.")
    ] = None,
    as_json: Json = False,
) -> None:
    """Play seeds of the simulated cluster and check its promises after every event."""
    if record is not None and (seed is None or seeds is not None):
        raise typer.BadParameter("--record is for one seed: say --seed N, without --seeds")
    if html is not None and not matrix:
        raise typer.BadParameter("--html is for the matrix: say --matrix, too")
    if matrix:
        if seeds is not None or storage or rare or tables:
            raise typer.BadParameter("--matrix is played alone: leave the other words out")
        raise typer.Exit(DONE if _matrix(seed, html, as_json) else FAILED)
    if storage and rare:
        raise typer.BadParameter("--storage and --rare are seeds of their own: choose one")
    console = rich.console.Console(stderr=as_json)
    well = not tables or _tables(console)
    kind = "storage" if storage else "rare" if rare else ""
    kept = _seeds(seed, seeds, kind, record, console) and well
    if as_json:
        played = seeds or (SEEDS if seed is None else 1)
        print_data({"first": seed or 0, "seeds": played, "ok": kept})
    raise typer.Exit(DONE if kept else FAILED)


def _seeds(
    seed: int | None,
    count: int | None,
    kind: str,
    record: Path | None,
    console: rich.console.Console,
) -> bool:
    """One seed with all that can be told of it, or many."""
    from lab.recording.simulated import recorded
    from lab.simulation.runners import rare_seeds, seeds, storage_seeds

    played = {"storage": storage_seeds, "rare": rare_seeds}.get(kind, seeds)
    if seed is not None and count is None:
        with recorded(record) as watched:
            return bool(played.replay(seed, console, watched))
    first, many = seed or 0, count or SEEDS
    return bool(played.simulate(range(first, first + many), console=console))


def _tables(console: rich.console.Console) -> bool:
    from lab.matrix.running import is_well, play_matrix
    from lab.simulation.runners.tables import play_shapes

    return all([play_shapes(2, console), is_well(play_matrix(console=console))])


def _matrix(seed: int | None, html: Path | None, as_json: bool) -> bool:
    """Also as a page, and as data."""
    check_folders(html)
    from lab.bench.report import Machine
    from lab.matrix import report
    from lab.matrix.running import is_well, play_matrix

    machine, began = Machine.this(), time.monotonic()
    played = play_matrix(seed, console=rich.console.Console(stderr=as_json))
    if html is not None:
        told = report.html(machine, shlex.join(sys.argv), played, time.monotonic() - began)
        html.write_text(told, encoding="utf-8")
    if as_json:
        print_data(report.as_data(played))
    return is_well(played)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab sim --seeds 200",
            "hvlab sim --seeds 1 --seed 42",
            "hvlab sim --matrix --html matrix.html",
            "hvlab sim --storage --seed 7 --record run.jsonl",
        )
    )(sim)
