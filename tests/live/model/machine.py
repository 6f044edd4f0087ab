"""The random walk: each step is one operation, followed by the invariants."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from random import Random

from tests.live.model import names
from tests.live.model.driver import Lab
from tests.live.model.interruptions import Kill
from tests.live.model.operations import (  # noqa: F401
    adapters,
    backups,
    chains,
    checkpoints,
    clones,
    cmdlets,
    exports,
    files,
    hot_plug,
    jobs,
    local,
    memory,
    moves,
    nodes,
    parameters,
    resources,
    space,
    states,
    vhds,
    vms,
    volumes,
)
from tests.live.model.operations.registry import choose
from tests.live.model.operations.subjects import spare_nodes

KILL_PROBABILITY = 0.04

ON_FILES = ("chains", "checkpoints", "cmdlets", "exports", "files", "parameters", "vhds")


@contextlib.contextmanager
def running_lab(
    folder: Path, personality: str = "2008r2"
) -> Iterator[tuple[Lab, Callable[[Awaitable], object]]]:
    """Yield a new lab and a function that runs coroutines. A failure lists the commands so far."""
    lab = Lab(folder, personality)
    with asyncio.Runner() as runner:
        try:
            runner.run(lab.start())
            yield lab, runner.run
        except Exception as error:
            error.add_note("\n".join([f"The steps so far, in {folder}:", *lab.commands]))
            raise
        finally:
            runner.run(lab.close())


def emphasis_of(seed: int) -> dict[str, float]:
    """Have every second lab prefer a few modules, because a collision takes several such steps."""
    if seed % 2:
        return {}
    return {"vms": 4} | dict.fromkeys(Random(seed).sample(ON_FILES, 2), 15)


async def take_step(lab: Lab, outcomes: Counter) -> None:
    operation, subject = choose(lab)
    if operation.killable and lab.random.random() < KILL_PROBABILITY:
        involved = getattr(subject, "node", None) or getattr(subject, "owner", None)
        candidates = [involved or node for node in spare_nodes(lab)] + spare_nodes(lab)
        victim = lab.random.choice([*candidates, "coordinator", "coordinator", "san"])
        lab.interruption = Kill(victim, after_s=lab.random.choice((0, 0, 0.2, 0.4, 0.8)))
    failures = lab.failures
    await operation.run(lab, subject)
    await lab.check()
    outcomes[operation.name, lab.failures == failures] += 1


def run_steps(lab: Lab, run: Callable, seed: int, steps: int) -> Counter:
    """Take random steps. Return how often each operation succeeded (True) and failed (False)."""
    outcomes = Counter()
    lab.names = names.draw(Random(seed))
    lab.emphasis = emphasis_of(seed)
    for step in range(steps):
        # A step's draws depend on the lab's timing, so they must not shift those of later steps.
        lab.random = Random(f"{seed}/{step}")
        run(take_step(lab, outcomes))
    return outcomes
