"""`python -m tests.rigs.simulated_chaos`: run seeds until one violates an invariant."""

import asyncio
import math
import os
import secrets
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from cli.io.terminal import Terminal
from cli.session import Json
from lab.commands.labs import print_json, progress_printer
from lab.commands.verify.chaos import DEFAULT_MINUTES, SEED_RANGE
from lab.verify.chaos.campaign import MINUTE_S, save_schedule
from lab.verify.chaos.summary import format_summary, summarize
from lab.verify.scenarios.judged.result import ChaosResult
from lab.verify.scenarios.results import EXIT_CODES, worst_verdict
from tests.rigs.command import run_command
from tests.rigs.sim.seed_pool import collect_reports, map_seeds
from tests.rigs.simulated_chaos import runs

COMMAND = "python -m tests.rigs.simulated_chaos"


def main(
    seed: Annotated[int | None, typer.Option(min=0, help="First seed. Default: random.")] = None,
    minutes: Annotated[
        float, typer.Option(min=0.05, help="Simulated time, summed over all seeds.")
    ] = DEFAULT_MINUTES,
    save: Annotated[
        Path, typer.Option(exists=True, file_okay=False, help="Folder for a failing scenario.")
    ] = Path(),
    tries: Annotated[
        int, typer.Option(min=0, help="Maximum number of replays that shrink a failing scenario.")
    ] = runs.TRIES,
    as_json: Json = False,
) -> None:
    """Inject random faults into simulated clusters, and check the invariants throughout."""
    note = progress_printer(as_json)
    if seed is None:
        seed = secrets.randbelow(SEED_RANGE)
        note(f"seed {seed}")
    results = _run_seeds(seed, minutes * MINUTE_S, as_json)
    data = summarize(results)
    if (last := results[-1]).failure:
        schedule = asyncio.run(runs.shrink(last, tries))
        data["saved"] = str(save_schedule(save, last, schedule, f"{COMMAND} --seed {last.seed}"))
        note(f"the failing scenario is in {data['saved']}")
    if as_json:
        print_json(data)
    else:
        typer.echo("\n".join(format_summary(data)))
    raise typer.Exit(EXIT_CODES[worst_verdict(result.verdict for result in results)])


def _run_seeds(first: int, total_s: float, is_quiet: bool) -> list[ChaosResult]:
    """Return the results up to and including the first failure."""
    count = math.ceil(total_s / runs.RUN_DURATION_S)
    run_seed = partial(runs.run_seed, duration_s=min(runs.RUN_DURATION_S, total_s))
    processes = min(len(os.sched_getaffinity(0)), count)
    results: list[ChaosResult] = []

    def until_failure(all_results: Iterable[ChaosResult]) -> Iterator[ChaosResult]:
        for result in all_results:
            results.append(result)
            yield result
            if result.failure:
                return

    reports = until_failure(map_seeds(run_seed, range(first, first + count), processes))
    collect_reports(reports, count, COMMAND, Terminal(stderr=True, quiet=is_quiet))
    return results


if __name__ == "__main__":
    run_command(main)
