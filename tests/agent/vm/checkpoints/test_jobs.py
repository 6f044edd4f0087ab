"""When a node runs a checkpoint job, and when it pauses the guest for it."""

from dataclasses import replace

import pytest

from agent.actions import SetHolds
from agent.events import GuestIoDrained, GuestPaused, PauseFailed
from agent.vm import save
from agent.vm.checkpoints.events import (
    CancelChange,
    ChangeCheckpoints,
    CheckpointGivenUp,
    CheckpointsChanged,
    FreezeEnded,
    FreezeFileSystems,
    StopMerging,
    ThawFileSystems,
)
from agent.vm.checkpoints.jobs import CheckpointJobs
from agent.vm.registry import VmRegistry
from protocol.checkpoints.jobs import Job, JobKind
from protocol.checkpoints.tree import Checkpoint, Tree
from protocol.messages import RunCheckpointJob, SaveVm
from protocol.names import Fill, Hold, SavedState, VmSpec, Workload

SPEC = VmSpec(4096, Workload("idle"), Fill.ZERO, 1)
HEAD = "lab", 1, "a-1", "vm", 1
CREATE = RunCheckpointJob(*HEAD, SPEC, Job(7, JobKind.CREATE, 0), 1, True, True)
MERGE = replace(CREATE, job=Job(6, JobKind.MERGE, 0))
DONE = CheckpointsChanged("vm", Tree(7))


@pytest.fixture
def vms():
    vms = VmRegistry()
    vms.start("vm", 1, SPEC)
    vms.on_created("vm")
    return vms


def test_checkpoint_is_taken_between_drain_and_resume_and_only_once(vms):
    jobs = CheckpointJobs(vms)

    assert jobs.on_order(CREATE, False) == [SetHolds("vm", 1, Hold.OPERATOR)]
    assert jobs.on_order(CREATE, False) == []
    assert jobs.on_pause(GuestPaused("vm", 5, 0.0, 2)) == []
    assert jobs.on_pause(GuestIoDrained("vm")) == [ChangeCheckpoints(CREATE)]
    assert save.on_order(vms, SaveVm(*HEAD), False) == []
    resume, report = jobs.on_changed(DONE)

    assert resume == SetHolds("vm", 1, Hold.NONE)
    assert jobs.on_order(CREATE, False) == [report]


def test_guest_of_a_failed_job_goes_on_during_the_cleanup(vms):
    jobs = CheckpointJobs(vms)
    jobs.on_order(CREATE, False)
    jobs.on_pause(GuestPaused("vm", 5, 0.0))

    assert jobs.on_given_up(CheckpointGivenUp("vm")) == [SetHolds("vm", 1, Hold.NONE)]
    assert save.on_order(vms, SaveVm(*HEAD), False) == []
    [report] = jobs.on_changed(CheckpointsChanged("vm", Tree(0), "it is full"))
    assert report.reason == "it is full"


def test_guest_that_a_user_has_paused_stays_paused(vms):
    jobs, vms.vms["vm"].holds = CheckpointJobs(vms), Hold.SUSPEND
    jobs.on_order(CREATE, False)
    jobs.on_pause(GuestPaused("vm", 5, 0.0))

    assert jobs.on_changed(DONE)[0] == SetHolds("vm", 1, Hold.SUSPEND)


def test_failed_pause_resumes_the_guest_and_reports_why(vms):
    jobs = CheckpointJobs(vms)
    jobs.on_order(CREATE, False)

    resume, report = jobs.on_pause(PauseFailed("vm", "no device state"))

    assert (resume.holds, report.reason) == (Hold.NONE, "no device state")


@pytest.mark.parametrize(
    ("change", "is_migrating"), [({}, True), ({"epoch": 2}, False), ({"is_live": False}, False)]
)
def test_order_that_does_not_fit_the_vm_is_ignored(vms, change, is_migrating):
    assert CheckpointJobs(vms).on_order(replace(CREATE, **change), is_migrating) == []


def test_new_job_interrupts_a_merge_and_starts_after_it(vms):
    jobs = CheckpointJobs(vms)
    assert jobs.on_order(MERGE, False) == [ChangeCheckpoints(MERGE)]
    assert jobs.on_order(MERGE, False) == []
    assert jobs.on_order(replace(MERGE, merges=False), False) == [StopMerging("vm")]

    assert jobs.on_order(CREATE, False) == [StopMerging("vm")]

    assert jobs.on_changed(DONE)[-1] == SetHolds("vm", 1, Hold.OPERATOR)


def test_cancellation_reaches_a_job_that_is_pausing_or_running(vms):
    jobs, cancelled = CheckpointJobs(vms), replace(CREATE, is_cancelled=True)
    jobs.on_order(CREATE, False)

    assert jobs.on_order(cancelled, False) == []
    assert jobs.on_pause(GuestPaused("vm", 5, 0.0)) == [ChangeCheckpoints(cancelled)]
    assert jobs.on_order(cancelled, False) == [CancelChange("vm")]


FREEZING = Job(7, JobKind.CREATE, 0, Checkpoint(7, "one", 0.0, SPEC), freezes=True)
PRODUCTION_ONLY = replace(CREATE, job=FREEZING)
PRODUCTION = replace(CREATE, job=replace(FREEZING, fallback=SavedState(1)))
PAUSE, RESUME = SetHolds("vm", 1, Hold.OPERATOR), SetHolds("vm", 1, Hold.NONE)
THAW = ThawFileSystems("vm")


@pytest.mark.parametrize("result", [DONE, CheckpointsChanged("vm", None, "no space")])
def test_guest_is_paused_only_once_frozen_and_is_thawed_afterwards(vms, result):
    jobs = CheckpointJobs(vms)

    assert jobs.on_order(PRODUCTION, False) == [FreezeFileSystems("vm")]
    assert jobs.on_order(PRODUCTION, False) == []
    assert jobs.on_pause(GuestPaused("vm", 5, 0.0)) == []
    assert jobs.on_freeze_ended(FreezeEnded("vm")) == [PAUSE]
    assert jobs.on_pause(GuestPaused("vm", 5, 0.0)) == [ChangeCheckpoints(PRODUCTION)]
    assert jobs.on_changed(result)[:2] == [THAW, RESUME]


def test_guest_that_cannot_be_paused_is_thawed(vms):
    jobs = CheckpointJobs(vms)
    jobs.on_order(PRODUCTION, False)
    jobs.on_freeze_ended(FreezeEnded("vm"))

    assert jobs.on_pause(PauseFailed("vm", "QEMU refused"))[:2] == [THAW, RESUME]


def test_production_takes_the_memory_of_a_guest_that_cannot_freeze(vms):
    jobs = CheckpointJobs(vms)
    jobs.on_order(PRODUCTION, False)

    assert jobs.on_freeze_ended(FreezeEnded("vm", "it has not booted"))[1:] == [THAW, PAUSE]
    jobs.on_order(PRODUCTION, False)
    (change,) = jobs.on_pause(GuestPaused("vm", 5, 0.0))

    assert change.order.job.subject.spec.saved == SavedState(1)


def test_production_only_fails_for_a_guest_that_cannot_freeze(vms):
    jobs = CheckpointJobs(vms)
    jobs.on_order(PRODUCTION_ONLY, False)

    thaw, report = jobs.on_freeze_ended(FreezeEnded("vm", "it has not booted"))

    assert thaw == THAW
    assert "it has not booted" in report.reason
    assert report.is_unchanged
    assert vms.vms["vm"].saving is None
