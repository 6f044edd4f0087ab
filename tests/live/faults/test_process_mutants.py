"""Each invariant of the record checker has a bug of real processes, which an ordinary test catches.

`make mutants` runs all of them, and each test once more without a bug.
"""

import asyncio
import contextlib

import pytest

from hvlab import Lab, LabError
from lab.verify.checker.invariants import INVARIANTS
from tests.live.faults.checked_labs import LEDGER, TOPOLOGY, works
from tests.support import process_mutants as mutants
from tests.support.lab.checked_runs import failure_in_checked_lab, watch_only_the_quorum
from tests.support.lab.checker_invariants import NEVER


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path / "home"))


async def stays_online(lab, node, for_s):
    await lab.expect_always(
        lambda now: now.vms["vm"].state == "Online" and now.vms["vm"].node == node, for_s=for_s
    )


async def migrate(lab):
    await lab.create_vm("vm", node="node1")
    await works(lab, "vm")
    await lab.migrate("vm", to="node2", within_s=70)
    await works(lab, "vm")


async def drain_and_end_at_once(lab):
    await lab.run("cluster", "set", "MigrationRate=20")  # so that the guest writes in every round
    await lab.create_vm("vm", node="node1", workload="uniform:rate=10MB/s")
    await lab.run("drain", "node1")


async def isolate(lab):
    await lab.create_vm("vm", node="node2")
    await lab.fault("isolate", "node2")
    await lab.expect(lambda now: now.vms["vm"].node != "node2")
    await works(lab, "vm")


async def kill(lab):
    await lab.create_vm("vm", node="node2", **LEDGER)
    await works(lab, "vm")
    await lab.fault("kill", "node2")
    await lab.expect(lambda now: now.vms["vm"].node != "node2")
    await works(lab, "vm")


async def isolate_for_a_moment(lab):
    await lab.create_vm("vm", node="node2")
    await works(lab, "vm")
    async with await lab.fault("isolate", "node2"):
        await lab.expect(lambda now: lab.events(id=1681))  # the VM is unmonitored
    await lab.expect(lambda now: now.nodes["node2"].state == "Up", within_s=60)
    await works(lab, "vm")


async def move_the_group(lab):
    await lab.create_vm("vm", node="node1", volume="Volume1")
    await lab.run("group", "move", "vm", "--to", "node2")
    await works(lab, "vm")


async def freeze(lab):
    await lab.create_vm("vm", node="node2")
    await lab.fault("pause", "node2")
    await lab.expect(lambda now: now.vms["vm"].node != "node2")
    await works(lab, "vm")


async def kill_after_a_quiet_time(lab):
    await lab.create_vm("vm", node="node2")
    await stays_online(lab, "node2", for_s=21)
    await lab.fault("kill", "node2")
    await lab.expect(lambda now: now.vms["vm"].node != "node2", within_s=20)
    await lab.expect(lambda now: now.nodes["node2"].state == "Down", within_s=60)


async def kill_the_majority(lab):
    await lab.create_vm("vm", node="node1")
    await lab.fault("kill", "node2")
    await lab.fault("kill", "node3")
    await lab.expect(lambda now: not now.has_quorum)


async def restart_the_coordinator(lab):
    await lab.create_vm("vm", node="node1")
    await lab.fault("kill", "coordinator")
    await lab.fault("restart", "coordinator")
    await lab.expect(lambda now: now.leader and now.has_quorum)
    await works(lab, "vm")


async def move_storage(lab):
    await lab.create_vm("vm", volume="Volume1", **LEDGER)
    await works(lab, "vm")
    await lab.run("vm", "move-storage", "vm", "--to", "Volume2")
    await works(lab, "vm")


async def move_a_volume(lab):
    await lab.create_vm("vm", volume="Volume1", **LEDGER)
    owner = (await lab.state()).volumes["Volume1"].owner
    await lab.run("csv", "move", "Volume1", "--to", "node2" if owner == "node1" else "node1")
    await works(lab, "vm")


async def cancel_a_throttled_migration(lab):
    await lab.run("cluster", "set", "MigrationRate=10")
    await lab.create_vm("vm", "16MiB", node="node1", workload="uniform:rate=100MB/s")
    policy = "auto-converge:patience=1,step=0.01"
    async with asyncio.TaskGroup() as group:
        moved = group.create_task(lab.migrate("vm", to="node2", policy=policy))
        await stays_online(lab, "node1", for_s=7)
        await lab.cancel_migration("vm")
    assert moved.result().outcome == "cancelled"


async def migrate_two_at_once(lab):
    await lab.run("cluster", "set", "MigrationRate=20")
    for vm in ("a", "b"):
        await lab.create_vm(vm, "16MiB", node="node1", fill="random", workload="uniform:rate=1MB/s")
    await asyncio.gather(*(lab.migrate(vm, priority="medium", within_s=30) for vm in ("a", "b")))


