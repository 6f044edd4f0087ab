"""Compute resiliency and quarantine on simulated clusters, whose checker sees every event."""

from dataclasses import replace

import pytest

from agent.policies import DEFAULT_POLICY
from agent.vm.registry import Phase
from coordinator.membership.evicting import EvictNode
from coordinator.membership.stopping import StartNode, StopNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from coordinator.resources.control import FailResource
from coordinator.storage.disks.plans import AddClusterDisk
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup, SetGroup
from coordinator.vms.lifecycle import StopVm
from coordinator.vms.power import PauseVm, ResumeVm
from coordinator.vms.saving import SaveVm
from coordinator.why.outages import explain_downtime
from lab.verify.simulation.cuts import cut_between
from lab.verify.simulation.storage.volume_operators import submit_until
from protocol.names import Step, Timing, Verify, VmName, VolumeName
from protocol.windows.personalities import Personality
from tests.isolation_scenarios import CONFIG, NODE1, NODE2, NODE3, PERIOD_S, VM, Lab
from tests.rigs.sim.faults.catalog import LAB_FAULTS
from tests.rigs.sim.faults.storage import PauseSan
from tests.rigs.sim.seeds.storage_seeds import ledger_vm

WITH_SAN = replace(CONFIG, luns=1)


def ids(lab, *wanted):
    return [event["id"] for event in lab.events(*wanted)]


@pytest.mark.parametrize("fault", ["isolate", "pause", "pause-agent"])
@pytest.mark.parametrize("grace_s", [0.0, 30.0])
def test_node_that_returns_in_time_keeps_its_guest(fault, grace_s):
    lab = Lab(replace(WITH_SAN, timing=Timing(1.0, 3, grace_s=grace_s), use_codec=True))
    injected = lab.drop_out(fault)
    lab.cluster.run(PERIOD_S - 5)
    node, group = lab.status.node(NODE1), lab.status.group(VM)
    entries = lab.cluster.storage_checks.entries[VM]

    assert (node["state"], node["status_information"]) == ("Down", ["Isolated"])
    assert (group["owner"], group["status_information"]) == (NODE1, ["Unmonitored"])
    assert lab.running() is None

    injected.heal()
    lab.settle().run(3.0)

    assert lab.running() is lab.guest
    assert lab.cluster.storage_checks.entries[VM] > entries
    assert ids(lab, 1069, *range(1672, 1683)) == [1673, 1681, 1682, 1680]
    assert lab.status.node(NODE1)["status_information"] == []
    assert lab.status.group(VM)["status_information"] == []


def test_status_counts_down_each_resiliency_period_until_the_failover():
    lab, patient = Lab(), VmName("web01")
    lab.create(patient, NODE1)
    lab.accept(SetGroup(patient, (("ResiliencyPeriod", 100),)))
    assert lab.status.status["isolation_waits"] == []

    lab.drop_out()
    lab.cluster.run(10.0)
    short, long = lab.status.status["isolation_waits"]

    assert (short["node"], short["vm_count"]) == (NODE1, 1)
    assert (short["left_s"], long["left_s"]) == pytest.approx((PERIOD_S - 10, 90), abs=1)
    assert all(word in long["message"] for word in (patient, NODE1, f"{long['left_s']} s"))
    assert lab.status.summary["isolation_waits"] == [short, long]

    lab.until(lab.running)

    (remaining,) = lab.status.status["isolation_waits"]
    assert patient in remaining["message"]


def test_vm_fails_over_after_the_period_and_the_kept_guest_ends():
    lab = Lab(WITH_SAN)
    fault = lab.drop_out()

    assert PERIOD_S <= lab.until(lab.running) < PERIOD_S + 2
    fault.heal()
    lab.settle()

    assert not lab.guest.alive
    assert "30 s has passed" in lab.events(1682)[0]["text"]


@pytest.mark.parametrize("fault", ["isolate", "pause-agent"])
def test_vm_with_a_dedicated_disk_waits_and_gets_its_disk_back(fault):
    lab, vm = Lab(replace(CONFIG, luns=1), volume=False), VmName("db01")
    (disk,) = lab.cluster.san.lun_of
    submit_until(lab.cluster, lambda: lab.cluster.storage_checks.disks, AddClusterDisk(disk))
    lab.cluster.run(5.0)
    spec = ledger_vm(vm, VolumeName(""), 1)
    lab.accept(CreateVm(vm, spec, NODE1, True, disk="Cluster Disk 1"))
    lab.until(lambda: lab.running(vm))
    lab.cluster.run(3.0)
    guest, injected = lab.running(vm), lab.drop_out(fault)
    lab.cluster.run(15.0)
    entries = lab.cluster.storage_checks.entries[vm]
    injected.heal()
    lab.settle().run(3.0)

    assert lab.running(vm) is guest
    assert lab.cluster.storage_checks.entries[vm] > entries


