"""Verdicts of the benchmark of a store with a long migration history."""

import json

from tests.rigs.bench.cluster.history import HistoryResult, Samples, as_table


def samples(records, migration_s, start_s):
    return Samples(records, 1.0, migration_s, [0.002] * 3, start_s, [50e6] * 3)


def test_large_history_is_compared_with_its_baselines_per_round():
    result = HistoryResult(
        samples(0, [0.1, 0.2, 0.4], [0.1] * 3),
        samples(5000, [9.0] * 3, [1.0, 2.0, 1.0]),
        samples(50_000, [0.13, 0.26, 0.4], [1.4, 2.8, 3.0]),
    )

    verdicts = [
        (round(comparison.ratio.median, 2), comparison.holds) for comparison in result.comparisons
    ]

    assert verdicts == [(1.3, False), (1.0, True), (1.0, True), (1.4, True)]
    assert json.loads(json.dumps(result.as_data()))["comparisons"][0]["holds"] is False
    assert len(as_table(result).rows) == 4
