"""Search for a run that detects each mutant, without knowing what is broken.

It alternates between scenarios, matrix cells, and plain, storage and rare seeds, and prints one
Markdown table row per mutant for docs/concepts/simulation.md.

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

from lab.matrix import playing
from lab.matrix.cells import CELLS, Cell
from lab.scenarios.expectations import Verdict
from lab.scenarios.playing import simulated
from lab.simulation.runners import rare_seeds, seeds, storage_seeds
from tests import mutants

Mutant = Callable[[], AbstractContextManager[None]]
SCENARIOS = Path(__file__).parent / "scenarios"
SEARCH_MAX_S = 60.0


@dataclass(frozen=True, slots=True)
class Story:
    """One run to try. `run` returns a failure message, or ""."""

    kind: str
    name: str
    play: Callable[[], str]


@dataclass(frozen=True, slots=True)
class Catch:
    """The case that detected a mutant, the number of cases and CPU time that took, and its
    message.
    """

    story: Story
    stories: int
    took_s: float
    why: str


def scenario(name: str) -> Story:
    def play() -> str:
        try:
            judged = simulated(SCENARIOS / name).played.judged
        except AssertionError as objection:  # an assertion in the product itself
            return str(objection).splitlines()[0]
        return "; ".join(one.found for one in judged if one.verdict is Verdict.FAIL)

    return Story("scenario", name, play)


def cell(one: Cell) -> Story:
    def play() -> str:
        played = playing.play(one)
        return played.why if played.verdict is playing.Verdict.BROKEN else ""

    return Story("matrix", str(one), play)


def seed(number: int) -> Story:
    return Story("chaos", f"seed {number}", lambda: seeds.play(number).trouble)


def storage_seed(number: int) -> Story:
    return Story("storage", f"seed {number}", lambda: storage_seeds.play(number).trouble)


def rare_seed(number: int) -> Story:
    return Story("rare sequence", f"seed {number}", lambda: rare_seeds.play(number).trouble)


def stories() -> Iterator[Story]:
    """Yield cases of each kind in turn.

    Scenarios and cells are shuffled, so the order has no bias.
    """
    draw = random.Random(1)
    names = sorted(folder.name for folder in SCENARIOS.iterdir())
    cells = list(CELLS)
    draw.shuffle(names)
    draw.shuffle(cells)
    for at, one in enumerate(cells):
        if at < len(names):
            yield scenario(names[at])
        yield cell(one)
        yield seed(seeds.LONG_LIVES + at)
        yield storage_seed(at)
        yield rare_seed(at)


def hunt(mutant: Mutant, within_s: float = SEARCH_MAX_S) -> Catch | None:
    """Return the first case that detects `mutant`, or None after `within_s` seconds of CPU time."""
    began = time.process_time()
    with mutant():
        for number, story in enumerate(stories(), start=1):
            why = story.play()
            took_s = time.process_time() - began
            if why:
                said = [line for line in why.splitlines() if not line.startswith("(at ")]
                return Catch(story, number, took_s, said[-1].strip())
            if took_s > within_s:
                return None
    return None


def all_mutants() -> dict[str, Mutant]:
    """Return the mutants by name, in source order, without helpers and partial mutants."""
    made = vars(mutants).items()
    own = {name: one for name, one in made if getattr(one, "__module__", "") == mutants.__name__}
    return {name: one for name, one in own.items() if one not in NO_MUTANTS}


NO_MUTANTS = (mutants.instead, mutants.decide_an_abort_by_a_read, mutants.tell_what_was_read)


def main(names: list[str]) -> None:
    known = all_mutants()
    for name in names or known:
        found = hunt(known[name])
        if found is None:
            print(f"| {name} | not detected | | {SEARCH_MAX_S:.0f} s |", flush=True)
        else:
            where = f"{found.story.kind}: {found.story.name}"
            print(f"| {name} | {where} | {found.stories} | {found.took_s:.1f} s |", flush=True)
            print(f"    {found.why[:160]}", file=sys.stderr, flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
