"""Seeds of the simulated lab with shared disks, and rules whose loss they notice."""

import pytest

from lab.verify.simulation.faults.storage import DRAW_ORDER, STORAGE_FAULTS, FreezeInWrite
from lab.verify.simulation.runners.probes import PROBES
from lab.verify.simulation.runners.storage_seeds import StorageRunner, run_seed
from lab.verify.simulation.storage import san
from san.logical_unit import LogicalUnit

SEEDS = range(50)  # `make sim` plays 5,000
SEED_OF_THREE_NODES = 1


@pytest.mark.slow
def test_seeds_keep_every_promise_about_shared_storage() -> None:
    met: set[str] = set()
    for seed in SEEDS:
        report = run_seed(seed)
        assert not report.failure, f"hvlab sim --storage --seed {seed}: {report.failure}"
        assert report.is_conclusive, report
        met |= {*report.faults, report.probe}
    assert {*STORAGE_FAULTS, *PROBES} <= met


def test_a_seed_tells_the_same_story_again() -> None:
    assert run_seed(3).fingerprint == run_seed(3).fingerprint


def test_a_disk_that_forgets_what_it_called_safe_is_noticed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    whole = san.Medium.write

    def forgetful(self: san.Medium, lba: int, pieces: list[bytes], _: bool) -> None:
        whole(self, lba, pieces, False)

    monkeypatch.setattr(san.Medium, "write", forgetful)
    troubles = [run_seed(seed).failure for seed in range(3)]
    assert any("Violation" in trouble for trouble in troubles)


def test_a_disk_that_refuses_nobody_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    """The owner sleeps with a write under way until another one owns the volume."""
    assert _zombie_writes() == ""
    monkeypatch.setattr(LogicalUnit, "admit", lambda *_: None)
    assert "(I3)" in _zombie_writes()


def _zombie_writes() -> str:
    player = StorageRunner(SEED_OF_THREE_NODES)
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
