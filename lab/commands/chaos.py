"""`hvlab chaos`: random faults under a client workload, until an invariant is violated."""

import contextlib
import os
import secrets
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from cli.errors import DONE, BadWords
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.labs import ending_in_order, home, noting, print_data
from lab.home import Home

if TYPE_CHECKING:
    from lab.chaos.labs import Ground
    from lab.chaos.life import Life
    from lab.fabric.layout import Fabric

SEEDS = 1_000_000
"""Without --seed, the seed is drawn from this range."""

MINUTES = 10.0
STORAGE_ROUNDS = 200


def chaos(
    seed: Annotated[
        int | None,
        typer.Option(
            min=0, help="Seed that determines the faults and their targets. Default: random."
        ),
    ] = None,
    minutes: Annotated[
        float | None,
        typer.Option(
            min=0.05,
            help="Duration in minutes. In simulation, the total simulated time over all seeds. "
            f"Default: {MINUTES:g}.",
        ),
    ] = None,
    fabric: Annotated[
        str | None,
        typer.Option(
            help="Where to run: simulated, loopback or netns. Default: simulated; with "
            "--storage, loopback."
        ),
    ] = None,
    storage: Annotated[
        bool,
        typer.Option(
            "--storage",
            help="Inject storage faults one at a time, then check that the disks hold every"
            " acknowledged write.",
        ),
    ] = False,
    rounds: Annotated[
        int | None,
        typer.Option(min=1, help=f"Number of rounds of --storage. Default: {STORAGE_ROUNDS}."),
    ] = None,
    replay: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="Replay this saved scenario instead of generating faults."
        ),
    ] = None,
    save: Annotated[
        Path | None,
        typer.Option(
            metavar="FOLDER",
            help="Folder in which to save a failing scenario. Default: the current folder.",
        ),
    ] = None,
    tries: Annotated[
        int | None,
        typer.Option(
            min=0,
            help="Maximum number of replays used to shrink a failing scenario; 0 disables "
            "shrinking. Default: 500 in simulation, 10 on real labs.",
        ),
    ] = None,
    at_once: Annotated[
        int | None,
        typer.Option(
            "--parallel",
            "--at-once",
            min=1,
            help="Number of labs to run in parallel. Default: 1, or one for each CPU in "
            "simulation.",
        ),
    ] = None,
    as_json: Json = False,
) -> None:
    """Inject random faults into clusters under load, and check the invariants throughout.

    The faults stay within what a cluster must survive. A failing run is shrunk and saved as a
    scenario for hvlab play.

    Exit codes: 0 all invariants held, 1 one was violated, 4 a fault may not have taken effect.
    """
    from lab.chaos import campaign  # deferred: slow to import
    from lab.chaos.summary import figures, told
    from lab.scenarios.played import EXIT_CODES, worst
    from lab.scenarios.playing import SIMULATED, fabric_of

    note = noting(as_json)
    if storage:
        unsupported = {
            "--minutes": minutes,
            "--replay": replay,
            "--save": save,
            "--tries": tries,
            "--parallel/--at-once": at_once,
        }
        if given := [flag for flag, value in unsupported.items() if value is not None]:
            raise BadWords(
                f"--storage cannot be combined with {', '.join(given)}:"
                " it takes --rounds, --seed, --fabric and --json"
            )
        if (real := fabric_of("loopback" if fabric is None else fabric)) is None:
            raise BadWords(
                "--storage needs real processes: use --fabric loopback, or hvlab sim --storage"
            )
        if seed is None:
            note(f"seed {(seed := secrets.randbelow(SEEDS))}")
        raise typer.Exit(run_storage(seed, rounds or STORAGE_ROUNDS, home(), real, note, as_json))
    if rounds is not None:
        raise BadWords("--rounds needs --storage: add it, or use --minutes")
    minutes, save = minutes or MINUTES, save or Path()
    if not save.is_dir():
        raise BadWords(f"folder {save} does not exist: pass an existing folder to --save")
    made_by = fabric_of(SIMULATED if fabric is None else fabric)
    schedule = None if replay is None else campaign.schedule_of(replay, is_real=made_by is not None)
    if seed is None and schedule is None:
        note(f"seed {(seed := secrets.randbelow(SEEDS))}")
    with contextlib.ExitStack() as stack:
        ground = None if made_by is None else stack.enter_context(grounded(home(), made_by, note))
        if schedule is not None:
            lives = [campaign.again(schedule, seed, ground)]
        elif ground is not None:
            lives = run(ending_in_order(campaign.on_labs(seed or 0, minutes, ground, at_once or 1)))
        else:
            lives = simulated(seed or 0, minutes, at_once, as_json)
        data = figures(lives)
        if lives[-1].trouble:
            data["saved"] = str(saved(lives[-1], ground, tries, save, note))
    if as_json:
        print_data(data)
    else:
        typer.echo("\n".join(told(data)))
    if (code := EXIT_CODES[worst(life.verdict for life in lives)]) != DONE:
        raise typer.Exit(code)


def run_storage(
    seed: int,
    rounds: int,
    where: Home,
    fabric: "Fabric",
    note: Callable[[str], None],
    as_json: bool,
) -> int:
    """Run the storage rounds on a lab in `where`, print the result and return the exit code."""
    from lab.chaos.storage.rounds import play, summary_lines
    from lab.scenarios.played import EXIT_CODES

    with grounded(where, fabric, note) as ground:
        outcome = run(ending_in_order(play(seed, rounds, ground)))
    if as_json:
        print_data(outcome.data)
    else:
        typer.echo("\n".join(summary_lines(outcome.data)))
    return EXIT_CODES[outcome.verdict]


def saved(
    life: "Life",
    ground: "Ground | None",
    tries: int | None,
    folder: Path,
    note: Callable[[str], None],
) -> Path:
    """Shrink the failing run, save it as a scenario, and return the file's path."""
    from lab.chaos import campaign

    schedule, words = run(ending_in_order(campaign.shrunk(life, ground, tries)))
    path = campaign.save(folder, life, schedule)
    note(f"{path}: {words}")
    return path


def simulated(seed: int, minutes: float, processes: int | None, as_json: bool) -> "list[Life]":
    """Run the simulated seeds with a progress bar, since there may be thousands."""
    from rich.console import Console

    from lab.chaos import campaign
    from lab.simulation.runners.display import shown

    at_once = processes or len(os.sched_getaffinity(0))
    count, lives = campaign.in_simulated_time(seed, minutes, at_once)
    aloud = Console(stderr=True, quiet=as_json)
    return shown(campaign.until_broken(lives), count, "hvlab chaos", aloud)


@contextlib.contextmanager
def grounded(where: Home, made_by: "Fabric", note: Callable[[str], None]) -> "Iterator[Ground]":
    """Yield an environment whose labs are stopped when this process ends, even if it is killed."""
    from lab.chaos.guard import guarded
    from lab.chaos.labs import Ground
    from lab.process.reaper import keeping

    with guarded(where), keeping(where) as keeper:
        yield Ground(where, made_by, keeper.keep, note, ending_in_order)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab chaos --minutes 1000",
            "hvlab chaos --minutes 5 --fabric loopback --seed 7",
            "hvlab chaos --storage --rounds 20",
            "hvlab chaos --replay chaos-loopback-7.script --fabric loopback",
            "hvlab play chaos-simulated-7.script",
        )
    )(chaos)