def test_why_attributes_the_outage_to_the_resiliency_period():
    lab = Lab()
    lab.drop_out("kill")
    lab.until(lambda: len(lab.events(1201)) == 2)
    vm = {"name": VM, "guest": "synthetic", "power_state": "Running"}
    first, second, *_ = explain_downtime(vm, lab.events(), 0.0).causes

    assert (first.code, second.code) == ("unmonitored", "silent")
    assert first.seconds == pytest.approx(PERIOD_S, abs=1.5)


def test_node_that_stays_away_ends_its_guests():
    lab = Lab()
    lab.drop_out()

    assert PERIOD_S < lab.until(lambda: not lab.guest.alive) < PERIOD_S + 20


@pytest.mark.parametrize("period_s", [0, 10, 70])
def test_period_of_a_group_overrides_the_default(period_s):
    lab, other = Lab(), VmName("web01")
    lab.create(other, NODE1)
    lab.accept(SetGroup(other, (("ResiliencyPeriod", period_s),)))
    lab.drop_out()

    assert period_s <= lab.until(lambda: lab.running(other), 90.0) < period_s + 2


def test_longer_period_of_a_group_keeps_its_guest_without_a_default_period():
    lab = Lab(ResiliencyDefaultPeriod=0)
    lab.accept(SetGroup(VM, (("ResiliencyPeriod", 70),)))
    lab.cluster.run(2.0)
    fault = lab.drop_out()
    lab.cluster.run(60.0)
    fault.heal()
    lab.settle()

    assert lab.running() is lab.guest


def test_rebooted_node_has_its_vm_restarted_at_once():
    lab = Lab()
    lab.drop_out("kill").heal()

    assert lab.until(lab.running) < 3
    assert "without its guest" in lab.events(1682)[0]["text"]


def test_period_ends_although_the_wall_clock_was_set_back():
    lab = Lab()
    lab.drop_out()
    state = lab.status.state
    state.config = replace(state.config, wall_offset_s=state.config.wall_offset_s - 3600)

    assert lab.until(lab.running) < PERIOD_S + 3


def test_level_1_isolates_a_node_that_only_lost_its_links():
    lab = Lab(ResiliencyLevel=1)
    for peer in (NODE2, NODE3):
        cut_between(lab.cluster, NODE1, peer).inject()

    lab.until(lambda: lab.events(1681))
    assert ids(lab, 1069, 1673) == [1673]


def test_level_1_does_not_isolate_a_silent_node():
    lab = Lab(ResiliencyLevel=1)
    lab.inject("kill")
    lab.until(lambda: lab.running() not in (None, lab.guest), 8.0)

    assert ids(lab, 1673) == []


def test_new_leader_continues_the_period():
    lab = Lab()
    lab.drop_out()
    lab.cluster.run(15.0)
    assert LAB_FAULTS["takeover"](lab.cluster).inject()

    assert 15 <= lab.until(lab.running) < 17
    assert lab.cluster.leader == "c2"


@pytest.mark.parametrize("request_", [MoveGroup(VM, NODE3), StopNode(NODE1), EvictNode(NODE1)])
def test_operator_ends_the_wait(request_):
    lab = Lab()
    lab.drop_out()
    lab.cluster.run(8.0)
    lab.accept(request_)

    assert lab.until(lab.running) < 2
    assert lab.running() is not lab.guest


@pytest.mark.parametrize(
    "request_",
    [
        SaveVm(VM),
        FailResource(f"Virtual Machine {VM}"),
        MigrateVm(VM, NODE2, DEFAULT_POLICY, Verify.OFF),
    ],
)
def test_request_that_needs_the_guest_is_refused_while_the_frozen_node_is_connected(request_):
    lab = Lab()
    lab.drop_out("pause-agent")

    assert lab.ask(request_).code.endswith("-unreachable")


def test_vm_that_was_stopped_meanwhile_does_not_resume():
    lab = Lab()
    fault = lab.drop_out()
    lab.guest.advance()
    steps = lab.guest.steps
    lab.accept(StopVm(VM))
    fault.heal()
    lab.settle()

    assert (lab.guest.alive, lab.guest.steps) == (False, steps)


