"""Search for a run that detects each mutant, without knowing what is broken.

It alternates between scenarios, matrix cells, and plain, storage and rare seeds, and prints one
Markdown table row per mutant.

    python -m tests.hunting             all mutants
    python -m tests.hunting NAME...     only these
"""

import random
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path

from lab.verify.scenarios.execution import run_simulated
from lab.verify.scenarios.expectations import Verdict
from tests import mutants
from tests.rigs.sim.matrix import cell_runner
from tests.rigs.sim.matrix.cells import CELLS, Cell
from tests.rigs.sim.seeds import migration_seeds, rare_seeds, storage_seeds

Mutant = Callable[[], AbstractContextManager[None]]
SCENARIOS = Path(__file__).parent / "scenarios"
SEARCH_MAX_S = 60.0


@dataclass(frozen=True, slots=True)
class Case:
    """One run to try. `run` returns a failure message, or ""."""

    kind: str
    name: str
    run: Callable[[], str]


@dataclass(frozen=True, slots=True)
class Detection:
    """The case that detected a mutant, the number of cases and CPU time that took, and its
    message.
    """

    case: Case
    cases_run: int
    took_s: float
    message: str


def scenario(name: str) -> Case:
    def run() -> str:
        try:
            judged = run_simulated(SCENARIOS / name).result.expectations
        except AssertionError as error:  # an assertion in the product itself
            return str(error).splitlines()[0]
        return "; ".join(
            expectation.observed for expectation in judged if expectation.verdict is Verdict.FAIL
        )

    return Case("scenario", name, run)


def cell(matrix_cell: Cell) -> Case:
    def run() -> str:
        played = cell_runner.run_cell(matrix_cell)
        return played.reason if played.verdict is cell_runner.Verdict.VIOLATED else ""

    return Case("matrix", str(matrix_cell), run)


def seed(number: int) -> Case:
    return Case("chaos", f"seed {number}", lambda: migration_seeds.PROFILE.run_seed(number).failure)


def storage_seed(number: int) -> Case:
    return Case("storage", f"seed {number}", lambda: storage_seeds.PROFILE.run_seed(number).failure)


def rare_seed(number: int) -> Case:
    return Case(
        "rare sequence", f"seed {number}", lambda: rare_seeds.PROFILE.run_seed(number).failure
    )


def cases() -> Iterator[Case]:
    """Yield cases of each kind in turn.

    Scenarios and cells are shuffled, so the order has no bias.
    """
    draw = random.Random(1)
    names = sorted(folder.name for folder in SCENARIOS.iterdir())
    cells = list(CELLS)
    draw.shuffle(names)
    draw.shuffle(cells)
    for at, matrix_cell in enumerate(cells):
        if at < len(names):
            yield scenario(names[at])
        yield cell(matrix_cell)
        yield seed(migration_seeds.LONG_SEED_COUNT + at)
        yield storage_seed(at)
        yield rare_seed(at)


def hunt(mutant: Mutant, within_s: float = SEARCH_MAX_S) -> Detection | None:
    """Return the first case that detects `mutant`, or None after `within_s` seconds of CPU time."""
    began = time.process_time()
    with mutant():
        for number, case in enumerate(cases(), start=1):
            message = case.run()
            took_s = time.process_time() - began
            if message:
                lines = [line for line in message.splitlines() if not line.startswith("(at ")]
                return Detection(case, number, took_s, lines[-1].strip())
            if took_s > within_s:
                return None
    return None


def all_mutants() -> dict[str, Mutant]:
    """Return the mutants by name, in source order, without helpers and partial mutants."""
    made = vars(mutants).items()
    own = {
        name: mutant
        for name, mutant in made
        if getattr(mutant, "__module__", "") == mutants.__name__
    }
    return {name: mutant for name, mutant in own.items() if mutant not in HELPERS}


HELPERS = (mutants.instead, mutants.decide_an_abort_by_a_read, mutants.tell_what_was_read)


def main(names: list[str]) -> None:
    known = all_mutants()
    for name in names or known:
        outcome = hunt(known[name])
        if outcome is None:
            print(f"| {name} | not detected | | {SEARCH_MAX_S:.0f} s |", flush=True)
        else:
            where = f"{outcome.case.kind}: {outcome.case.name}"
            print(
                f"| {name} | {where} | {outcome.cases_run} | {outcome.took_s:.1f} s |", flush=True
            )
            print(f"    {outcome.message[:160]}", file=sys.stderr, flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
