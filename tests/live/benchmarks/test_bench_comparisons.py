from dataclasses import replace
from pathlib import Path

import pytest

from lab.bench.experiment.case import Case
from lab.bench.migration import growth
from lab.bench.migration.comparison_runner import ComparisonResult, run_comparison
from lab.bench.migration.comparisons import GIB, LIGHT, comparison

TINY = replace(
    comparison("streams"),
    cases=(
        Case("plain", GIB, LIGHT),
        Case("2 streams", GIB, LIGHT, options={"streams": 2}),
        Case("no such policy", GIB, LIGHT, policy="no-such-policy"),
    ),
)


@pytest.mark.slow
async def test_a_tiny_comparison_runs_from_end_to_end(tmp_path: Path) -> None:
    notes: list[str] = []

    result: ComparisonResult = await run_comparison(
        TINY, 16 << 20, 1, tmp_path, notes.append, wire=False
    )

    plain, two, missing = result.found
    assert (plain.missing, two.missing) == ("", "")
    assert len(plain.runs) == len(two.runs) == 1
    (run,) = plain.runs
    assert min(run.total_s, run.blackout_s, run.wire_bytes, run.over_bytes["source"]) > 0
    assert run.rounds
    assert run.gap_s is not None
    assert "no-such-policy" in missing.missing
    assert not missing.runs
    assert (plain.failures, missing.failures) == ([], [missing.missing])


@pytest.mark.slow
async def test_two_vm_sizes_are_measured_interleaved_with_verification_and_lag(
    tmp_path: Path,
) -> None:
    notes: list[str] = []

    small, large = await growth.measure_interleaved(
        growth.WRITING, 8 << 20, 2, tmp_path, notes.append
    )

    assert [note.split(",")[0] for note in notes] == ["8MiB", "64MiB", "64MiB", "8MiB"]
    assert all(run.verified for run in (*small.runs, *large.runs))
    assert [len(row.figures) for row in growth.lag_rows(small, large)] == [2, 2, 2]