@pytest.mark.parametrize("step", [Step.FIRST_ROUND, Step.PAUSE, Step.COMMIT])
def test_source_that_drops_out_while_migrating_keeps_the_guest(step):
    lab, faults = Lab(WITH_SAN), []
    lab.cluster.on_step.append(lambda at, _: at is step and faults.append(lab.inject("isolate")))
    lab.accept(MigrateVm(VM, NODE2, DEFAULT_POLICY, Verify.FULL))
    lab.until(lambda: lab.events(1681))
    faults[0].heal()
    lab.settle()

    assert lab.running() is lab.guest
    assert lab.cluster.checker.attempts[1]["decision"] == "aborted"


def quarantined_lab(**properties):
    lab = Lab(WITH_SAN, **properties)
    for _ in range(2):
        lab.drop_out().heal()
        lab.settle().run(3.0)
    assert ids(lab, 1672) == []
    lab.drop_out().heal()
    lab.until(lambda: lab.events(1675))
    lab.cluster.run(5.0)
    return lab


def test_third_dropout_quarantines_the_node_and_migrates_its_vm():
    lab = quarantined_lab(QuarantineDuration=40)
    node = lab.status.node(NODE1)

    assert (node["state"], node["status_information"]) == ("Down", ["Quarantined"])
    assert lab.cluster.checker.attempts[1]["outcome"] == "completed"
    assert ids(lab, 1069, 1672, 1675, 1676) == [1672, 1675, 1676]

    lab.until(lambda: lab.status.node(NODE1)["state"] == "Up")
    assert lab.events(9240)[0]["at"] - lab.events(1672)[0]["at"] == pytest.approx(40, abs=1.5)


def test_only_clearing_the_quarantine_starts_the_node():
    lab = quarantined_lab()

    assert lab.ask(StartNode(NODE1)).code == "node-quarantined"
    lab.accept(StartNode(NODE1, clears_quarantine=True))
    assert lab.until(lambda: lab.status.node(NODE1)["state"] == "Up") < 10


def drop_out_idle(lab, node):
    fault, before = lab.inject("kill", node), len(lab.events(1135))
    lab.until(lambda: len(lab.events(1135)) > before)
    fault.heal()
    lab.cluster.run(15.0)


@pytest.mark.parametrize(("count", "limit"), [(4, 1), (8, 2)])
def test_at_most_a_quarter_of_the_nodes_is_quarantined(count, limit):
    names = tuple(f"node{number}" for number in range(1, count + 1))
    lab = Lab(replace(CONFIG, nodes=names), QuarantineThreshold=1)
    for node in names[1:4]:
        drop_out_idle(lab, node)

    assert [event["node"] for event in lab.events(1672)] == list(names[1 : 1 + limit])


def test_quarantined_node_joins_if_quorum_needs_it():
    lab = Lab(QuarantineThreshold=1, DynamicQuorum=0)
    drop_out_idle(lab, NODE2)
    assert lab.status.node(NODE2)["state"] == "Down"
    lab.inject("kill", NODE3)
    lab.cluster.run(30.0)

    assert lab.status.node(NODE2)["state"] == "Paused"
    assert lab.running() is lab.guest


@pytest.mark.parametrize(
    "request_", [SetGroup(VM, (("ResiliencyPeriod", 5),)), StartNode(NODE1, clears_quarantine=True)]
)
def test_2012r2_refuses_and_names_2016(request_):
    lab = Lab(replace(CONFIG, personality=Personality.R2012))

    assert "personality 2016" in lab.ask(request_).message


def migrate_while_the_kept_guest_reopens_its_disk(lab):
    """Return the response to the request. The SAN is paused meanwhile."""
    lab.drop_out().heal()
    machine = lab.cluster.machines[NODE1]
    world = lab.cluster.world

    def is_waiting():
        return machine.agent.core.vms.vms[VM].phase is not Phase.CREATING

    assert world.run_while(is_waiting, world.now + PERIOD_S, step_s=0.0002)
    outage = PauseSan(lab.cluster)
    assert outage.inject()
    lab.cluster.run(2.5)
    response = lab.ask(MigrateVm(VM, NODE2, DEFAULT_POLICY, Verify.OFF))
    outage.heal()
    lab.cluster.run(10.0)
    return response


@pytest.mark.parametrize("is_paused", [False, True], ids=["running", "paused"])
def test_kept_guest_is_not_online_until_its_disk_is_open(is_paused):
    lab = Lab(WITH_SAN)
    if is_paused:
        lab.accept(PauseVm(VM))
        lab.until(lambda: lab.running() is None)

    response = migrate_while_the_kept_guest_reopens_its_disk(lab)

    assert lab.guest.epoch == lab.cluster.checker.vms[VM]["epoch"]
    assert isinstance(response, Declined)
    assert response.code == "vm-pending"
    if is_paused:
        assert lab.running() is None
        lab.accept(ResumeVm(VM))
    lab.settle()
    assert lab.running() is lab.guest
