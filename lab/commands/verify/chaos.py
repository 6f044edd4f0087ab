"""`hvlab chaos`: random faults under a client workload, until an invariant is violated."""

import contextlib
import secrets
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from cli.errors import EXIT_OK, Interrupted, UsageError, error_json
from cli.io.event_loop import STOPPED
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.labs import home, print_json, progress_printer
from lab.process.home import Home
from lab.process.interrupts import cancel_on_signals

if TYPE_CHECKING:
    from lab.net.fabric.layout import Fabric
    from lab.verify.scenarios.judged.live_runs import LiveEnvironment
    from lab.verify.scenarios.judged.result import ChaosResult
    from lab.verify.scenarios.judged.schedule import Schedule

SEED_RANGE = 1_000_000
"""Without --seed, the seed is drawn from this range."""

DEFAULT_MINUTES = 10.0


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
            help=f"Duration in minutes. Default: {DEFAULT_MINUTES:g}.",
        ),
    ] = None,
    fabric: Annotated[
        str, typer.Option(help="Where to run: loopback, netns or compose.")
    ] = "loopback",
    guest: Annotated[
        Literal["synthetic", "linux"] | None,
        typer.Option(
            help="What the VMs run. linux needs --fabric loopback or netns. Default: synthetic."
        ),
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
            "shrinking. Default: 10.",
        ),
    ] = None,
    labs_max: Annotated[
        int | None,
        typer.Option(
            "--parallel",
            "--at-once",
            min=1,
            help="Number of labs to run in parallel. Default: 1.",
        ),
    ] = None,
    as_json: Json = False,
) -> None:
    """Inject random faults into clusters under load, and check the invariants throughout.

    A guest must also not restart or stand without a cause. A failing run is shrunk
    and saved as a scenario for hvlab play.

    Exit codes: 0 all invariants held, 1 one was violated, 4 the run was inconclusive.
    """
    from lab.verify.chaos import campaign  # deferred: slow to import
    from lab.verify.chaos.summary import format_summary, summarize
    from lab.verify.scenarios.execution import find_fabric
    from lab.verify.scenarios.judged.playing import load_schedule
    from lab.verify.scenarios.results import EXIT_CODES, worst_verdict

    note = progress_printer(as_json)
    minutes, save = minutes or DEFAULT_MINUTES, save or Path()
    if not save.is_dir():
        raise UsageError(f"folder {save} does not exist: pass an existing folder to --save")
    backend = find_fabric(fabric)
    if backend is None:
        raise UsageError(
            "chaos needs real processes: use --fabric loopback. To run a saved scenario in "
            "simulation, use hvlab play"
        )
    schedule = None if replay is None else load_schedule(replay, backend)
    is_linux = _prepare_guests(guest, schedule, backend, note)
    if seed is None and schedule is None:
        note(f"seed {(seed := secrets.randbelow(SEED_RANGE))}")
    runs: list[ChaosResult] = []
    extra: dict[str, object] = {}
    try:
        with lab_environment(home(), backend, note) as environment:
            if schedule is not None:
                runs.append(campaign.replay_schedule(schedule, seed, environment))
            else:
                live = campaign.run_live_campaign(
                    seed or 0, minutes, environment, runs, labs_max or 1, is_linux=is_linux
                )
                run(cancel_on_signals(live))
            if runs[-1].failure:
                extra["saved"] = str(save_failure(runs[-1], environment, tries, save, note))
    except (Interrupted, KeyboardInterrupt):
        if runs and as_json:
            print_json(summarize(runs, is_interrupted=True) | error_json(Interrupted(STOPPED)))
            raise typer.Exit(Interrupted.exit_code) from None
        if runs:
            typer.echo("\n".join(format_summary(summarize(runs, is_interrupted=True))))
        raise
    data = summarize(runs) | extra
    if as_json:
        print_json(data)
    else:
        typer.echo("\n".join(format_summary(data)))
    if (code := EXIT_CODES[worst_verdict(chaos_run.verdict for chaos_run in runs)]) != EXIT_OK:
        raise typer.Exit(code)


def _prepare_guests(
    guest: str | None,
    schedule: "Schedule | None",
    backend: "Fabric",
    note: Callable[[str], None],
) -> bool:
    """Return whether the VMs run Linux, after checking that they can."""
    from lab.deploy.cluster import prepare_linux_guests
    from lab.net.fabric.layout import COMPOSE

    if guest is not None and schedule is not None:
        raise UsageError(
            f"--guest cannot be combined with --replay: write 'with guest {guest}' in the scenario"
        )
    if not (guest == "linux" or (schedule and schedule.script().creates_linux_vms)):
        return False
    if backend.name == COMPOSE:
        raise UsageError(
            "chaos in containers needs synthetic guests: use --fabric loopback or netns"
        )
    prepare_linux_guests(note)
    return True


def save_failure(
    chaos_run: "ChaosResult",
    environment: "LiveEnvironment",
    tries: int | None,
    folder: Path,
    note: Callable[[str], None],
) -> Path:
    """Shrink the failing run, save it as a scenario, and return the file's path."""
    from lab.verify.chaos import campaign

    schedule, summary = run(
        cancel_on_signals(campaign.shrink_failure(chaos_run, environment, tries))
    )
    path = campaign.save_schedule(folder, chaos_run, schedule)
    note(f"{path}: {summary}")
    return path


@contextlib.contextmanager
def lab_environment(
    lab_home: Home, backend: "Fabric", note: Callable[[str], None]
) -> "Iterator[LiveEnvironment]":
    """Yield an environment whose labs are stopped when this process ends, even if it is killed."""
    from lab.containers.temporary_lab import engine_for
    from lab.deploy.guard import guarded
    from lab.deploy.reaper import reaping
    from lab.verify.scenarios.judged.live_runs import LiveEnvironment

    with engine_for(backend.name, note), guarded(lab_home), reaping(lab_home) as reaper:
        yield LiveEnvironment(lab_home, backend, reaper.register, note, cancel_on_signals)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab chaos --minutes 5",
            "hvlab chaos --minutes 5 --fabric loopback --guest linux",
            "hvlab chaos --replay chaos-loopback-7.script --fabric loopback",
        )
    )(chaos)
