"""Random requests of all write operations, judged by the checker. `make requests` sends more."""

import os
from collections import defaultdict
from dataclasses import fields
from random import Random

import pytest

from tests.live.model.requests.objects import Objects
from tests.live.model.requests.operations import write_operations
from tests.live.model.requests.values import OF_LINUX_GUESTS, Values, value_of
from tests.live.model.requests.walk import GIVEN_BODIES, walking
from tests.live.model.sequences.walk import Setup

STEPS = int(os.environ.get("HVLAB_MODEL_STEPS", "20"))
SEED = int(os.environ.get("HVLAB_MODEL_SEED") or "5")
STEPS_PER_LAB = 125
"""As many as there are write operations."""

LABS = [
    (SEED + number, min(STEPS_PER_LAB, STEPS - done))
    for number, done in enumerate(range(0, STEPS, STEPS_PER_LAB))
]


def test_every_field_of_every_write_operation_has_values(tmp_path):
    values = Values(Random(0), Objects(*([] for _ in fields(Objects))), tmp_path)
    operations = write_operations()
    missing = defaultdict(list)

    for name in operations.keys() - GIVEN_BODIES:
        properties = (operations[name].body or {}).get("properties", {})
        for field, schema in (properties | operations[name].query["properties"]).items():
            try:
                value_of(values, name, field, schema)
            except KeyError:
                missing[field].append(name)

    assert missing.keys() <= OF_LINUX_GUESTS
    assert len(operations) <= STEPS_PER_LAB


@pytest.mark.parametrize(("seed", "steps"), LABS)
async def test_cluster_matches_the_model_after_every_request(tmp_path, seed, steps):
    async with walking(tmp_path, Setup.of_seed(seed)) as walk:
        await walk.take_random_steps(seed, steps)

    print("\n".join(walk.log))
    print("Never accepted:", *sorted(walk.operations.keys() - walk.accepted.keys()))
    assert len(walk.accepted) > steps / 3
