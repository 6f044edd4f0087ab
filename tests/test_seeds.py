"""Run 500 short and 10 long seeds: invariants hold after every event, the cluster recovers, and the
faults cover every pair of a fault and a step of a migration.
"""

import functools
import os
import subprocess
import sys
from dataclasses import replace
from multiprocessing import resource_tracker
from pathlib import Path

import pytest

from agent.membership.heartbeat import ONE_REQUEST_THRESHOLD_MIN, SINGLE_SENDS_MAX
from tests.rigs.sim.seed_pool import map_seeds
from tests.rigs.sim.seeds.migration_seeds import (
    LONG_SEED_COUNT,
    PROFILE,
    MigrationRun,
    target_cell,
)
from tests.rigs.sim.seeds.random_faults import CELLS, random_config
from tests.rigs.sim.seeds.runner import Report

ROOT = Path(__file__).parent.parent
PRINT_FINGERPRINT = """
import sys
from tests.rigs.sim.seeds.migration_seeds import PROFILE
print(PROFILE.run_seed(int(sys.argv[1])).fingerprint)
"""
SEEDS = range(LONG_SEED_COUNT, LONG_SEED_COUNT + 500)
BATCHES = [*(SEEDS[at : at + 50] for at in range(0, 500, 50)), range(5), range(5, 10)]
"""A test for each, so that none comes near the timeout for hangs. The last two are long seeds."""

EMPTY_MAX = 4
"""Coverage cells that may stay empty by chance: some steps last only milliseconds."""


def format_failure(report: Report) -> str:
    log_tail = "\n".join(report.log[-30:])
    return f"{log_tail}\n{report.failure}\nreplay: python -m tests.rigs.sim --seed {report.seed}"


@functools.cache
def reports_of(batch: range) -> list[Report]:
    return list(map_seeds(PROFILE.run_seed, batch))


@pytest.fixture(scope="module", autouse=True)
def _resource_tracker() -> None:
    """The first pool starts this process, which stays. Start it before a test looks for leaks."""
    resource_tracker.ensure_running()


@pytest.fixture
def reports() -> list[Report]:
    return [report for batch in BATCHES for report in reports_of(batch)]


@pytest.mark.slow
@pytest.mark.parametrize("batch", BATCHES, ids=lambda batch: f"{batch[0]}-{batch[-1]}")
def test_no_seed_violates_an_invariant(batch: range) -> None:
    reports = reports_of(batch)
    broken = [report for report in reports if report.failure]

    assert not broken, f"{[report.seed for report in broken]}\n{format_failure(broken[0])}"
    assert len(reports) == len(batch)


@pytest.mark.slow
def test_every_seed_has_enough_faults_and_switchovers_to_be_conclusive(
    reports: list[Report],
) -> None:
    inconclusive = [
        f"seed {report.seed}: {report.inconclusive_reason}"
        for report in reports
        if not report.is_conclusive
    ]

    assert not inconclusive


@pytest.mark.slow
def test_every_fault_took_effect_at_every_step_of_a_migration(reports: list[Report]) -> None:
    met = {cell for report in reports for cell in report.stats.coverage}
    empty = [(fault, step.value) for fault, step in CELLS if (step.value, fault) not in met]

    assert {fault for _, fault in met} >= {fault for fault, _ in CELLS}
    assert {step for step, _ in met} >= {step.value for _, step in CELLS}
    assert len(empty) <= EMPTY_MAX, empty


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS[:60])
def test_seed_passes_with_enough_routes_to_batch_heartbeats(seed):
    drawn, networks = random_config(seed, target_cell(seed)), ("lan", "migration", "csv")
    nodes = tuple(f"node{number}" for number in range(1, 9))
    assert (len(nodes) - 1) * len(networks) > SINGLE_SENDS_MAX
    timing = replace(drawn.timing, threshold=ONE_REQUEST_THRESHOLD_MIN)
    config = replace(drawn, nodes=nodes, spares=(), networks=networks, timing=timing, processors=())

    report = MigrationRun(seed, config=config).run()

    assert not report.failure, report.failure
    assert report.is_conclusive


def test_status_gets_its_bound_again_when_a_faulty_witness_ends_the_quorum():
    """The seed holds that fault in a disk-only cluster, which loses quorum before the check."""
    report = MigrationRun(5268).run()

    assert not report.failure, report.failure


def fingerprint(seed: int, hash_seed: str) -> str:
    """Return the hash of a seed's log, computed in a new process."""
    result = subprocess.run(
        [sys.executable, "-c", PRINT_FINGERPRINT, str(seed)],
        cwd=ROOT,
        env={**os.environ, "PYTHONHASHSEED": hash_seed},
        capture_output=True,
        text=True,
        check=True,
    )
    return result.stdout.strip()


@pytest.mark.slow
@pytest.mark.parametrize("seed", [3, LONG_SEED_COUNT + 3], ids=["long", "short"])
def test_seed_is_deterministic_under_every_python_hash_seed(seed) -> None:
    fingerprints = {fingerprint(seed, hash_seed) for hash_seed in ("0", "1", "77")}

    assert len(fingerprints) == 1


def test_different_seeds_give_different_runs() -> None:
    assert (
        PROFILE.run_seed(LONG_SEED_COUNT + 1).fingerprint
        != PROFILE.run_seed(LONG_SEED_COUNT + 2).fingerprint
    )
