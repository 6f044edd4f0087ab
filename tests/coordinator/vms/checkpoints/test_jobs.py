"""Checkpoint jobs in the coordinator: who runs them, what they block, and what they change."""

from dataclasses import replace

import pytest

from coordinator.membership.pauses import PauseNode
from coordinator.storage.vm.moves import MoveVmStorage
from coordinator.storage.vm.vhds import AddVmDisk, RemoveVmDisk
from coordinator.store.rows import VmRow
from coordinator.vms.adapters import RemoveAdapter
from coordinator.vms.checkpoints.endings import RETRY_S
from coordinator.vms.checkpoints.plans import (
    ApplyCheckpoint,
    CreateCheckpoint,
    CreateCheckpointPlan,
    DeleteCheckpoints,
)
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import DeleteVm, StartVm, StopVm
from coordinator.vms.reconfigure import SetVm
from coordinator.vms.saving import SaveVm
from protocol.checkpoints.jobs import PREPARATION, Job, JobKind
from protocol.checkpoints.tree import CHECKPOINTS_MAX, Tree
from protocol.messages import DropCheckpoints
from protocol.messages import StartVm as StartOrder
from protocol.names import LinuxGuest, SavedState
from tests.coordinator.builders import MIB, spec
from tests.coordinator.storage.clusters import DETECTED_S, SQL
from tests.coordinator.vms.checkpoints.nodes import Nodes


@pytest.fixture
def cluster():
    cluster = Nodes()
    cluster.finish(CreateCheckpoint(SQL, "one"))
    return cluster


def test_running_vm_is_checkpointed_by_its_node_and_cannot_move_meanwhile():
    cluster = Nodes()

    cluster.ask(CreateCheckpoint(SQL))

    order = cluster.order
    assert (order.incarnation, order.is_live) == (cluster.vm.owner_incarnation, True)
    assert order.job.subject.spec.saved == SavedState(1)
    for request in (
        SaveVm(SQL),
        MoveVmStorage(SQL, "Volume2"),
        CreateCheckpoint(SQL),
    ):
        assert cluster.refusal(request) == "vm-busy"
    cluster.finish()
    assert (cluster.vm.checkpoints.tree, cluster.vm.spec.has_layers) == (cluster.tree, True)


def test_checkpoint_type_decides_on_memory_or_refuses(cluster):
    cluster.ask(SetVm(SQL, {"checkpoint_type": "Production"}))
    cluster.finish(CreateCheckpoint(SQL, "two"))
    cluster.ask(SetVm(SQL, {"checkpoint_type": "Disabled"}))

    assert cluster.tree.checkpoints[1].spec.saved is None
    assert cluster.refusal(CreateCheckpoint(SQL)) == "checkpoints-disabled"


def as_guest(cluster, checkpoint_type, guest=None, paused=False, **settings):
    """Return the job that a request would open for this variant of the VM, or its refusal."""
    vm = cluster.vm
    settings = replace(vm.settings, checkpoint_type=checkpoint_type, **settings)
    vm = replace(vm, spec=replace(vm.spec, guest=guest), paused=paused, settings=settings)
    plan = CreateCheckpointPlan(1, CreateCheckpoint(SQL))
    return plan.job(
        cluster.world.core.snapshot().state, vm, Job(9, JobKind.MERGE, vm.checkpoints.tree.revision)
    )


def test_production_checkpoint_freezes_the_built_in_linux(cluster):
    production = as_guest(cluster, "Production", LinuxGuest())
    only = as_guest(cluster, "ProductionOnly", LinuxGuest())

    assert production.freezes
    assert production.subject.spec.saved is None
    assert production.fallback == SavedState(1)
    assert only.freezes
    assert only.fallback is None
    assert not as_guest(cluster, "Standard", LinuxGuest()).freezes


@pytest.mark.parametrize(
    "obstacle",
    [{"paused": True}, {"backup_service": False}, {"guest": LinuxGuest(initrd="/own.img")}],
)
def test_guest_that_cannot_flush_gets_a_standard_checkpoint_or_none(cluster, obstacle):
    standard = as_guest(cluster, "Production", **obstacle)

    assert standard.subject.spec.saved == SavedState(1)
    assert not standard.freezes
    assert as_guest(cluster, "ProductionOnly", **obstacle).code == "no-production-checkpoint"


def test_apply_stops_the_vm_first_and_resumes_it_on_its_node(cluster):
    cluster.ask(ApplyCheckpoint(SQL, "ONE"))
    assert (cluster.vm.live, cluster.order.attempt) == (True, PREPARATION)
    cluster.reply()

    assert (cluster.vm.live, cluster.order.is_live, cluster.order.epoch) == (False, False, 2)
    assert cluster.refusal(StopVm(SQL)) == "vm-busy"
    cluster.finish()
    assert cluster.world.running()["a"] == [SQL]
    assert SavedState(2) in [order.spec.saved for order in cluster.orders(StartOrder)]