async def migrate_with_an_excluded_network(lab):
    await lab.run("network", "order", "migration", "--exclude", "management")
    await migrate(lab)


async def migrate_and_wait(lab):
    await migrate(lab)
    await stays_online(lab, "node2", for_s=50)


async def fail_a_migration(lab):
    await lab.create_vm("vm", node="node1")
    await lab.arm("kill", "target", at="copy")
    await lab.migrate("vm", to="node2")
    await works(lab, "vm")


async def post_copy(lab):
    await lab.create_vm("vm", node="node1", workload="wave:rate=50MB/s")
    await lab.migrate("vm", to="node2", policy="post-copy", rate="20MB/s")


async def save_a_ledger(lab):
    await lab.create_vm("vm", volume="Volume1", **LEDGER)
    await works(lab, "vm")
    await lab.run("vm", "save", "vm")
    await lab.run("vm", "start", "vm")


async def revert(lab):
    await lab.create_vm("vm", volume="Volume1", fill="random")
    await lab.run("checkpoint", "create", "vm", "early")
    await lab.run("checkpoint", "apply", "vm", "early")
    await works(lab, "vm")


async def kill_and_watch_only_the_quorum(lab):
    await lab.create_vm("vm", node="node2")
    await lab.fault("kill", "node2")
    await watch_only_the_quorum(lab, for_s=35)


async def drain_a_stopped_vm(lab):
    await lab.create_vm("vm", node="node1")
    await works(lab, "vm")
    await lab.run("vm", "stop", "vm")
    await lab.run("drain", "node1")
    await watch_only_the_quorum(lab)


async def crash_and_watch_only_the_quorum(lab):
    await lab.create_vm("vm", node="node1")
    await works(lab, "vm")
    await lab.fault("kill-guest", "vm")
    await watch_only_the_quorum(lab)


async def migrate_a_paused_vm(lab):
    await lab.create_vm("vm", node="node1")
    await works(lab, "vm")
    await lab.run("vm", "pause", "vm")
    await lab.migrate("vm", to="node2")
    await watch_only_the_quorum(lab)


async def migrate_and_watch_only_the_quorum(lab):
    await lab.create_vm("vm", node="node1")
    await works(lab, "vm")
    await lab.migrate("vm", to="node2")
    await watch_only_the_quorum(lab, for_s=6)


async def drain_with_nowhere_to_go(lab):
    await lab.create_vm("vm", node="node1", volume="Volume1")
    await works(lab, "vm")
    for node in ("node2", "node3"):
        await lab.run("node", "pause", node)
    with contextlib.suppress(LabError):
        await lab.run("drain", "node1")
    await watch_only_the_quorum(lab)


async def fail_over_without_auto_start(lab):
    await lab.create_vm("vm", node="node1")
    await lab.run("group", "set", "vm", "Priority=0")
    await lab.migrate("vm", to="node2")
    await works(lab, "vm")
    await lab.fault("kill", "node2")
    await lab.expect(lambda now: now.vms["vm"].node != "node2")
    await watch_only_the_quorum(lab)


async def stop(lab):
    await lab.create_vm("vm", node="node1")
    await works(lab, "vm")
    await lab.run("vm", "stop", "vm")
    await watch_only_the_quorum(lab, for_s=2)


async def stop_and_restart_the_coordinator(lab):
    await stop(lab)
    await lab.fault("kill", "coordinator")
    await lab.fault("restart", "coordinator")
    await lab.expect(lambda now: now.leader and now.has_quorum)
    await watch_only_the_quorum(lab)


async def restart_the_cluster(lab):
    await lab.create_vm("vm", node="node1", volume="Volume1")
    await works(lab, "vm")
    await lab.run("cluster", "stop")
    await lab.run("cluster", "start")
    await watch_only_the_quorum(lab)


async def take_a_checkpoint(lab):
    await lab.create_vm("vm", volume="Volume1")
    await works(lab, "vm")
    await lab.run("checkpoint", "create", "vm", "first")
    await watch_only_the_quorum(lab, for_s=7)


async def drain_a_saved_vm(lab):
    await lab.create_vm("vm", node="node1", volume="Volume1")
    await works(lab, "vm")
    await lab.run("vm", "save", "vm")
    await lab.run("drain", "node1")
    await lab.run("vm", "start", "vm")
    await works(lab, "vm")


async def configure_and_rename(lab):
    await lab.create_vm("vm", node="node1")
    await watch_only_the_quorum(lab, for_s=2)
    await lab.run("group", "set", "vm", "Priority=3000")
    await lab.run("vm", "set", "vm", "--notes", "keep")
    await lab.run("vm", "set", "vm", "--tags", "tier=db")
    await lab.run("vm", "rename", "vm", "db")


