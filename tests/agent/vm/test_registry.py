from agent.actions import CreateVm, DestroyVm, ResumeKept, SetHolds
from agent.events import GuestObserved, GuestPaused, GuestResumed
from agent.vm.registry import Phase, Started, Stopped, VmRegistry
from protocol.names import Epoch, Hold
from tests.agent.builders import SPEC, VM

E1, E2, E3 = Epoch(1), Epoch(2), Epoch(3)


def running(epoch: Epoch = E1) -> VmRegistry:
    vms = VmRegistry()
    assert vms.start(VM, epoch, SPEC) == [CreateVm(VM, epoch, SPEC, Hold.NONE)]
    assert vms.on_created(VM) == [Started(VM, epoch)]
    return vms


def test_repeated_start_is_idempotent() -> None:
    vms = VmRegistry()
    vms.start(VM, E1, SPEC)

    assert vms.start(VM, E1, SPEC) == [], "it is being made"
    vms.on_created(VM)
    assert vms.start(VM, E1, SPEC) == [Started(VM, E1)]


def test_failed_vm_is_not_restarted_at_same_epoch() -> None:
    vms = running()

    assert vms.on_failed(VM, "its worker ended") == [Stopped(VM, E1, "its worker ended")]
    (message,) = vms.start(VM, E1, SPEC)
    assert isinstance(message, Stopped)
    assert vms.start(VM, E2, SPEC) == [CreateVm(VM, E2, SPEC, Hold.NONE)]


def test_start_at_stale_epoch_is_refused_with_reason() -> None:
    (message,) = running(E3).start(VM, E2, SPEC)

    assert message == Stopped(VM, E2, "Epoch 2 of sql01 is stale: the newest is 3.")


def test_failed_start_is_reported_with_reason() -> None:
    vms = VmRegistry()
    vms.start(VM, E1, SPEC)

    assert vms.on_failed(VM, "no memory is left") == [Stopped(VM, E1, "no memory is left")]
    assert vms.on_created(VM) == []


def test_start_at_newer_epoch_destroys_old_instance_first() -> None:
    vms = running()

    assert vms.start(VM, E2, SPEC) == [DestroyVm(VM)]
    assert vms.start(VM, E2, SPEC) == [], "told again while the old one leaves"
    assert vms.on_destroyed(VM) == [CreateVm(VM, E2, SPEC, Hold.NONE)]


def test_stop_is_confirmed_after_destroy_or_if_vm_is_absent() -> None:
    vms = running()

    assert vms.stop(VM, E1) == [DestroyVm(VM)]
    assert vms.stop(VM, E1) == []
    assert vms.on_destroyed(VM) == [Stopped(VM, E1)]
    assert vms.stop(VM, E1) == [Stopped(VM, E1)]


def test_a_stop_does_not_touch_what_runs_under_a_newer_epoch() -> None:
    vms = running(E2)

    assert vms.stop(VM, E1) == [Stopped(VM, E1)]
    assert vms.vms[VM].phase is Phase.HERE


def test_stop_cancels_pending_start_unless_its_epoch_is_older() -> None:
    vms = running()
    vms.start(VM, E2, SPEC)

    assert vms.stop(VM, E1) == [Stopped(VM, E1)]
    assert vms.stop(VM, E2) == []
    assert vms.on_destroyed(VM) == [Stopped(VM, E2)]


def test_stop_with_reason_destroys_vm_and_reports_failure() -> None:
    vms = running(E2)

    assert vms.stop(VM, E2, "told to") == [DestroyVm(VM)]
    assert vms.stop(VM, E2, "told to") == [], "told again while it goes"
    assert vms.on_destroyed(VM) == [Stopped(VM, E2, "told to")]
    assert vms.stop(VM, E2, "told to") == [Stopped(VM, E2, "told to")]

    vms = running(E3)
    assert vms.stop(VM, E2, "told to") == [Stopped(VM, E2, "told to")]
    assert vms.vms[VM].phase is Phase.HERE, "what runs under a newer epoch is left alone"


def test_after_a_stop_nothing_starts_under_its_epoch() -> None:
    vms = VmRegistry()
    vms.stop(VM, E2)

    assert isinstance(vms.start(VM, E2, SPEC)[0], Stopped)
    assert isinstance(vms.start(VM, E1, SPEC)[0], Stopped)
    assert isinstance(vms.start(VM, E3, SPEC)[0], CreateVm)