def test_apply_restores_the_configuration_and_detaches_a_later_disk(cluster):
    before = cluster.vm
    cluster.ask(StopVm(SQL))
    cluster.ask(SetVm(SQL, {"memory": 8 * MIB, "processor_count": 2, "notes": "kept"}))
    cluster.ask(AddVmDisk(SQL, size_bytes=MIB))

    cluster.finish(ApplyCheckpoint(SQL, "one"))

    assert cluster.vm.spec == replace(before.spec, saved=SavedState(2))
    assert cluster.vm.spec.mac == before.spec.mac != ""
    assert cluster.vm.settings == replace(before.settings, notes="kept")
    assert (cluster.vm.on, cluster.detached) == (False, {"Volume1/sql01/disk2.vhd"})


def test_apply_gives_up_a_dynamic_mac_address_that_another_vm_has_taken(cluster):
    mac = cluster.vm.spec.mac
    cluster.ask(StopVm(SQL))
    cluster.ask(RemoveAdapter(SQL, "1"))
    cluster.ask(CreateVm("other", replace(spec(), mac=mac), None, False))

    cluster.finish(ApplyCheckpoint(SQL, "one"))

    assert cluster.vm.spec.mac == ""


def test_disk_that_checkpoints_depend_on_is_never_detached(cluster):
    cluster.ask(StopVm(SQL))
    cluster.ask(AddVmDisk(SQL, size_bytes=MIB))
    cluster.finish(CreateCheckpoint(SQL, "two"))

    assert cluster.refusal(RemoveVmDisk(SQL, 2)) == "disk-has-checkpoints"
    assert cluster.refusal(ApplyCheckpoint(SQL, "one")) == "disk-has-checkpoints"
    assert cluster.refusal(DeleteVm(SQL, keep_disks=True)) == "has-checkpoints"
    cluster.finish(DeleteCheckpoints(SQL))
    cluster.ask(DeleteVm(SQL, keep_disks=True))


def test_2008r2_merges_once_the_vm_is_off_and_a_start_interrupts_that(cluster):
    cluster.finish(DeleteCheckpoints(SQL, "one"))
    assert (cluster.vm.checkpoints.job, len(cluster.tree.layers)) == (None, 1)

    cluster.ask(StopVm(SQL))
    assert (cluster.order.job.kind, cluster.order.merges) == (JobKind.MERGE, True)
    cluster.ask(StartVm(SQL))

    assert (cluster.order.merges, cluster.vm.live) == (False, False)
    cluster.finish()
    assert cluster.vm.live


def test_tree_that_cannot_be_read_after_a_failed_job_is_no_failed_merge(cluster):
    cluster.ask(CreateCheckpoint(SQL, "two"))
    cluster.tree = None
    cluster.reply("its disk is not responding")
    assert cluster.vm.checkpoints.job.kind is JobKind.MERGE

    cluster.reply("the volume has no owner")

    assert cluster.vm.checkpoints.failure == "the volume has no owner"
    assert 19100 not in cluster.world.events()


def test_failed_merge_is_logged_and_tried_again_later(cluster):
    cluster.finish(DeleteCheckpoints(SQL, "one"))
    cluster.ask(StopVm(SQL))

    cluster.reply("the volume is full")

    assert (cluster.vm.checkpoints.job, cluster.world.events()[-1]) == (None, 19100)
    cluster.world.after(RETRY_S)
    cluster.finish()
    assert (cluster.vm.spec.has_layers, cluster.world.events()[-1]) == (False, 19080)


def test_request_replaces_a_merge_on_the_same_node(cluster):
    cluster.finish(DeleteCheckpoints(SQL, "one"))
    cluster.ask(StopVm(SQL))
    merge = cluster.order

    cluster.ask(CreateCheckpoint(SQL, "two"))
    cluster.reply(order=merge)

    assert (cluster.order.job.kind, cluster.order.incarnation) == (
        JobKind.CREATE,
        merge.incarnation,
    )


def test_job_goes_to_another_node_only_when_its_node_has_left(cluster):
    cluster.ask(ApplyCheckpoint(SQL, "one"))
    cluster.reply()
    first = cluster.order
    cluster.commit()

    cluster.world.disconnect("a")
    cluster.world.after(1)
    assert cluster.vm.checkpoints.worker.incarnation == first.incarnation
    cluster.world.die("a")
    cluster.world.after(DETECTED_S + 10)

    assert (cluster.order.attempt, cluster.order.epoch, cluster.vm.live) == (2, first.epoch, False)
    cluster.reply()
    assert (cluster.vm.live, cluster.vm.checkpoints.last.reason) == (True, "")


