"""Simulation seeds with shared disks, and the mutants that they catch."""

import functools

import pytest

from lab.verify.simulation.storage import san
from san.logical_unit import LogicalUnit
from tests.rigs.sim.faults.storage import DRAW_ORDER, STORAGE_FAULTS, FreezeInWrite
from tests.rigs.sim.seeds.probes import PROBES
from tests.rigs.sim.seeds.storage_seeds import FIRST_SEED_WITH_WITNESS, PROFILE, StorageRun

SEEDS = range(100)  # `make sim` plays 5,000
SEED_OF_THREE_NODES = 1


report_of = functools.cache(PROFILE.run_seed)


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed", [*SEEDS, *range(FIRST_SEED_WITH_WITNESS, FIRST_SEED_WITH_WITNESS + 4)]
)
def test_storage_seed_passes(seed):
    report = report_of(seed)

    assert not report.failure, f"python -m tests.rigs.sim --storage --seed {seed}: {report.failure}"
    assert report.is_conclusive, report


@pytest.mark.slow
def test_storage_seeds_cover_all_faults_and_probes():
    met = set()
    for report in map(report_of, SEEDS):
        met |= {*report.stats.faults, report.stats.probe}
    assert {*STORAGE_FAULTS, *PROBES} <= met


def test_storage_seed_is_deterministic() -> None:
    assert PROFILE.run_seed(3).fingerprint == PROFILE.run_seed(3).fingerprint


@pytest.mark.slow
def test_disk_that_ignores_fua_is_caught(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    whole = san.Medium.write

    def forgetful(self: san.Medium, lba: int, pieces: list[bytes], _: bool) -> None:
        whole(self, lba, pieces, False)

    monkeypatch.setattr(san.Medium, "write", forgetful)
    troubles = [PROFILE.run_seed(seed).failure for seed in range(3)]
    assert any("Violation" in trouble for trouble in troubles)


def test_disk_that_ignores_reservations_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    """The owner is paused with a write in flight until another node owns the volume."""
    assert _zombie_writes() == ""
    monkeypatch.setattr(LogicalUnit, "admit", lambda *_: None)
    assert "(I3)" in _zombie_writes()


def _zombie_writes() -> str:
    player = StorageRun(SEED_OF_THREE_NODES)
    player.cluster.start()
    player._make_volumes()
    cluster = player.cluster
    cluster.run(10.0)
    row = next(iter(cluster.checker.vms.values()))
    fault = FreezeInWrite(cluster, row["owner"])
    assert fault.inject()
    try:
        cluster.run(60.0)
        fault.heal()
        cluster.run(5.0)
    except Exception as broken:
        return str(broken)
    assert fault.took_effect()
    return ""


def test_seeds_draw_from_every_storage_fault() -> None:
    assert sorted(DRAW_ORDER) == sorted(STORAGE_FAULTS)
