import pytest

from lab.bench.experiment.probe import Probe, spent_s


def test_cpu_time_after_the_measurement_ends_is_not_counted() -> None:
    used = [(1.0, 5.0), (1.1, 5.2), (1.2, 5.5), (1.3, 9.0)]

    assert spent_s(used, 1.25) == 0.5
    assert spent_s(used, 0.5) == 0.0


@pytest.mark.parametrize(
    ("populated_s", "steps", "expected_s"),
    [
        (10.25, {"S5": 0.5}, 0.25),
        (None, {"S5": 0.5}, 0.5),
        (13.0, {"S5": 0.5}, 0.5),
        (None, {}, None),
    ],
)
def test_preparation_ends_by_the_first_round_if_memory_is_unused(populated_s, steps, expected_s):
    probe = Probe(None, 2**20, "node1", "node2", busy=False, began_s=10.0, populated_s=populated_s)

    assert probe.prepare_s(steps) == expected_s
