"""Storage resiliency: from 2016 a VM outlasts the loss of its shared volume, up to its timeout."""

from dataclasses import replace

import pytest

from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Accepted
from coordinator.resources.control import SetResource
from coordinator.status.vms import stored_fields, vm_data
from coordinator.vms.create_request import CreateVm
from coordinator.vms.reconfigure import SetVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.storage.volume_operators import make_volumes
from protocol.names import Verify, Workload
from protocol.windows.personalities import Personality
from tests import mutants
from tests.rigs.sim.faults.storage import CrashSan, PauseSan, PreemptKey
from tests.rigs.sim.invariants import liveness
from tests.rigs.sim.seeds.storage_seeds import ledger_vm

NO_ACTION = {"critical_error_action": "None"}


class Lab:
    """Three nodes and Volume1. `busy` writes a ledger on a node that does not own the volume."""

    def __init__(self, personality=Personality.V2016, seed=1, **settings):
        self.cluster = cluster = SimCluster(seed, SimConfig(luns=1, personality=personality))
        cluster.start()
        make_volumes(cluster)
        (disk,) = cluster.storage_checks.disks.values()
        self.owner, self.node, self.other = sorted(cluster.machines, key=disk["owner"].__ne__)
        idle = replace(ledger_vm("idle", "Volume1", 2), workload=Workload("idle"), disks=())
        for name, spec in (("busy", ledger_vm("busy", "Volume1", 1)), ("idle", idle)):
            assert isinstance(self.ask(CreateVm(name, spec, self.node, start=True)), Accepted)
            if settings:
                assert isinstance(self.ask(SetVm(name, settings)), Accepted)
        cluster.run(3.0)

    def ask(self, request):
        answers = []
        self.cluster.submit(request, answers.append)
        self.cluster.world.run_while(lambda: not answers, self.cluster.world.now + 5, 0.001)
        return answers[0]

    def vm(self, name):
        state = self.cluster.coordinators[self.cluster.leader].process.core.state
        row = state.cache.vms[name]
        return vm_data(state, row, stored_fields(state, row))

    def ids(self, vm):
        events = (row.value for row in self.cluster.store.range("event/"))
        shown = (1069, 18524, 18526, 18528)
        return [event["id"] for event in events if event["vm"] == vm and event["id"] in shown]

    def assert_recovers(self, epoch):
        assert self.cluster.settle(60.0) == []
        liveness.check_io_continues(self.cluster, "busy")
        self.cluster.run(2.0)
        assert (self.vm("busy")["power_state"], self.vm("busy")["epoch"]) == ("Running", epoch)


@pytest.mark.parametrize("fault", [CrashSan, PauseSan])
def test_vms_pause_while_the_san_is_down_and_resume_with_their_memory(fault):
    lab = Lab()
    outage = fault(lab.cluster)
    outage.inject()
    lab.cluster.run(90.0)
    for name in ("busy", "idle"):
        vm = lab.vm(name)
        assert (vm["state"], vm["power_state"]) == ("Online", "PausedCritical")
        assert "cannot reach Volume1" in vm["reason"]

    outage.heal()
    lab.assert_recovers(epoch=1)
    assert lab.ids("busy") == lab.ids("idle") == [18524, 18526]


def test_vm_is_turned_off_after_its_timeout_and_restarts_when_storage_is_back():
    lab = Lab(critical_error_timeout_min=1)
    outage = CrashSan(lab.cluster)
    outage.inject()
    lab.cluster.run(65.0)
    assert lab.ids("busy") == lab.ids("idle") == [18524]
    lab.cluster.run(25.0)
    assert lab.ids("idle") == [18524, 18528, 1069]

    outage.heal()
    lab.assert_recovers(epoch=2)


def test_vm_with_action_none_fails_without_waiting_for_the_timeout():
    lab = Lab(**NO_ACTION)
    outage = CrashSan(lab.cluster)
    outage.inject()
    lab.cluster.run(30.0)
    assert lab.ids("idle")[-2:] == [18528, 1069]

    outage.heal()
    lab.assert_recovers(epoch=2)


@pytest.mark.parametrize(
    ("personality", "settings", "epoch"),
    [(Personality.R2012, {}, 2), (Personality.V2016, {}, 1), (Personality.V2016, NO_ACTION, 2)],
)
def test_vm_survives_a_preempted_key_only_with_action_pause(personality, settings, epoch):
    lab = Lab(personality, **settings)
    assert PreemptKey(lab.cluster, lab.node).inject()
    liveness.check_disks_regained(lab.cluster, lab.node)
    lab.assert_recovers(epoch)


def test_failover_of_the_volume_pauses_no_vm_of_another_node():
    lab = Lab()
    lab.cluster.machines[lab.owner].kill()
    lab.cluster.run(30.0)
    lab.cluster.machines[lab.owner].start()
    lab.assert_recovers(epoch=1)
    assert lab.ids("busy") == []


def test_migration_of_a_paused_vm_is_refused_while_no_node_has_storage():
    lab = Lab()
    outage = CrashSan(lab.cluster)
    outage.inject()
    lab.cluster.run(30.0)
    assert not isinstance(lab.ask(MigrateVm("busy", lab.other, "2008r2", Verify.OFF)), Accepted)
    outage.heal()
    lab.assert_recovers(epoch=1)


def test_action_is_none_before_2016_and_pause_is_refused():
    lab = Lab(Personality.R2012)
    assert lab.vm("busy")["critical_error_action"] == "None"
    refusal = lab.ask(SetVm("busy", {"critical_error_action": "Pause"}))
    assert refusal.code == "personality"
    assert "2016" in refusal.message


def preempted_key(lab):
    PreemptKey(lab.cluster, lab.node).inject()
    lab.cluster.run(5.0)


def outage_with_frequent_health_checks(lab):
    intervals = (("LooksAlivePollInterval", 1000), ("IsAlivePollInterval", 3000))
    assert isinstance(lab.ask(SetResource("Virtual Machine busy", intervals)), Accepted)
    outage = CrashSan(lab.cluster)
    outage.inject()
    lab.cluster.run(20.0)
    outage.heal()
    lab.cluster.run(10.0)


@pytest.mark.parametrize(
    ("fault", "mutant"),
    [
        (preempted_key, mutants.lose_files_with_the_key),
        (outage_with_frequent_health_checks, mutants.check_a_guest_that_awaits_storage),
    ],
)
def test_vm_loses_its_memory_only_under_the_mutant(fault, mutant):
    fault(lab := Lab())
    assert 1069 not in lab.ids("busy")

    with mutant():
        fault(lab := Lab())
    assert 1069 in lab.ids("busy")
