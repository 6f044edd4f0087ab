"""Looks for a story that shows a mutant: scenarios, cells of the matrix, seeds, seeds of shared
storage and of rare orders, in turn, as somebody would who does not know what is broken.

    python -m tests.hunting             all mutants, a row of the table in
    docs/concepts/simulation.md each
    python -m tests.hunting NAME...     those alone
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
    """`play` says what is wrong; nothing if all is well."""

    kind: str
    name: str
    play: Callable[[], str]


@dataclass(frozen=True, slots=True)
class Catch:
    """The story that showed a mutant, after how many and how long, and what it said."""

    story: Story
    stories: int
    took_s: float
    why: str


def scenario(name: str) -> Story:
    def play() -> str:
        try:
            judged = simulated(SCENARIOS / name).played.judged
        except AssertionError as objection:  # of the product itself: this cannot happen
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
    return Story("rare order", f"seed {number}", lambda: rare_seeds.play(number).trouble)


def stories() -> Iterator[Story]:
    """Of each kind in turn; whoever hunts knows no order that would be better than chance."""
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
    """The first story that shows it, within a minute of this processor."""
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
    """By name, in the order of their file; parts of others are not among them."""
    made = vars(mutants).items()
    own = {name: one for name, one in made if getattr(one, "__module__", "") == mutants.__name__}
    return {name: one for name, one in own.items() if name not in NO_MUTANTS}


NO_MUTANTS = ("instead", "decide_an_abort_by_a_read", "tell_what_was_read")


def main(names: list[str]) -> None:
    known = all_mutants()
    for name in names or known:
        found = hunt(known[name])
        if found is None:
            print(f"| {name} | nothing | | {SEARCH_MAX_S:.0f} s |", flush=True)
        else:
            where = f"{found.story.kind}: {found.story.name}"
            print(f"| {name} | {where} | {found.stories} | {found.took_s:.1f} s |", flush=True)
            print(f"    {found.why[:160]}", file=sys.stderr, flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
