"""`make sim`: seeded and exhaustive fault simulation, with invariant checks."""

import shlex
import sys
import time
from pathlib import Path
from typing import Annotated, Any

import rich.console
import typer

from cli.errors import EXIT_FAILED, EXIT_OK
from cli.io.terminal import Terminal
from cli.session import Json
from lab.commands.labs import print_json
from lab.commands.verify.scenarios import check_folders
from tests.rigs.command import run_command

DEFAULT_SEEDS = 1000


def sim(
    seeds: Annotated[
        int | None,
        typer.Option(min=1, help="Number of seeds to run. Default: 1000, or 1 with --seed."),
    ] = None,
    seed: Annotated[
        int | None,
        typer.Option(
            min=0, help="First seed. Without --seeds, replay only this seed in detail. Default: 0."
        ),
    ] = None,
    tables: Annotated[
        bool,
        typer.Option(
            "--exhaustive",
            help="Before the seeds, also run every network partition and the fault matrix.",
        ),
    ] = False,
    matrix: Annotated[
        bool,
        typer.Option(
            "--matrix",
            help="Instead of seeds, run the fault matrix: every fault at every step of a "
            "migration.",
        ),
    ] = False,
    storage: Annotated[
        bool, typer.Option("--storage", help="Simulate a cluster with shared disks.")
    ] = False,
    rare: Annotated[
        bool,
        typer.Option(
            "--rare", help="Simulate rare event orderings that random seeds hardly ever reach."
        ),
    ] = False,
    lasting: Annotated[
        bool,
        typer.Option(
            "--lasting", help="Hold faults for minutes, in clusters that are short of memory."
        ),
    ] = False,
    quorum: Annotated[
        bool,
        typer.Option(
            "--quorum", help="Change membership and votes as an administrator does, under faults."
        ),
    ] = False,
    record: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="Write a record for hvlab check to this new file. Needs --seed."
        ),
    ] = None,
    html: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="With --matrix, write the results to this file as HTML."),
    ] = None,
    as_json: Json = False,
) -> None:
    """Simulate the cluster under seeded random faults, checking its invariants after every
    event.
    """
    if record is not None and (seed is None or seeds is not None):
        raise typer.BadParameter("--record needs a single seed: pass --seed N without --seeds")
    if html is not None and not matrix:
        raise typer.BadParameter("--html needs --matrix")
    flags = {"storage": storage, "rare": rare, "lasting": lasting, "quorum": quorum}
    kinds = [kind for kind, is_given in flags.items() if is_given]
    if matrix:
        if seeds is not None or kinds or tables:
            raise typer.BadParameter(
                "--matrix cannot be combined with --seeds, --storage, --rare, --lasting, "
                "--quorum or --exhaustive"
            )
        raise typer.Exit(EXIT_OK if _run_matrix(seed, html, as_json) else EXIT_FAILED)
    if len(kinds) > 1:
        raise typer.BadParameter("--storage, --rare, --lasting and --quorum are mutually exclusive")
    console = Terminal(stderr=as_json)
    exhaustive_ok = not tables or _run_exhaustive(console)
    kind = kinds[0] if kinds else ""
    passed = _run_seeds(seed, seeds, kind, record, console) and exhaustive_ok
    if as_json:
        seed_count = seeds or (DEFAULT_SEEDS if seed is None else 1)
        print_json({"first": seed or 0, "seeds": seed_count, "ok": passed})
    raise typer.Exit(EXIT_OK if passed else EXIT_FAILED)


def _run_seeds(
    seed: int | None,
    count: int | None,
    kind: str,
    record: Path | None,
    console: rich.console.Console,
) -> bool:
    """Replay one seed in detail, or run a range of seeds. Return whether all passed."""
    from lab.verify.recording.simulated import recording
    from tests.rigs.sim.seeds import (
        lasting_seeds,
        migration_seeds,
        quorum_seeds,
        rare_seeds,
        runner,
        storage_seeds,
    )

    profiles: dict[str, runner.Profile[Any]] = {
        "": migration_seeds.PROFILE,
        "storage": storage_seeds.PROFILE,
        "rare": rare_seeds.PROFILE,
        "lasting": lasting_seeds.PROFILE,
        "quorum": quorum_seeds.PROFILE,
    }
    if seed is not None and count is None:
        with recording(record) as watched:
            return runner.replay(profiles[kind], seed, console, watched)
    first, total = seed or 0, count or DEFAULT_SEEDS
    return runner.simulate(
        profiles[kind], range(first, first + total), processes=2, console=console
    )


def _run_exhaustive(console: rich.console.Console) -> bool:
    from tests.rigs.sim.matrix.runner import all_passed, run_matrix
    from tests.rigs.sim.partitions.tables import run_partitions

    return all([run_partitions(2, console), all_passed(run_matrix(console=console))])


def _run_matrix(seed: int | None, html: Path | None, as_json: bool) -> bool:
    """Run the fault matrix and write the requested reports. Return whether it passed."""
    check_folders(html)
    from lab.report.page import Machine
    from tests.rigs.sim.matrix import report
    from tests.rigs.sim.matrix.runner import all_passed, run_matrix

    machine, began = Machine.current(), time.monotonic()
    seed_count = run_matrix(seed, console=Terminal(stderr=as_json))
    if html is not None:
        page = report.html(machine, shlex.join(sys.argv), seed_count, time.monotonic() - began)
        html.write_text(page, encoding="utf-8")
    if as_json:
        print_json(report.to_json(seed_count))
    return all_passed(seed_count)


if __name__ == "__main__":
    run_command(sim)
