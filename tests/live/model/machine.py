"""The Hypothesis state machine: each step is one operation, followed by the invariants."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from random import Random

import hypothesis
from hypothesis import stateful, strategies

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
    errors: list[Exception] = []
    lab.names = names.draw(Random(seed))
    lab.emphasis = emphasis_of(seed)

    class Machine(stateful.RuleBasedStateMachine):
        # Hypothesis has no weights for rules, and its draws must not depend on a lab's timing. So
        # there is one rule, which draws only the source of its choices.

        @stateful.initialize(is_random=strategies.booleans())
        def skip_minimal_example(self, is_random: bool) -> None:
            hypothesis.assume(is_random)

        @stateful.rule(random=strategies.randoms(use_true_random=True))
        def step(self, random: Random) -> None:
            # Hypothesis would run a failing example again, which a used lab cannot do.
            if not errors:
                lab.random = random
                try:
                    run(take_step(lab, outcomes))
                except Exception as error:
                    errors.append(error)

    settings = hypothesis.settings(
        max_examples=1,
        stateful_step_count=steps + 1,
        phases=[hypothesis.Phase.generate],
        database=None,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    stateful.run_state_machine_as_test(hypothesis.seed(seed)(Machine), settings=settings)
    if errors:
        raise errors[0]
    return outcomes