def test_reserved_vm_is_not_reported_until_hold_is_released() -> None:
    vms = VmRegistry()
    vms.reserve(VM, E1, SPEC)
    assert vms.reports(has_lease=True) == ()

    vms.apply_migration_action(SetHolds(VM, E2, Hold.NONE))

    (report,) = vms.reports(has_lease=True)
    assert (report.epoch, report.holds) == (E2, Hold.NONE)
    assert vms.is_stale(VM, E1)


def test_registry_does_not_report_failure_of_reserved_vm() -> None:
    vms = VmRegistry()
    vms.reserve(VM, E1, SPEC)

    assert vms.on_failed(VM, "its worker ended") == []


def test_memory_loss_before_resume_is_reported_as_failure() -> None:
    vms = VmRegistry()
    vms.reserve(VM, E1, SPEC)

    _, ends = vms.fail(VM, E2, "The source was lost.")

    assert ends == DestroyVm(VM)
    assert vms.on_destroyed(VM) == [Stopped(VM, E2, "The source was lost.")]


def test_a_start_that_comes_during_an_attempt_waits_for_its_end() -> None:
    vms = running()
    assert vms.start(VM, E2, SPEC, in_attempt=True) == []

    assert vms.apply_migration_action(SetHolds(VM, E2, Hold.NONE)) == [], (
        "the abort has brought epoch 2"
    )
    assert vms.start(VM, E2, SPEC) == [Started(VM, E2)]


def test_deferred_start_with_newer_epoch_recreates_vm_after_attempt() -> None:
    vms = running()
    vms.start(VM, E3, SPEC, in_attempt=True)

    assert vms.apply_migration_action(SetHolds(VM, E2, Hold.NONE)) == [DestroyVm(VM)]
    assert vms.on_destroyed(VM) == [CreateVm(VM, E3, SPEC, Hold.NONE)]


def test_deferred_start_runs_after_attempt_destroys_vm() -> None:
    vms = running()
    vms.start(VM, E3, SPEC, in_attempt=True)

    vms.apply_migration_action(DestroyVm(VM))
    assert vms.on_destroyed(VM) == [CreateVm(VM, E3, SPEC, Hold.NONE)]


def test_failure_or_duplicate_destroy_of_old_instance_is_ignored() -> None:
    vms = running()
    vms.start(VM, E2, SPEC)

    assert vms.on_failed(VM, "its worker ended as it left") == []
    assert vms.on_destroyed(VM) == [CreateVm(VM, E2, SPEC, Hold.NONE)]
    assert vms.on_destroyed(VM) == [], "an end that comes twice is not that of the new one"
    assert vms.on_created(VM) == [Started(VM, E2)]


def test_dirty_rate_is_unknown_only_until_it_is_first_measured() -> None:
    vms = running()
    reported = []

    for rate in (None, 5e6, None):
        vms.on_observed(GuestObserved(VM, True, 10, rate))
        reported += [report.dirty_bytes_per_s for report in vms.reports(has_lease=True)]

    assert reported == [None, 5e6, 5e6]


def test_reports_reflect_latest_observation() -> None:
    vms = running()
    vms.on_observed(GuestObserved(VM, True, 10, 5e6))
    vms.on_paused(GuestPaused(VM, 12, 0.001))
    (paused,) = vms.reports(has_lease=True)
    vms.on_resumed(GuestResumed(VM, 0.001))
    (resumed,) = vms.reports(has_lease=False)

    assert (paused.running, paused.steps, paused.dirty_bytes_per_s) == (False, 12, 5e6)
    assert resumed.running
    assert resumed.holds is Hold.LEASE, "told, though the workers see to it themselves"


def test_kept_guest_resumes_only_at_or_above_the_kept_epoch() -> None:
    (guest,), vms = running().guests_to_keep(), VmRegistry()
    vms.inherit(guest)

    assert guest.holds == Hold.LEASE
    assert vms.resume_kept(VM, E3, kept_epoch=E2) == vms.resume_kept(VM, E3, Epoch(0)) == []
    assert vms.resume_kept(VM, E3, kept_epoch=E1) == [ResumeKept(VM, E3, Hold.NONE)]
    assert vms.on_created(VM) == [Started(VM, E3)]
