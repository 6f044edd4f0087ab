"""Random commands without pauses, and one read after each. `make sequences` runs more."""

import os

import pytest

from tests.live.model.sequences.shrinking import as_test, shrink
from tests.live.model.sequences.walk import Setup, walking

STEPS = int(os.environ.get("HVLAB_MODEL_STEPS", "60"))
SEED = int(os.environ.get("HVLAB_MODEL_SEED") or "1")
REPLAYS_MAX = int(os.environ.get("HVLAB_MODEL_REPLAYS", "12"))
"""How many labs may be started to shrink a finding."""

STEPS_PER_LAB = 100

LABS = [
    (SEED + number, min(STEPS_PER_LAB, STEPS - done))
    for number, done in enumerate(range(0, STEPS, STEPS_PER_LAB))
]


@pytest.mark.parametrize(("seed", "steps"), LABS)
async def test_what_a_command_reports_holds_in_the_next_read(tmp_path, seed, steps):
    setup = Setup.of_seed(seed, check=True)
    async with walking(tmp_path / "walk", setup) as walk:
        await walk.take_random_steps(seed, steps)
    for finding in walk.findings:
        print(f"step {len(finding.steps)} {finding.steps[-3:]}: {finding.kind}: {finding.text}")
    if walk.findings:
        shortest = await shrink(tmp_path, setup, walk.findings[0], REPLAYS_MAX)
        pytest.fail(as_test(setup, shortest), pytrace=False)
    assert len(walk.steps) == steps
