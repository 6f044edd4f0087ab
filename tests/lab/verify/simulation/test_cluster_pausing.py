"""A paused VM in a simulated cluster: what keeps the pause, and what ends it."""

import pytest

from agent.policies import DEFAULT_POLICY
from coordinator.membership.pauses import PauseNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Accepted
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StartVm
from coordinator.vms.power import PauseVm, ResumeVm, ShutDownVm
from coordinator.vms.saving import SaveVm
from lab.verify.simulation.cluster import SimCluster, SimConfig, answering_coordinator
from lab.verify.simulation.guest import wave_vm
from protocol.names import Timing, Verify, VmName
from tests.rigs.sim.load import POST_COPY

VM = VmName("vm1")


def ask(cluster, request, then_s=5.0):
    answers = []
    cluster.submit(request, answers.append)
    cluster.run(then_s)
    (answer,) = answers
    return "accepted" if isinstance(answer, Accepted) else answer.code


def shown(cluster):
    return answering_coordinator(cluster)[1].vm(VM)


def guest(cluster):
    (worker,) = [w for machine in cluster.machines.values() for w in machine.workers]
    worker.advance()
    return worker


@pytest.fixture
def cluster():
    """A cluster with one paused VM."""
    cluster = SimCluster(1, SimConfig(timing=Timing(1.0, 3)))
    cluster.start()
    cluster.run(10.0)
    assert ask(cluster, CreateVm(VM, wave_vm(50), None, start=True)) == "accepted"
    assert ask(cluster, PauseVm(VM)) == "accepted"
    return cluster


def test_saved_vm_that_starts_paused_makes_no_step_until_it_is_resumed(cluster):
    steps = guest(cluster).steps
    while not shown(cluster)["saved"]:  # simulated saves sometimes fail
        assert ask(cluster, SaveVm(VM)) == "accepted"

    assert ask(cluster, StartVm(VM, resumes_paused=True)) == "accepted"

    assert shown(cluster)["power_state"] == "Paused"
    assert guest(cluster).steps == steps
    assert ask(cluster, ResumeVm(VM), then_s=0.2) == "accepted"
    assert shown(cluster)["power_state"] == "Running"


def test_paused_vm_stays_online_without_steps_until_it_is_resumed(cluster):
    steps, epoch = guest(cluster).steps, shown(cluster)["epoch"]
    cluster.run(200.0)  # longer than IsAlive and PendingTimeout

    row = shown(cluster)
    assert (row["state"], row["power_state"], row["heartbeat"]) == ("Online", "Paused", "Paused")
    assert guest(cluster).steps == steps
    assert ask(cluster, ResumeVm(VM)) == "accepted"
    assert (shown(cluster)["power_state"], shown(cluster)["epoch"]) == ("Running", epoch)
    assert guest(cluster).steps > steps


@pytest.mark.parametrize("policy", [DEFAULT_POLICY, POST_COPY])
def test_paused_vm_migrates_twice_without_a_step_and_resumes(cluster, policy):
    steps = guest(cluster).steps
    for _ in range(2):
        source = shown(cluster)["node"]
        assert ask(cluster, MigrateVm(VM, None, policy, Verify.OFF), 15.0) == "accepted"
        row = shown(cluster)
        assert row["node"] != source
        assert (row["power_state"], row["attempt"], guest(cluster).steps) == ("Paused", None, steps)

    assert ask(cluster, ResumeVm(VM)) == "accepted"
    assert guest(cluster).steps > steps


def test_drain_moves_paused_vm_and_keeps_it_paused(cluster):
    source = shown(cluster)["node"]

    assert ask(cluster, PauseNode(source, drain=True), 15.0) == "accepted"

    assert shown(cluster)["node"] != source
    assert shown(cluster)["power_state"] == "Paused"


def test_pause_survives_coordinator_restart(cluster):
    steps = guest(cluster).steps
    cluster.coordinators[cluster.leader].kill()
    cluster.ensure_coordinator("c1")
    cluster.run(20.0)

    assert (shown(cluster)["power_state"], guest(cluster).steps) == ("Paused", steps)
    assert ask(cluster, ResumeVm(VM)) == "accepted"
    assert guest(cluster).steps > steps


def test_paused_vm_runs_after_save_and_start(cluster):
    steps = guest(cluster).steps
    while not shown(cluster)["saved"]:  # simulated saves sometimes fail
        assert (shown(cluster)["power_state"], guest(cluster).steps) == ("Paused", steps)
        assert ask(cluster, SaveVm(VM)) == "accepted"

    assert ask(cluster, StartVm(VM)) == "accepted"

    assert shown(cluster)["power_state"] == "Running"
    assert guest(cluster).is_restored
    assert guest(cluster).steps > steps


def test_paused_vm_runs_after_failover(cluster):
    source = shown(cluster)["node"]

    cluster.machines[source].kill()
    cluster.run(30.0)

    assert shown(cluster)["node"] != source
    assert shown(cluster)["power_state"] == "Running"


def test_paused_vm_refuses_pause_and_shutdown_and_running_vm_refuses_resume(cluster):
    assert ask(cluster, PauseVm(VM)) == ask(cluster, ShutDownVm(VM)) == "vm-paused"
    assert [ask(cluster, ResumeVm(VM)) for _ in range(2)] == ["accepted", "not-paused"]
    assert [ask(cluster, ShutDownVm(VM)), ask(cluster, PauseVm(VM))] == ["accepted", "vm-off"]
    assert shown(cluster)["power_state"] == "Off"
