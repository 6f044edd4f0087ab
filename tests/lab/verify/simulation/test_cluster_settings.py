"""The start action, the start delay and the processor limit in a simulated cluster."""

import pytest

from agent.policies import DEFAULT_POLICY
from coordinator.membership.stopping import ShutDownNode, StartNode, StopNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Accepted
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.reconfigure import SetVm
from lab.verify.simulation.cluster import SimCluster, SimConfig, answering_coordinator
from lab.verify.simulation.guest import wave_vm
from protocol.names import Timing, Verify
from protocol.vm_settings.table import StoredSettings

VM = "vm1"
REJOINED_S = 25.0


class Lab:
    """One VM, on the last of three nodes."""

    def __init__(self, start=True, clustered=False, pages_per_s=50, **settings):
        self.cluster = SimCluster(1, SimConfig(timing=Timing(1.0, 3)))
        self.cluster.start()
        self.cluster.run(10.0)
        self.node = max(self.cluster.machines)
        self.machine = self.cluster.machines[self.node]
        spec = wave_vm(pages_per_s)
        stored = StoredSettings(**settings)
        self.do(CreateVm(VM, spec, self.node, start, clustered=clustered, settings=stored))

    def do(self, request, then_s=5.0):
        answers = []
        self.cluster.submit(request, answers.append)
        self.cluster.run(then_s)
        assert isinstance(answers[0], Accepted), answers

    def reboot(self, down_s=10.0):
        self.machine.kill()
        self.cluster.run(down_s)
        self.machine.start()
        self.cluster.run(REJOINED_S)

    @property
    def vm(self):
        return answering_coordinator(self.cluster)[1].vm(VM)

    def steps_in(self, seconds):
        (worker,) = [w for machine in self.cluster.machines.values() for w in machine.workers]
        worker.advance()
        before = worker.steps
        self.cluster.run(seconds)
        worker.advance()
        return worker.steps - before


@pytest.mark.parametrize("down_s", [0.1, 10.0])
@pytest.mark.parametrize(
    ("action", "was_running", "state"),
    [
        ("Nothing", True, "Off"),
        ("Start", False, "Running"),
        ("Start", True, "Running"),
        ("StartIfRunning", False, "Off"),
        ("Default", True, "Running"),
    ],
)
def test_start_action_decides_after_the_node_has_restarted(action, was_running, state, down_s):
    lab = Lab(start=was_running, start_action=action)
    epoch = lab.vm["epoch"]

    lab.reboot(down_s)

    assert lab.vm["power_state"] == state
    assert lab.vm["epoch"] == epoch + (state == "Running")
    assert lab.cluster.settle(60.0) == []


def test_vm_that_was_saved_by_a_shutdown_stays_saved_with_nothing():
    lab = Lab(start_action="Nothing", stop_action="Save")
    lab.do(ShutDownNode(lab.node), 15.0)

    lab.reboot()
    lab.do(StartNode(lab.node), REJOINED_S)

    assert lab.vm["power_state"] == "Saved"


@pytest.mark.parametrize(("action", "state"), [("Nothing", "Running"), ("Start", "Off")])
@pytest.mark.parametrize("absence", ["frozen", "service stopped"])
def test_node_that_only_rejoins_has_not_started(absence, action, state):
    lab = Lab(start=state == "Running", start_action=action)
    incarnation = lab.machine.agent.incarnation

    if absence == "frozen":
        lab.machine.freeze(with_workers=False)
        lab.cluster.run(15.0)
        lab.machine.thaw()
    else:
        lab.do(StopNode(lab.node), 15.0)
        lab.do(StartNode(lab.node))
    lab.cluster.run(REJOINED_S)

    assert lab.machine.agent.incarnation != incarnation
    assert lab.vm["power_state"] == state


def test_start_action_acts_once_and_only_at_starts_after_it_was_set():
    lab = Lab(start=False, start_action="Start")
    lab.do(SetVm(VM, {"start_action": "Default"}))
    lab.reboot()
    lab.do(SetVm(VM, {"start_action": "Start"}))
    assert lab.vm["power_state"] == "Off"

    lab.reboot()
    assert lab.vm["power_state"] == "Running"

    lab.do(StopVm(VM), 30.0)
    assert lab.vm["power_state"] == "Off"


def test_clustered_vm_is_started_by_the_cluster_alone():
    lab = Lab(clustered=True, start_action="Nothing", start_delay_s=1000)

    lab.reboot()

    assert lab.vm["power_state"] == "Running"


def test_start_delay_begins_anew_with_each_start_of_the_node():
    lab = Lab(start_delay_s=60)

    lab.reboot()
    lab.reboot()
    lab.cluster.run(59 - REJOINED_S)
    assert lab.vm["power_state"] == "Off"

    lab.cluster.run(REJOINED_S)
    assert lab.vm["power_state"] == "Running"


def test_start_by_an_operator_ends_the_delay():
    lab = Lab(start_delay_s=60)
    lab.reboot()

    lab.do(StartVm(VM))
    assert lab.vm["power_state"] == "Running"

    lab.do(StopVm(VM), 90.0)
    assert lab.vm["power_state"] == "Off"


def test_processor_limit_holds_after_a_change_a_migration_and_a_restart():
    lab = Lab(clustered=True, processor_limit=50)
    assert lab.steps_in(10.0) == pytest.approx(250, abs=1)

    lab.do(SetVm(VM, {"processor_limit": 20}))
    assert lab.steps_in(10.0) == pytest.approx(100, abs=1)

    lab.do(MigrateVm(VM, None, DEFAULT_POLICY, Verify.OFF), 15.0)
    assert lab.vm["node"] != lab.node
    assert lab.steps_in(10.0) == pytest.approx(100, abs=1)

    lab.do(StopVm(VM))
    lab.do(StartVm(VM))
    assert lab.steps_in(10.0) == pytest.approx(100, abs=1)

    lab.do(SetVm(VM, {"processor_limit": 100}))
    assert lab.steps_in(10.0) == pytest.approx(500, abs=1)


def test_slow_guest_under_a_low_limit_does_not_fail_its_health_check():
    lab = Lab(clustered=True, pages_per_s=1, processor_limit=1)
    epoch = lab.vm["epoch"]

    lab.cluster.run(200.0)

    assert lab.vm["epoch"] == epoch