async def configure_and_revert(lab):
    await lab.create_vm("vm", volume="Volume1")
    await watch_only_the_quorum(lab, for_s=2)
    await lab.run("checkpoint", "create", "vm", "early")
    await lab.run("vm", "set", "vm", "--processor-limit", "50")
    await watch_only_the_quorum(lab, for_s=2)
    await lab.run("checkpoint", "apply", "vm", "early")


async def delete_a_vm_but_not_its_disk(lab):
    await lab.create_vm("vm", volume="Volume1", **LEDGER)
    await watch_only_the_quorum(lab, for_s=4)
    await lab.run("vm", "stop", "vm")
    await lab.run("vm", "delete", "vm", "--keep-disks")
    await watch_only_the_quorum(lab, for_s=2)


async def limit_a_running_vm(lab):
    await lab.create_vm("vm")
    await lab.run("vm", "set", "vm", "--processor-limit", "50")


async def drain_with_possible_owners(lab):
    await lab.create_vm("vm", node="node1")
    await lab.run("resource", "set", "Virtual Machine vm", "PossibleOwners=node1,node3")
    await watch_only_the_quorum(lab)
    await lab.run("drain", "node1")
    await works(lab, "vm")


async def drain_beside_a_classmate(lab):
    for vm, node in (("vm", "node1"), ("peer", "node2"), ("other", "node3")):
        await lab.create_vm(vm, node=node)
    for vm in ("vm", "peer"):
        await lab.run("group", "set", vm, "AntiAffinityClassNames=dc")
    await lab.run("drain", "node1")


async def drain_to_a_named_node(lab):
    await lab.create_vm("vm", node="node1")
    await lab.run("drain", "node1", "--to", "node3")


async def kill_and_end_at_once(lab):
    await lab.create_vm("vm", node="node2")
    await works(lab, "vm")
    await lab.fault("kill", "node2")


async def bring_a_preferred_owner_back(lab):
    await lab.create_vm("vm", node="node2")
    await lab.run("group", "set", "vm", "PreferredOwners=node2", "AutoFailbackType=1")
    async with await lab.fault("kill", "node2"):
        await lab.expect(lambda now: now.vms["vm"].node != "node2")
        await works(lab, "vm")


