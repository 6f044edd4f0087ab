"""What a failed checkpoint job leaves and reports, and the ways out of a damaged VM."""

import itertools

import pytest

from coordinator.membership.pauses import PauseNode
from coordinator.membership.shutdown import StopCluster
from coordinator.membership.stopping import StopNode
from coordinator.storage.vm.moves import MoveVmStorage
from coordinator.storage.vm.vhd_jobs import ConvertVhd
from coordinator.storage.vm.vhds import RemoveVmDisk
from coordinator.vms.checkpoints.plans import ApplyCheckpoint, CreateCheckpoint, DeleteCheckpoints
from coordinator.vms.group_operations import MoveGroup, MoveType
from coordinator.vms.lifecycle import StopVm
from coordinator.vms.saving import SaveVm as SaveVmRequest
from coordinator.vms.saving import StopGroup
from protocol.checkpoints.tree import Tree
from protocol.messages import RunDiskJob, SaveVm
from protocol.messages import StopVm as StopOrder
from tests.coordinator.storage.clusters import SQL
from tests.coordinator.vms.checkpoints.nodes import Nodes

FULL = "the volume is full"
DISK, COPY = "Volume1/sql01/disk1.vhd", "Volume2/rescued.vhd"


@pytest.fixture
def cluster():
    cluster = Nodes()
    cluster.finish(CreateCheckpoint(SQL, "one"))
    return cluster


def test_apply_that_cannot_be_prepared_leaves_the_guest_running(cluster):
    cluster.ask(ApplyCheckpoint(SQL, "one"))

    cluster.reply(FULL)

    last = cluster.vm.checkpoints.last
    assert (cluster.vm.live, cluster.vm.epoch, last.reason, last.changes) == (True, 1, FULL, "")
    assert not cluster.orders(StopOrder)


def test_apply_that_fails_after_the_turn_off_restarts_the_vm_and_says_so(cluster):
    cluster.finish(CreateCheckpoint(SQL, "two", memory=False))
    cluster.ask(ApplyCheckpoint(SQL, "two"))
    cluster.reply()

    cluster.reply(FULL)

    assert cluster.vm.live
    assert "turned off" in cluster.vm.checkpoints.last.changes


def test_saved_state_outlasts_a_failed_apply_but_not_a_committed_one(cluster):
    cluster.finish(CreateCheckpoint(SQL, "two", memory=False))
    cluster.ask(SaveVmRequest(SQL))
    saved = cluster.vm.spec.saved
    cluster.ask(ApplyCheckpoint(SQL, "two"))

    cluster.reply(FULL)

    assert cluster.vm.spec.saved == saved is not None
    cluster.finish(ApplyCheckpoint(SQL, "two"))
    assert cluster.vm.spec.saved is None


def test_failure_after_a_committed_deletion_is_reported_with_its_cause(cluster):
    cluster.ask(DeleteCheckpoints(SQL))
    cluster.commit()

    cluster.reply(FULL)

    assert cluster.vm.checkpoints.last.reason == FULL
    assert cluster.vm.checkpoints.last.changes


def test_restored_vm_whose_files_are_gone_loses_its_checkpoints(cluster):
    cluster.ask(StopVm(SQL))
    cluster.wipe(cluster.one)
    cluster.tree = Tree()

    cluster.new_leader()

    assert not cluster.order.merges
    cluster.reply()
    cluster.ask(RemoveVmDisk(SQL, 1))


MERGE, MOVE = DeleteCheckpoints(SQL), MoveVmStorage(SQL, "Volume2")
STOPS = [
    StopGroup(SQL),
    MoveGroup(SQL, "b", MoveType.QUICK),
    StopNode("a"),
]


@pytest.mark.parametrize(
    ("work", "stop"),
    [*itertools.product([MERGE, MOVE], STOPS), (MERGE, StopCluster())],
    ids=lambda request: type(request).__name__,
)
def test_busy_vm_is_saved_and_not_turned_off(cluster, work, stop):
    cluster.world.ask(work)
    assert cluster.vm.checkpoints.job or cluster.vm.is_moving_storage

    cluster.ask(stop)

    assert cluster.orders(SaveVm)
    assert not cluster.orders(StopOrder)


def test_forced_drain_does_not_turn_off_a_busy_vm(cluster):
    cluster.ask(DeleteCheckpoints(SQL))

    cluster.ask(PauseNode("a", drain=True, force=True))

    assert (cluster.vm.live, cluster.orders(StopOrder)) == (True, [])


def test_repeated_group_stop_does_not_end_a_save_that_waits(cluster):
    cluster.world.disconnect("a")

    for _ in range(2):
        cluster.world.ask(StopGroup(SQL))
        assert cluster.vm.saves


def copied_file(cluster, request):
    cluster.world.ask(request)
    return cluster.orders(RunDiskJob)[-1].steps[-1].source.path


def test_convert_copies_the_present_state_unless_the_base_is_asked_for(cluster):
    assert cluster.refusal(ConvertVhd(DISK, COPY)) == "vm-on"
    cluster.ask(SaveVmRequest(SQL))

    assert copied_file(cluster, ConvertVhd(DISK, COPY)).endswith(cluster.tree.active[0])
    assert (
        copied_file(cluster, ConvertVhd(DISK, "Volume2/base.vhd", is_base=True))
        == "sql01/disk1.vhd"
    )


def test_without_a_readable_tree_convert_needs_the_name_of_a_layer(cluster):
    layer = f"sql01/checkpoints/{cluster.tree.active[0]}"
    cluster.ask(StopVm(SQL))
    cluster.new_leader()
    cluster.tree = None
    cluster.reply("the tree is damaged")

    refusal = cluster.world.ask(ConvertVhd(DISK, COPY))

    assert refusal.code == "disk-has-checkpoints"
    assert layer in refusal.message
    assert copied_file(cluster, ConvertVhd(f"Volume1/{layer}", COPY)) == layer
