"""The table of operations, and the choice of one."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any

from tests.live.model.driver import Lab

Subjects = Callable[[Lab], Sequence[Any]]


@dataclass(frozen=True)
class Operation:
    run: Callable[[Lab, Any], Awaitable[None]]
    weight: float
    subjects: Subjects
    killable: bool
    is_job: bool
    takes_space: bool

    @property
    def module(self) -> str:
        return self.run.__module__.rpartition(".")[2]

    @property
    def name(self) -> str:
        return f"{self.module}.{self.run.__name__}"


OPERATIONS: list[Operation] = []


def operation(
    weight: float,
    on: Subjects,
    killable: bool = True,
    is_job: bool = False,
    takes_space: bool = False,
) -> Callable:
    """Register `async def name(lab, subject)`.

    `on` lists the subjects that it applies to now. `weight` is its relative frequency: low for one
    that takes seconds. If it is `killable`, a process may be killed during its first `lab.run`.
    If that command `is_job`, it may also meet a cancellation, a backup or an eviction. One that
    `takes_space` is also run on nearly full volumes.
    """

    def register(run: Callable) -> Callable:
        OPERATIONS.append(Operation(run, weight, on, killable, is_job, takes_space))
        return run

    return register


def choose(lab: Lab) -> tuple[Operation, Any]:
    """Return a random operation that applies now, and its subject."""
    weights = [one.weight * lab.emphasis.get(one.module, 1) for one in OPERATIONS]
    while True:  # this is cheaper than to list the subjects of every operation
        [chosen] = lab.random.choices(OPERATIONS, weights)
        if subjects := chosen.subjects(lab):
            return chosen, lab.random.choice(subjects)