TOPOLOGIES = {
    drain_with_nowhere_to_go: TOPOLOGY,
    restart_the_cluster: TOPOLOGY,
    take_a_checkpoint: TOPOLOGY,
    drain_a_saved_vm: TOPOLOGY,
    save_a_ledger: TOPOLOGY,
    revert: TOPOLOGY,
    configure_and_revert: TOPOLOGY,
    delete_a_vm_but_not_its_disk: TOPOLOGY,
    kill: TOPOLOGY,
    freeze: TOPOLOGY.replace("delay: 500ms", "delay: 1s, threshold: 10"),
    move_storage: TOPOLOGY.replace("gateway: true", "gateway: true, rate: 50Mbit/s"),
    move_a_volume: TOPOLOGY,
    move_the_group: TOPOLOGY,
    isolate_for_a_moment: TOPOLOGY + "personality: '2016'\n",
}
CASES = [
    ("I1", mutants.let_a_worker_outlive_its_lease, isolate),
    ("I2", mutants.fail_over_at_the_same_epoch, isolate),
    ("I3", mutants.fail_over_without_fencing, kill),
    ("I4", mutants.acknowledge_a_write_before_it_is_stored, kill),
    ("I4", mutants.forget_writes_to_the_chunk_that_is_copied, move_storage),
    ("I5", mutants.send_only_the_registers_in_the_last_round, drain_and_end_at_once),
    ("I5", mutants.keep_the_pages_that_a_post_copy_discards, post_copy),
    ("I5", mutants.install_zeros_in_a_post_copy, post_copy),
    ("I5", mutants.lose_a_page_after_the_check_of_a_saved_state, save_a_ledger),
    ("I5", mutants.lose_a_page_after_the_check_of_a_saved_state, revert),
    ("I6", mutants.keep_the_copy_of_an_aborted_migration, cancel_a_throttled_migration),
    ("I7", mutants.take_one_vote_for_a_quorum, kill_the_majority),
    ("I8", mutants.lead_again_in_the_same_term, restart_the_coordinator),
    ("I9", mutants.resume_the_source_after_the_commit, migrate),
    ("I10", mutants.keep_the_throttle_after_an_abort, cancel_a_throttled_migration),
    ("I11", mutants.move_a_volume_at_the_same_epoch, move_a_volume),
    ("I12", mutants.ignore_the_limit_on_migrations, migrate_two_at_once),
    ("I13", mutants.migrate_over_an_excluded_network, migrate_with_an_excluded_network),
    ("I16", mutants.reset_the_registers_on_the_target, migrate),
    ("I17", mutants.remove_a_node_without_waiting_for_its_lease, freeze),
    ("I18", mutants.store_only_the_first_view, isolate),
    ("I19", mutants.hold_a_lease_for_a_second_too_long, migrate),
    ("I41", mutants.ignore_the_offline_action, move_the_group),
    ("I41", mutants.take_the_kept_guest_for_an_older_one, isolate_for_a_moment),
    ("I41", mutants.end_the_guest_of_an_aborted_migration, fail_a_migration),
    ("I41", mutants.drop_the_saved_state_in_a_drain, drain_a_saved_vm),
    ("I42", mutants.start_the_stopped_vms_of_a_drained_node, drain_a_stopped_vm),
    ("I42", mutants.resume_a_paused_guest_after_its_migration, migrate_a_paused_vm),
    ("I42", mutants.start_every_vm_under_a_new_leader, stop_and_restart_the_coordinator),
    ("I42", mutants.report_a_stop_without_ending_the_guest, stop),
    ("I42", mutants.forget_the_priority_in_a_migration, fail_over_without_auto_start),
    ("I43", mutants.take_a_paused_node_for_one_in_service, drain_with_nowhere_to_go),
    ("I44", mutants.reset_the_other_settings_of_a_changed_vm, configure_and_rename),
    ("I44", mutants.leave_the_group_behind_in_a_rename, configure_and_rename),
    ("I44", mutants.keep_the_settings_in_a_revert, configure_and_revert),
    ("I44", mutants.remove_the_kept_disks_with_their_folder, delete_a_vm_but_not_its_disk),
    ("I44", mutants.confirm_a_change_without_applying_it, limit_a_running_vm),
    ("I45", mutants.take_every_node_for_a_possible_owner, drain_with_possible_owners),
    ("I45", mutants.ignore_anti_affinity_classes, drain_beside_a_classmate),
    ("I46", mutants.ignore_the_target_of_a_drain, drain_to_a_named_node),
    ("L1", mutants.never_remove_a_dead_node, kill_after_a_quiet_time),
    ("L2", mutants.never_fail_over, kill_after_a_quiet_time),
    ("L3", mutants.remove_a_healthy_node_after_a_while, migrate_and_wait),
    ("L4", mutants.never_close_a_migration, migrate),
    ("L5", mutants.never_start_a_queued_migration, migrate_two_at_once),
    ("L6", mutants.leave_the_worker_of_a_destroyed_vm, migrate_and_wait),
    ("L10", mutants.show_a_dead_node_as_up, kill_after_a_quiet_time),
    ("L20", mutants.never_fail_over, kill_and_watch_only_the_quorum),
    ("L20", mutants.take_a_crash_for_a_power_off, crash_and_watch_only_the_quorum),
    ("L20", mutants.leave_a_guest_paused_after_its_migration, migrate_and_watch_only_the_quorum),
    ("L20", mutants.turn_off_what_a_drain_cannot_move, drain_with_nowhere_to_go),
    ("L20", mutants.leave_the_vms_off_when_the_cluster_starts, restart_the_cluster),
    ("L20", mutants.leave_a_guest_paused_after_a_checkpoint, take_a_checkpoint),
    ("L20", mutants.find_no_node_after_a_failure, kill_and_end_at_once),
    ("L21", mutants.never_fail_back, bring_a_preferred_owner_back),
]


async def failure_of(test):
    return await failure_in_checked_lab(test, TOPOLOGIES.get(test))


def test_every_invariant_has_a_mutant():
    checked = {invariant.id for invariant in INVARIANTS} - NEVER

    assert {invariant for invariant, _, _ in CASES} == checked


@pytest.mark.parametrize(("invariant", "mutant", "test"), CASES)
async def test_ordinary_test_catches_the_mutant(invariant, mutant, test, tmp_path, monkeypatch):
    mutants.plant(mutant, tmp_path, monkeypatch)

    failure = await failure_of(test)

    assert f"{invariant} (" in failure, failure


@pytest.mark.parametrize("test", list(dict.fromkeys(test for _, _, test in CASES)))
async def test_ordinary_test_passes_without_a_mutant(test):
    failure = await failure_of(test)

    assert not failure, failure


async def test_post_copy_that_could_not_install_its_pages_is_not_verified(tmp_path, monkeypatch):
    mutants.plant(mutants.keep_the_pages_that_a_post_copy_discards, tmp_path, monkeypatch)
    async with Lab() as lab:
        await lab.create_vm("vm", node="node1", workload="wave:rate=50MB/s")

        moved = await lab.migrate("vm", policy="post-copy", rate="20MB/s", verify="full")

    assert moved.verified is False
