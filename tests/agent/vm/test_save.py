"""Saving and restoring a VM in the agent core."""

from dataclasses import replace

import pytest

from agent.actions import CreateVm, DestroyVm, SetHolds
from agent.core import AgentCore
from agent.events import (
    GuestIoDrained,
    GuestPaused,
    PauseFailed,
    VmCreated,
    VmDestroyed,
    VmDiskStalled,
)
from agent.vm.save_events import RemoveState, StateNotWritten, StateWritten, WriteState
from protocol.messages import (
    DropState,
    SaveVm,
    StartVm,
    StopVm,
    VmNotSaved,
    VmRestored,
    VmStarted,
    VmStopped,
)
from protocol.names import Epoch, Hold, SavedState
from tests.agent.builders import CLUSTER, SPEC, TERM, VM
from tests.agent.leader import deliver, member_agent, migrate, running, sent_messages, start

E1, E2 = Epoch(1), Epoch(2)
SAVED = replace(SPEC, saved=SavedState(E1))


def head(core: AgentCore) -> tuple[object, ...]:
    return CLUSTER, TERM, core.incarnation, VM


def save(core: AgentCore, epoch: Epoch = E1) -> SaveVm:
    return SaveVm(CLUSTER, TERM, core.incarnation, VM, epoch)


def stopped(core: AgentCore, reason: str = "", saved: bool = False) -> VmStopped:
    return VmStopped(CLUSTER, TERM, core.incarnation, VM, E1, reason, saved)


def written(core: AgentCore) -> AgentCore:
    """Save the VM up to the point where its state is written."""
    deliver(core, save(core))
    core.handle(GuestPaused(VM, 7, 0.001), 0.0)
    assert core.handle(StateWritten(VM), 0.0) == [DestroyVm(VM)]
    return core


def test_save_pauses_drains_writes_state_and_destroys_vm() -> None:
    core = running(member_agent())

    assert deliver(core, save(core)) == [SetHolds(VM, E1, Hold.OPERATOR)]
    assert deliver(core, save(core)) == [], "it is told again with every ping"
    assert core.handle(GuestPaused(VM, 7, 0.001, unanswered=1), 0.0) == []
    assert core.handle(GuestIoDrained(VM), 0.0) == [WriteState(VM, E1)]
    assert core.handle(StateWritten(VM), 0.0) == [DestroyVm(VM)]
    assert sent_messages([*core.handle(VmDestroyed(VM), 0.0)]) == [stopped(core, saved=True)]


def test_saved_state_is_reported_again_on_save_start_or_stop() -> None:
    core = written(running(member_agent()))
    assert deliver(core, save(core)) == [], "its memory is being given back"
    core.handle(VmDestroyed(VM), 0.0)

    for order in (save(core), start(core), StopVm(CLUSTER, TERM, core.incarnation, VM, E1)):
        assert sent_messages(deliver(core, order)) == [stopped(core, saved=True)]


def test_failed_state_write_resumes_guest() -> None:
    core = running(member_agent())
    deliver(core, save(core))
    core.handle(GuestPaused(VM, 7, 0.001), 0.0)

    out = [*core.handle(StateNotWritten(VM, "no room"), 0.0)]

    assert SetHolds(VM, E1, Hold.NONE) in out
    assert sent_messages(out) == [VmNotSaved(CLUSTER, TERM, core.incarnation, VM, E1, "no room")]
    assert deliver(core, save(core)) == [SetHolds(VM, E1, Hold.OPERATOR)], "it can be tried again"


def test_failed_pause_resumes_the_guest_and_writes_nothing() -> None:
    core = running(member_agent())
    deliver(core, save(core))

    out = [*core.handle(PauseFailed(VM, "QEMU refused."), 0.0)]

    assert SetHolds(VM, E1, Hold.NONE) in out
    assert WriteState(VM, E1) not in out
    assert sent_messages(out) == [VmNotSaved(*head(core), E1, "QEMU refused.")]


def test_a_vm_that_is_turned_off_while_it_is_written_is_not_saved() -> None:
    core = running(member_agent())
    deliver(core, save(core))
    core.handle(GuestPaused(VM, 7, 0.001), 0.0)

    assert deliver(core, StopVm(CLUSTER, TERM, core.incarnation, VM, E1)) == [DestroyVm(VM)]
    assert core.handle(StateWritten(VM), 0.0) == [], "it came too late"
    assert sent_messages([*core.handle(VmDestroyed(VM), 0.0)]) == [stopped(core)]


def test_save_waits_for_a_migration_and_is_refused_during_a_disk_stall() -> None:
    moving, stuck = running(member_agent()), running(member_agent())
    deliver(moving, migrate(moving))
    stuck.handle(VmDiskStalled(VM, "the volume is away"), 0.0)

    assert deliver(moving, save(moving)) == []
    (refused,) = sent_messages(deliver(stuck, save(stuck)))
    assert isinstance(refused, VmNotSaved)
    assert refused.reason.startswith("its disk")


def test_save_on_a_full_volume_names_the_lack_of_space() -> None:
    core = running(member_agent())
    core.handle(VmDiskStalled(VM, "it has run out of disk space", is_full=True), 0.0)

    (refused,) = sent_messages(deliver(core, save(core)))

    assert isinstance(refused, VmNotSaved)
    assert refused.reason == "it has run out of disk space"


def test_a_vm_that_is_being_saved_does_not_begin_to_move() -> None:
    core = running(member_agent())
    deliver(core, save(core))

    (gave_up,) = sent_messages(deliver(core, migrate(core)))

    assert "being saved" in str(gave_up)


def restored() -> AgentCore:
    core = member_agent()
    order = StartVm(CLUSTER, TERM, core.incarnation, VM, E2, SAVED)
    assert deliver(core, order) == [CreateVm(VM, E2, SAVED, Hold.OPERATOR)]
    back = VmRestored(CLUSTER, TERM, core.incarnation, VM, E2)
    assert sent_messages([*core.handle(VmCreated(VM), 0.0)]) == [back]
    assert sent_messages(deliver(core, order)) == [back], "it is told again"
    return core


def test_restored_guest_stays_paused_until_start_removes_saved_state() -> None:
    core = restored()

    out = deliver(core, StartVm(CLUSTER, TERM, core.incarnation, VM, E2, SPEC))

    assert out[:2] == [SetHolds(VM, E2, Hold.NONE), RemoveState(VM, SAVED)]
    assert sent_messages(out) == [VmStarted(CLUSTER, TERM, core.incarnation, VM, E2)]


def test_saving_restored_vm_before_resume_keeps_existing_file() -> None:
    core = restored()

    assert deliver(core, save(core, E2)) == [DestroyVm(VM)], "nothing is written over it"


@pytest.mark.parametrize("is_here", [False, True])
def test_drop_state_is_ignored_while_vm_runs(is_here: bool) -> None:
    core = running(member_agent()) if is_here else member_agent()
    order = DropState(CLUSTER, TERM, core.incarnation, VM, SAVED)

    assert deliver(core, order) == ([] if is_here else [RemoveState(VM, SAVED)])
