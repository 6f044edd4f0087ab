"""Does the checker catch bugs that were not written for it? These are from other trackers.

Each test triggers its bug, ends normally and asserts nothing about the bug.
"""

import re
from pathlib import Path

import pytest

from tests.live.faults.checked_labs import LEDGER, TOPOLOGY, works
from tests.support import tracker_mutants as mutants
from tests.support.lab.checked_runs import failure_in_checked_lab, watch_only_the_quorum
from tests.support.process_mutants import plant

SMALL_NODES = """
name: checked
timing: {delay: 500ms}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes:
  node1: {memory: 128MiB}
  node2: {memory: 64MiB}
  node3: {memory: 64MiB}
"""
TWO_NETWORKS = """
name: checked
personality: '2016'
relay: true
timing: {delay: 500ms}
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true}
  private: {subnet: 10.0.2.0/24}
nodes:
  node1: {switches: [external]}
  node2: {switches: [external]}
  node3: {switches: [external]}
"""
MACHINE = "Virtual Machine vm"


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)


async def add_a_rule_to_stopped_vms(lab):
    for vm in ("a", "b"):
        await lab.create_vm(vm, node="node1")
        await lab.run("vm", "stop", vm)
    await lab.run("affinity", "create", "apart", "type=DifferentNode", "groups=a,b")
    for vm in ("a", "b"):
        await lab.run("vm", "start", vm)
    await watch_only_the_quorum(lab)


async def fail_over_two_vms(lab):
    for vm in ("a", "b"):
        await lab.create_vm(vm, "48MiB", node="node1")
        await lab.run("group", "set", vm, "PreferredOwners=node1,node2")
    await lab.fault("kill", "node1")
    await lab.expect(lambda now: all(vm.node != "node1" for vm in now.vms.values()))
    await watch_only_the_quorum(lab)


async def configure_and_revert(lab):
    await lab.create_vm("vm", volume="Volume1")
    await lab.run("vm", "set", "vm", "--processor-limit", "50", "--heartbeat-service", "off")
    await lab.run("checkpoint", "create", "vm", "configured")
    await lab.run("checkpoint", "apply", "vm", "configured")
    await watch_only_the_quorum(lab)


async def limit_a_running_vm(lab):
    await lab.create_vm("vm", workload="uniform:rate=10MB/s")
    await works(lab, "vm")
    await watch_only_the_quorum(lab, for_s=2)
    await lab.run("vm", "set", "vm", "--processor-limit", "10")
    await watch_only_the_quorum(lab)


async def delete_the_latest_checkpoint(lab):
    await lab.create_vm("vm", volume="Volume1", **LEDGER)
    for name in ("first", "second"):
        await works(lab, "vm", steps=20)
        await lab.run("checkpoint", "create", "vm", name)
    await lab.run("checkpoint", "delete", "vm", "second")
    await watch_only_the_quorum(lab)


async def empty_a_volume(lab):
    await lab.create_vm("vm", volume="Volume1", **LEDGER)
    await works(lab, "vm")
    await lab.run("vm", "move-storage", "vm", "--to", "Volume2")
    await watch_only_the_quorum(lab)


async def copy_a_vm(lab):
    folder = Path.cwd() / "exports"
    folder.mkdir()
    await lab.create_vm("vm", node="node1", volume="Volume1", switch="external")
    await lab.run("vm", "stop", "vm")
    await lab.run("vm", "export", "vm", folder)
    await lab.run("vm", "rename", "vm", "original")
    await lab.run("vm", "import", folder / "vm", "--node", "node1", "--volume", "Volume2")
    for vm in ("original", "vm"):
        await lab.run("vm", "start", vm)
    await watch_only_the_quorum(lab)


async def cut_an_uplink(lab):
    await lab.create_vm("vm", node="node2", switch="external")
    await lab.run("resource", "set", MACHINE, "LooksAlivePollInterval=1000")
    await lab.run("resource", "set", MACHINE, "IsAlivePollInterval=1000")
    await lab.fault("isolate", "node2", network="lan")
    await watch_only_the_quorum(lab, for_s=8)


async def crash_twice(lab):
    await lab.create_vm("vm", node="node1")
    await lab.run("resource", "set", MACHINE, "RestartThreshold=0")
    await lab.run("group", "set", "vm", "FailoverThreshold=1")
    await lab.fault("kill-guest", "vm")
    await lab.expect(lambda now: now.vms["vm"].node != "node1")
    await works(lab, "vm")
    await lab.fault("kill-guest", "vm")
    await watch_only_the_quorum(lab)


async def lose_a_node_during_maintenance(lab):
    await lab.create_vm("vm", node="node1")
    for node in ("node2", "node3"):
        await lab.run("node", "pause", node)
    await lab.fault("kill", "node1")
    await lab.expect(lambda now: now.nodes["node1"].state == "Down" and now.vms["vm"].reason)
    await lab.run("resume", "node2")
    await watch_only_the_quorum(lab, for_s=8)


TOPOLOGIES = {
    add_a_rule_to_stopped_vms: TOPOLOGY + "personality: '2022'\n",
    fail_over_two_vms: SMALL_NODES,
    configure_and_revert: TOPOLOGY,
    delete_the_latest_checkpoint: TOPOLOGY,
    empty_a_volume: TOPOLOGY,
    copy_a_vm: TOPOLOGY,
    cut_an_uplink: TWO_NETWORKS,
}
CASES = [
    (mutants.start_on_the_last_node_despite_anti_affinity, add_a_rule_to_stopped_vms),
    (mutants.count_no_memory_for_starting_vms, fail_over_two_vms),
    (mutants.lose_the_settings_in_a_revert, configure_and_revert),
    (mutants.accept_a_limit_without_applying_it, limit_a_running_vm),
    (mutants.delete_the_parents_of_a_checkpoint, delete_the_latest_checkpoint),
    (mutants.leave_the_old_disks_after_a_storage_move, empty_a_volume),
    (mutants.give_a_copy_the_mac_address_of_its_original, copy_a_vm),
    (mutants.stay_on_a_node_whose_uplink_is_down, cut_an_uplink),
    (mutants.forget_the_failovers_of_a_placed_group, crash_twice),
    (mutants.leave_a_vm_waiting_after_a_node_resumes, lose_a_node_during_maintenance),
]
NAMES = [mutant.__name__ for mutant, _ in CASES]


@pytest.mark.parametrize(("mutant", "test"), CASES, ids=NAMES)
async def test_checker_catches_the_bug(mutant, test, tmp_path, monkeypatch):
    plant(mutant, tmp_path, monkeypatch)

    failure = await failure_in_checked_lab(test, TOPOLOGIES.get(test))

    violated = sorted(set(re.findall(r"\b([A-Z]\d+) \(", failure)))
    print("violated:", ", ".join(violated) or "nothing")
    assert violated, failure or "the checker found no violation"


@pytest.mark.parametrize("test", [test for _, test in CASES], ids=NAMES)
async def test_scenario_passes_without_the_bug(test):
    failure = await failure_in_checked_lab(test, TOPOLOGIES.get(test))

    assert not failure, failure
