"""A migration that fails before its commit leaves the guest running with its memory (I38)."""

import pytest

from coordinator.migration.migrate_request import MigrateVm
from coordinator.storage.volumes.plans import RedirectVolume
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.storage.volume_operators import make_volumes
from lab.verify.simulation.violation import Violation
from protocol.names import Outcome, Step, Verify
from protocol.windows.personalities import Personality
from tests import mutants
from tests.rigs.sim.faults.catalog import KillCoordinator
from tests.rigs.sim.invariants import liveness
from tests.rigs.sim.seeds.storage_seeds import ledger_vm


class Lab:
    """The VM `books` writes a ledger. Its source, target and volume's owner are three nodes."""

    def __init__(self, personality=Personality.R2008):
        self.cluster = cluster = SimCluster(1, SimConfig(luns=1, personality=personality))
        cluster.start()
        make_volumes(cluster)
        (disk,) = cluster.storage_checks.disks.values()
        self.owner = cluster.machines[disk["owner"]]
        self.source, self.target = (
            machine for machine in cluster.machines.values() if machine is not self.owner
        )
        spec = ledger_vm("books", "Volume1", 1)
        cluster.submit(CreateVm("books", spec, self.source.node, start=True))
        cluster.run(3.0)
        self.leader_outage = KillCoordinator(cluster)

    def migrate_until(self, step):
        cluster = self.cluster
        cluster.submit(MigrateVm("books", self.target.node, "2008r2", Verify.OFF))
        deadline_s = cluster.world.now + 10
        cluster.world.run_while(lambda: cluster.steps.get(1) is not step, deadline_s, 0.0005)
        assert cluster.steps[1] is step

    def hand_over_without_a_leader(self):
        """Let the target open the disk at the next epoch, which nobody can give the source."""
        self.migrate_until(Step.LAST_PAGES)
        self.leader_outage.inject()
        self.cluster.run(2.0)

    def recover(self):
        self.leader_outage.heal()
        for machine in self.cluster.machines.values():
            machine.start()
        assert self.cluster.settle(90.0) == []


@pytest.mark.parametrize("personality", [Personality.R2008, Personality.V2016])
@pytest.mark.parametrize("also", ["nothing", "redirected", "target dies", "owner dies"])
def test_guest_outlasts_a_migration_that_fails_without_a_leader(personality, also):
    lab = Lab(personality)
    if also == "redirected":
        lab.cluster.submit(RedirectVolume("Volume1", True))
        lab.cluster.run(3.0)
    lab.hand_over_without_a_leader()
    if also == "target dies":
        lab.target.kill()
    if also == "owner dies":
        lab.owner.kill()
    lab.cluster.run(60.0)

    lab.recover()

    lab.cluster.run(10.0)
    liveness.check_io_continues(lab.cluster, "books")
    assert lab.cluster.checker.attempts[1]["outcome"] == "failed"
    assert lab.cluster.checker.boots["books"] == 1


def test_last_round_that_makes_progress_may_take_longer_than_the_timeout():
    lab = Lab()
    lab.cluster.pages_per_s = 0.2

    lab.cluster.submit(MigrateVm("books", lab.target.node, "2008r2:rounds=1", Verify.OFF))
    lab.cluster.run(90.0)

    attempt = lab.cluster.core.state.cache.attempts[1]
    assert attempt.outcome is Outcome.COMPLETED
    assert attempt.blackout_s == pytest.approx(40.0, abs=1.0)


def test_record_has_the_pause_of_a_migration_that_failed_under_another_leader():
    lab = Lab()
    lab.hand_over_without_a_leader()
    lab.cluster.run(40.0)

    lab.recover()

    attempt = lab.cluster.core.state.cache.attempts[1]
    assert attempt.blackout_s == pytest.approx(30.0, abs=1.0)
    assert attempt.rounds[0].pages == 8


def test_simulation_catches_a_source_that_ends_its_guest_for_a_stale_epoch():
    lab = Lab()
    lab.hand_over_without_a_leader()

    with mutants.end_a_guest_that_awaits_its_abort(), pytest.raises(Violation, match="I38"):
        lab.cluster.run(60.0)


@pytest.mark.parametrize(
    ("step", "role"),
    [
        (None, "source"),
        (Step.RESERVE, "source"),
        (Step.FIRST_ROUND, "source"),
        (Step.COMMIT, "target"),
    ],
)
def test_guest_that_crashes_without_a_leader_gets_an_event_for_its_memory(step, role):
    lab = Lab()
    if step is not None:
        lab.migrate_until(step)
    lab.leader_outage.inject()
    getattr(lab, role).agent.vms.crash_worker("books")
    lab.cluster.run(3.0)

    lab.recover()

    events = [row.value for row in lab.cluster.store.range("event/")]
    (loss,) = (event for event in events if event.get("memory") == "lost")
    assert "its worker died" in loss["text"]
    assert "memory was lost" in loss["text"]
    assert lab.cluster.checker.boots["books"] == 2
