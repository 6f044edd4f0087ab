"""Cancels, lost nodes, restores and clean-ups of jobs on files."""

from dataclasses import replace

import pytest

from coordinator.jobs.cancel import CancelJob
from coordinator.jobs.listing import open_jobs
from coordinator.membership.evicting import EvictNode
from coordinator.requests import Accepted, Unknown
from coordinator.storage.vm import requirements
from coordinator.storage.vm.moves import MoveVmStorage
from coordinator.storage.vm.vhd_files import CopyVhd
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.transfers import ExportVm, ImportVm
from protocol import messages
from protocol.messages import ListedVhd
from protocol.messages.disk_jobs import Effect
from protocol.names import Outcome, VmDisk
from tests.coordinator.driver import another
from tests.coordinator.storage.clusters import DETECTED_S, SQL, A, on_volume
from tests.mutants import instead
from tests.support.coordinator.storage_reconciliation import DISK, MIB, Cluster
from tests.support.coordinator.vm_vhd_jobs import OWN, Lab

COPY = CopyVhd(OWN, "Volume2/copy.vhd", False)
WEB = replace(on_volume(), disks=(VmDisk("Volume1", "", MIB),))
IMPORT = ImportVm(CreateVm("web", WEB, A, False), "/exports/web")


def cancel(world):
    (job,) = open_jobs(world.core.state)
    assert world.ask(CancelJob(job.id)) == Accepted({"id": job.id})


def report(world, kind, *fields):
    agent = world["a"]
    agent.send(kind(agent.known, agent.term, agent.incarnation, *fields))
    world.after(3)


# ---- disk jobs


@pytest.mark.parametrize("reason", ["an operator cancelled it.", ""])
def test_node_decides_whether_a_cancel_came_before_the_commit(reason):
    lab = Lab()
    lab.world.ask(COPY)

    cancel(lab.world)
    assert lab.order.is_cancelled
    assert lab.world.ask(StartVm(SQL)).code == "vm-busy"
    lab.end(reason)

    assert (COPY.to in lab.disks()) == (not reason)
    assert lab.world.ask(CancelJob(f"disk-{lab.order.job}")).code == "unknown-job"


def test_error_after_the_commit_has_its_own_code():
    assert Lab().run(COPY, "both exist", "PartlyDone", None, Effect.PARTIAL).code == "partly-done"


@pytest.mark.parametrize("ending", [cancel, lambda world: world.ask(EvictNode("c"))])
def test_job_on_the_drive_of_a_dead_node_ends_by_a_cancel_or_an_eviction(ending):
    lab = Lab()
    agent = lab.world.core.state.agents.by_node("c")
    agent.hello = replace(agent.hello, has_local_storage=True)
    assert lab.world.ask(replace(COPY, to="c:/Backup/copy.vhd")) is None
    request = lab.world._requests
    lab.world.die("c")
    lab.world.after(DETECTED_S + 30)
    assert lab.world.ask(StartVm(SQL)).code == "vm-busy"

    ending(lab.world)
    lab.world.after(5)

    assert isinstance(lab.world.answers[request], Unknown)
    assert open_jobs(lab.world.core.state) == []


def restored_during_a_copy():
    lab = Lab()
    lab.world.ask(COPY)
    number = lab.order.job
    lab.world = another(lab.world)
    for agent in lab.world.agents.values():
        agent.restart()
    lab.world.begin()
    lab.world.connect()
    lab.world.after(60)
    return lab, number


def test_job_in_a_backup_does_not_run_again_and_loses_only_its_temporary_file():
    lab, number = restored_during_a_copy()

    assert lab.world.sent(messages.RunDiskJob) == []
    assert open_jobs(lab.world.core.state) == []
    assert lab.removed() == {f"hvlab-job-{number}.new"}


def test_mutant_that_trusts_an_inherited_job_runs_it_again():
    with instead(requirements, "is_inherited", lambda original: lambda *args: False):
        lab, _ = restored_during_a_copy()

    assert lab.world.sent(messages.RunDiskJob)


# ---- moves, imports and exports


@pytest.mark.parametrize("is_running", [True, False])
def test_move_that_is_cancelled_before_its_check_keeps_and_lists_an_unknown_file(is_running):
    cluster = Cluster()
    if not is_running:
        cluster.ask(StopVm(SQL))
    cluster.ask(MoveVmStorage(SQL, "Volume2"))
    cluster.two.vhds = [ListedVhd(DISK, MIB)]

    cancel(cluster.world)
    cluster.report(messages.StorageMoveEnded, 1, 1)
    cluster.world.after(30)

    assert cluster.san.removed == []
    assert cluster.detached == {f"Volume2/{DISK}"}


@pytest.mark.parametrize("check", ["before the cancel", "after the cancel", "fails"])
@pytest.mark.parametrize(("vm", "job"), [(SQL, MoveVmStorage(SQL, "Volume2")), ("web", IMPORT)])
def test_cancelled_copy_removes_only_what_it_is_known_to_create(vm, job, check):
    cluster = Cluster()
    cluster.ask(StopVm(SQL))
    cluster.ask(job)
    number = cluster.orders(messages.TransferFiles)[-1].transfer

    if check == "before the cancel":
        report(cluster.world, messages.TransferProgress, vm, number, 0, MIB)
    cancel(cluster.world)
    report(cluster.world, messages.TransferEnded, vm, number, "stopped", None, check != "fails")

    removed = {path for order in cluster.orders(messages.RemoveFiles) for path in order.only}
    own = {f"{vm}/{name}" for name in (f"{vm}.json", "saved", "checkpoints", "disk1.vhd")}
    assert (removed, len(cluster.san.removed)) == ((set(), 0) if check == "fails" else (own, 1))


def test_committed_move_cannot_be_cancelled():
    cluster = Cluster()
    cluster.ask(MoveVmStorage(SQL, "Volume2"))
    cluster.report(messages.StorageMirrored, 1, 1)

    assert cluster.world.ask(CancelJob(f"move-1-{SQL}")).code == "job-committed"


def test_export_that_committed_before_the_cancel_arrived_is_completed():
    cluster = Cluster()
    cluster.ask(StopVm(SQL))
    cluster.ask(ExportVm(SQL, "/exports"))
    cancel(cluster.world)
    assert len(cluster.orders(messages.CancelTransfer)) == 1

    cluster.report(messages.TransferEnded, cluster.vm.transfer.number, "")

    assert cluster.vm.transfer.outcome is Outcome.COMPLETED


def test_old_files_are_removed_at_once_after_a_copy_that_ends_with_its_first_report():
    cluster = Cluster()
    cluster.ask(StopVm(SQL))
    cluster.world.ask(MoveVmStorage(SQL, "Volume2"))

    cluster.report(messages.TransferEnded, cluster.vm.move.transfer, "", None, True)

    assert [removal[1] for removal in cluster.san.removed] == [cluster.one.id]
