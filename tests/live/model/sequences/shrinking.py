"""Reduces a finding to a few steps, and prints them as a test."""

import itertools
from pathlib import Path

from lab.verify.chaos.shrinking import minimize
from tests.live.model.sequences.walk import Finding, Setup, walking


async def shrink(folder: Path, setup: Setup, finding: Finding, labs_max: int) -> Finding:
    """Replay parts of the steps in at most `labs_max` new labs. Return the shortest that failed."""
    numbers = itertools.count()
    shortest = finding

    async def fails_too(steps: tuple[str, ...]) -> bool:
        nonlocal shortest
        number = next(numbers)
        if number >= labs_max:
            return False
        async with walking(folder / f"replay{number}", setup) as walk:
            await walk.replay(steps)
        same = next((each for each in walk.findings if each.kind == finding.kind), None)
        if same and len(same.steps) <= len(shortest.steps):
            shortest = same
        return same is not None

    # The cause is mostly among the last steps, and a short replay is cheap.
    length = 1
    while length < len(finding.steps) and not await fails_too(finding.steps[-length:]):
        length *= 3
    await minimize(shortest.steps, fails_too)
    return shortest


def as_test(setup: Setup, finding: Finding) -> str:
    """Return a function for `test_known_sequences.py`."""
    return "\n".join(
        [
            f"# {finding.kind}",
            *(f"# {line}" for line in finding.text.splitlines()),
            "async def test_generated(tmp_path):",
            "    await check_steps(",
            "        tmp_path,",
            f"        {setup},",
            *(f"        {step!r}," for step in finding.steps),
            "    )",
        ]
    )


async def check_steps(folder: Path, setup: Setup, *steps: str) -> None:
    """Assert that each step is legitimate in its turn, and has its result."""
    async with walking(folder, setup) as walk:
        await walk.replay(steps)
    assert [(finding.steps[-1:], finding.kind, finding.text) for finding in walk.findings] == []
    assert walk.steps == list(steps)