def test_failover_does_not_wait_for_a_checkpoint_that_was_being_taken(cluster):
    cluster.ask(CreateCheckpoint(SQL, "two"))

    cluster.world.die("a")
    cluster.world.after(DETECTED_S + 10)
    assert cluster.order.attempt == 2
    cluster.reply("it was interrupted")

    assert (cluster.vm.live, cluster.vm.checkpoints.last.reason) == (True, "it was interrupted")


def test_restored_database_takes_the_tree_from_the_volume(cluster):
    newer = cluster.tree.with_renamed(cluster.tree.current, "newer")
    cluster.tree = replace(newer, revision=newer.revision + 1)
    cluster.one.folders = [replace(cluster.one.folders[0], checkpoints=cluster.tree.revision)]

    cluster.new_leader()

    assert cluster.refusal(ApplyCheckpoint(SQL, "one")) == "vm-busy"
    cluster.finish()
    assert cluster.vm.checkpoints.tree == cluster.tree
    assert any("checkpoints" in text for text in cluster.differences())


def test_names_must_identify_one_checkpoint_and_fifty_is_the_limit(cluster):
    for _ in range(CHECKPOINTS_MAX - 1):
        cluster.finish(CreateCheckpoint(SQL, "same"))

    assert cluster.refusal(CreateCheckpoint(SQL)) == "too-many-checkpoints"
    assert cluster.refusal(ApplyCheckpoint(SQL, "same")) == "ambiguous-checkpoint"
    assert cluster.refusal(ApplyCheckpoint(SQL, "other")) == "unknown-checkpoint"


def test_vm_without_a_home_has_its_tree_in_its_row():
    cluster = Nodes(start=False)
    cluster.ask(DeleteVm(SQL))
    cluster.ask(CreateVm(SQL, spec(), "b", True, local=True))
    cluster.ask(CreateCheckpoint(SQL, "one"))
    assert (cluster.order.tree, cluster.order.job.subject.spec.saved.node) == (Tree(), "b")
    cluster.finish()

    cluster.ask(DeleteCheckpoints(SQL, "one"))

    assert {order.ids for order in cluster.orders(DropCheckpoints)} == {(cluster.tree.current,)}
    row = VmRow.read(cluster.world.row(f"vm/{SQL}"))
    assert (row.checkpoints.tree.is_empty, row.checkpoints.needs_cleanup) == (True, False)


def test_storage_move_of_a_running_vm_with_checkpoints_and_no_home_is_a_lab_limit():
    cluster = Nodes(start=False)
    cluster.ask(DeleteVm(SQL))
    cluster.ask(CreateVm(SQL, spec(), "b", True, local=True))
    cluster.ask(CreateCheckpoint(SQL, "one"))
    cluster.finish()

    refusal = cluster.world.ask(MoveVmStorage(SQL, "Volume2"))

    assert refusal.code == "local-storage"
    assert refusal.is_lab_limit


def test_apply_is_refused_if_the_node_with_the_memory_is_paused():
    cluster = Nodes(start=False)
    cluster.ask(DeleteVm(SQL))
    cluster.ask(CreateVm(SQL, spec(), "b", True, local=True))
    cluster.finish(CreateCheckpoint(SQL, "one"))
    cluster.ask(PauseNode("b", drain=False))

    assert cluster.refusal(ApplyCheckpoint(SQL, "one")) == "node-paused"
    assert cluster.vm.should_run
    assert cluster.vm.checkpoints.job is None


def test_vm_resumes_if_its_node_is_paused_during_an_apply():
    cluster = Nodes(start=False)
    cluster.ask(DeleteVm(SQL))
    cluster.ask(CreateVm(SQL, spec(), "b", True, local=True))
    cluster.finish(CreateCheckpoint(SQL, "one"))
    cluster.ask(ApplyCheckpoint(SQL, "one"))
    cluster.ask(PauseNode("b", drain=False))

    cluster.finish()
    cluster.finish()

    assert cluster.vm.live
    assert cluster.vm.owner == "b"


def test_apply_on_a_paused_node_needs_another_that_can_resume_the_vm(cluster):
    cluster.ask(PauseNode(cluster.vm.owner, drain=False))
    cluster.ask(ApplyCheckpoint(SQL, "one"))
    cluster.finish()
    cluster.finish()
    assert cluster.vm.live

    for node in cluster.world.agents:
        cluster.world.ask(PauseNode(node, drain=False))

    assert cluster.refusal(ApplyCheckpoint(SQL, "one")) == "node-paused"
