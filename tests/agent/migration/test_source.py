from dataclasses import replace
from typing import get_args

import pytest

from agent.actions import (
    BeginLastPages,
    CloseAttempt,
    Connect,
    DestroyVm,
    Log,
    SendLastPages,
    SendRound,
    SendToCoordinator,
    SendToPeer,
    SetHolds,
)
from agent.config import Limits
from agent.events import (
    Connected,
    GuestIoDrained,
    GuestPaused,
    LastPagesSent,
    PauseFailed,
    PeerLost,
    PeerMessageReceived,
    RoundProgressed,
    RoundSent,
    SourceFailed,
    VmDestroyed,
    VmDiskLost,
    VmDiskRecovered,
    VmDiskRequestRejected,
    VmDiskStalled,
)
from agent.migration.context import DeadlinePassed, LeaderConnected
from agent.migration.source import begin, commit_request_log_text, step
from agent.migration.source_states import (
    TRANSITIONS,
    AbortedLocally,
    AwaitingDecision,
    AwaitingStateAck,
    CleaningUp,
    Copying,
    Done,
    Draining,
    Event,
    IoCompletion,
    OpeningStorage,
    Pausing,
    PrecopyProgress,
    ReadyToCommit,
    SendingLastPages,
    State,
    current_step,
    deadline_s,
    diagram,
)
from agent.storage import reports
from agent.vm.registry import Stopped, VmRegistry
from protocol.messages import (
    Abandoned,
    BlackoutPart,
    CommitRequest,
    Decided,
    DeviceState,
    Ended,
    OpenStorage,
    Progress,
    RoundEnded,
    RoundReceived,
    StateReceived,
    StorageOpened,
)
from protocol.names import Epoch, Hold, Step, Verify
from tests.agent.builders import CSV, LAN, SPEC, VM, here
from tests.agent.transitions import declared, explore_transitions
from tests.support.agent.migration_source import (
    ABORTED,
    AT_ONCE,
    BEFORE_CONSENT,
    COMMITTED,
    ENOUGH,
    EVENTS,
    LAST,
    ORDER,
    PRECOPY_PROGRESS,
    SAID,
    STATES,
    SWITCH,
    TOLD,
    A,
    E,
)

BLIND = replace(ORDER, verify=Verify.OFF)


EDGE = ("Connected", "Reconnected", "RoundSent", "LastPagesSent", "MemoryDigested")
REFUSED = {
    *(
        (type(state).__name__, event)
        for state in BEFORE_CONSENT
        for event in (*EDGE, "Decided committed")
    ),
    *(
        (state, event)
        for state in ("AwaitingDecision", "ServingPages", "CleaningUp")
        for event in EDGE
    ),
    ("ServingPages", "Decided aborted"),
    ("CleaningUp", "Decided aborted"),
    ("AbortedLocally", "Decided committed"),
    ("Done", "Decided committed"),
} - {
    ("Connecting", "Connected"),
    ("Reconnecting", "Reconnected"),
    ("Copying", "RoundSent"),
    ("SendingLastPages", "LastPagesSent"),
    ("Digesting", "MemoryDigested"),
}


def test_all_state_event_pairs_match_declared_transitions() -> None:
    with_files = replace(here(), has_files=True)
    heres = [here(), here(linked=False), here(holds=Hold.ATTEMPT), here(limits=HASTY), with_files]

    moves, refused = set(), set()
    for order in (ORDER, replace(BLIND, policy="post-copy")):
        made, no = explore_transitions(
            STATES,
            EVENTS,
            heres,
            lambda state, event, at, order=order: step(state, event, order, at, 2.0),  # type: ignore[misc]
        )
        moves |= made
        refused |= no

    assert refused == REFUSED
    report = {type(message).__name__ for message in SAID} - {"RoundReceived", "Abandoned"}
    assert moves == declared(TRANSITIONS, report) | OUT_OF_TURN
    assert {type(event) for event in EVENTS} == set(get_args(Event)), "a new event needs a row"
    assert {type(state) for state in STATES} == set(get_args(State)), "a new state needs a row"


HASTY = Limits(resume_grace_s=0.0)
"""A node that never goes on over another connection."""

OUT_OF_TURN = {
    (was, "RoundReceived", "AbortedLocally")
    for was in (
        "Connecting",
        "ReadyToPause",
        "Reconnecting",
        "PreparingPostcopy",
    )
} | {
    ("PreparingPostcopy", report, "AbortedLocally") for report in ("DiscardReply", "StorageOpened")
}
"""A round that nobody sent, and answers that nobody asked for. In the later states the round is
that of the last pages, and in time.
"""


def test_diagram_shows_every_state() -> None:
    picture = diagram()

    assert picture.startswith("stateDiagram-v2\n    [*] --> Connecting\n")
    for state in get_args(State):
        assert state.__name__ in picture


def test_every_state_maps_to_a_progress_step() -> None:
    assert current_step(Copying(PrecopyProgress(CSV))) is Step.FIRST_ROUND
    assert current_step(Copying(PRECOPY_PROGRESS)) is Step.ROUND
    assert current_step(AbortedLocally(TOLD)) is Step.ROUND
    assert all(isinstance(current_step(state), Step) for state in STATES)


ALL = (PeerMessageReceived(A, StorageOpened(A)),)
SENT = LastPagesSent(A, LAST, b"", 0.0)


def test_switchover_is_pipelined_only_without_verification_and_files() -> None:
    paused = here(holds=Hold.ATTEMPT)
    _, actions = step(Pausing(SWITCH), GuestPaused(VM, 77, 0.002), BLIND, paused, 1.002)
    assert actions[:-1] == (
        SendLastPages(A, 1, Verify.OFF),
        SendToPeer(A, DeviceState(A, VM, E, 1, 77, b"", with_storage=True)),
    )

    with_files = replace(paused, has_files=True)
    _, actions = step(Pausing(SWITCH), GuestPaused(VM, 77, 0.002), BLIND, with_files, 1.002)
    assert not any(isinstance(action, SendToPeer) for action in actions)


def test_pause_part_of_blackout_is_measured_from_pause_command() -> None:
    state, _ = step(Pausing(SWITCH), GuestPaused(VM, 77, 0.002), BLIND, here(), SWITCH.part_s + 0.5)

    assert isinstance(state, SendingLastPages)
    assert {part.name: round(part.seconds, 6) for part in state.switchover.parts} == {
        "pause": 0.002
    }


@pytest.mark.parametrize("sent_after", [0, 1])
def test_commit_is_requested_after_last_pages_and_storage_in_any_order(
    sent_after: int,
) -> None:
    paused, events = here(holds=Hold.ATTEMPT), list[Event](ALL)
    events.insert(sent_after, SENT)
    state: State = SendingLastPages(replace(AT_ONCE, part_s=1.0))

    sent = []
    for at, event in enumerate(events, 1):
        state, actions = step(state, event, BLIND, paused, 1.0 + at / 1000)
        sent += [action.message for action in actions if isinstance(action, SendToCoordinator)]
        assert bool(sent) == isinstance(state, AwaitingDecision) == (at == len(events))

    (consent,) = sent
    assert isinstance(consent, CommitRequest)
    assert isinstance(state, AwaitingDecision)
    assert state.switchover.precopy.rounds == (ENOUGH, LAST)
    assert [part.name for part in state.switchover.parts] == ["last pages", "storage"]


def test_successful_migration_from_connect_to_done() -> None:
    state, actions = begin(ORDER, here())
    assert isinstance(actions[1], Connect)
    assert actions[1].networks == (CSV, LAN)

    state, actions = step(state, Connected(A, CSV), ORDER, here(), 0.0)
    assert SendRound(A, 0) in actions
    state, actions = step(state, RoundSent(A, ENOUGH), ORDER, here(), 1.0)
    assert actions == (SendToPeer(A, RoundEnded(A, 0, 64)),)

    state, actions = step(
        state, PeerMessageReceived(A, RoundReceived(A, 0, 64)), ORDER, here(), 1.0
    )
    _, notification, hold = actions
    assert isinstance(notification, SendToCoordinator)
    assert isinstance(notification.message, Progress)
    assert notification.message.reason == (
        "The remaining 3 pages can be sent within 38.0 ms of the 50.0 ms downtime target."
    )
    assert hold == SetHolds(VM, E, Hold.ATTEMPT)

    paused = here(holds=Hold.ATTEMPT)
    state, actions = step(state, GuestPaused(VM, 77, 0.002), ORDER, paused, 1.002)
    assert actions[0] == SendLastPages(A, 1, Verify.FULL)
    state, actions = step(state, LastPagesSent(A, LAST, b"d", 0.010), ORDER, paused, 1.015)
    assert actions == (
        SendToPeer(A, RoundEnded(A, 1, 3)),
        SendToPeer(A, DeviceState(A, VM, E, 1, 77, b"d")),
    )
    state, actions = step(
        state, PeerMessageReceived(A, StateReceived(A, b"d", 0.010)), ORDER, paused, 1.030
    )
    assert actions[-1] == SendToPeer(A, OpenStorage(A, E))
    state, actions = step(state, PeerMessageReceived(A, StorageOpened(A)), ORDER, paused, 1.031)
    report, noted = actions
    assert noted == Log("info", commit_request_log_text(A), VM)
    assert isinstance(report, SendToCoordinator)
    assert isinstance(report.message, CommitRequest)

    state, actions = step(state, COMMITTED, ORDER, paused, 1.041)
    assert actions == (CloseAttempt(A), DestroyVm(VM, moved=True))
    state, actions = step(state, VmDestroyed(VM), ORDER, here(), 1.1)
    (last,) = actions
    assert isinstance(last, SendToCoordinator)
    ended = last.message
    assert isinstance(ended, Ended)
    assert ended.verified
    assert ended.rounds == (ENOUGH, replace(LAST, seconds=pytest.approx(0.008)))
    assert ended.stop_reason == notification.message.reason
    assert {part.name: round(part.seconds, 6) for part in ended.parts} == {
        "pause": 0.002,
        "last pages": 0.008,
        "verify": 0.020,
        "storage": 0.001,
        "commit": 0.010,
    }
    assert state == Done(ended)


@pytest.mark.parametrize("state", BEFORE_CONSENT, ids=lambda state: type(state).__name__)
def test_target_loss_before_commit_request_resumes_guest(state: State) -> None:
    after, actions = step(state, PeerLost(A, "reset"), ORDER, here(holds=Hold.ATTEMPT), 2.0)

    assert isinstance(after, AbortedLocally)
    assert actions == (SetHolds(VM, E, Hold.NONE), CloseAttempt(A), SendToCoordinator(after.report))
    assert after.report.reason == "Lost the target: reset"


@pytest.mark.parametrize("state", BEFORE_CONSENT, ids=lambda state: type(state).__name__)
@pytest.mark.parametrize("event", [PauseFailed(VM, "It refused."), SourceFailed(A, "It refused.")])
def test_failure_on_the_source_before_the_commit_request_resumes_the_guest(state, event) -> None:
    after, actions = step(state, event, ORDER, here(holds=Hold.ATTEMPT), 2.0)

    assert after.report.reason == "It refused."
    assert actions == (
        SetHolds(VM, E, Hold.NONE),
        SendToPeer(A, Abandoned(A, "It refused.")),
        CloseAttempt(A),
        SendToCoordinator(after.report),
    )


@pytest.mark.parametrize("state", BEFORE_CONSENT, ids=lambda state: type(state).__name__)
def test_abort_before_commit_request_resumes_guest_at_new_epoch(state: State) -> None:
    held = here(holds=Hold.ATTEMPT | Hold.OPERATOR)
    after, actions = step(state, ABORTED, ORDER, held, 2.0)

    assert isinstance(after, Done)
    assert SendToPeer(A, Abandoned(A, "the target died")) in actions
    assert SetHolds(VM, Epoch(5), Hold.OPERATOR) in actions, "only the attempt's own hold goes"
    assert actions[-1] == SendToCoordinator(after.ended)


# ---- How an attempt ends


def test_only_decision_ends_attempt_after_commit_request() -> None:
    state = AwaitingDecision(SWITCH)
    for event in EVENTS:
        if isinstance(event, Decided | IoCompletion):
            continue
        after, actions = step(state, event, ORDER, here(holds=Hold.ATTEMPT), 2.0)
        assert isinstance(after, AwaitingDecision)
        assert not any(isinstance(action, SetHolds | DestroyVm) for action in actions)


def test_commit_request_is_resent_when_leader_connects() -> None:
    _, actions = step(AwaitingDecision(SWITCH), LeaderConnected(), ORDER, here(), 2.0)

    (report,) = actions
    assert isinstance(report, SendToCoordinator)
    assert isinstance(report.message, CommitRequest)


def test_abort_after_commit_request_resumes_guest_on_source() -> None:
    after, actions = step(AwaitingDecision(SWITCH), ABORTED, ORDER, here(holds=Hold.ATTEMPT), 1.5)

    assert actions[:2] == (SetHolds(VM, Epoch(5), Hold.NONE), CloseAttempt(A))
    assert isinstance(after, Done)
    assert after.ended.parts == (*SWITCH.parts, BlackoutPart("commit", 0.5))


def test_commit_request_waits_for_leader() -> None:
    opened = PeerMessageReceived(A, StorageOpened(A))

    state, actions = step(OpeningStorage(SWITCH), opened, ORDER, here(linked=False), 1.1)
    assert (type(state), actions) == (ReadyToCommit, ())
    state, actions = step(state, LeaderConnected(), ORDER, here(), 1.2)
    assert isinstance(state, AwaitingDecision)


def test_memory_digest_mismatch_aborts_and_resumes_guest() -> None:
    differs = PeerMessageReceived(A, StateReceived(A, b"x", 0.0))

    state, actions = step(AwaitingStateAck(SWITCH), differs, ORDER, here(holds=Hold.ATTEMPT), 1.1)

    assert isinstance(state, AbortedLocally)
    assert "memory differs" in state.report.reason
    assert state.ended.verified is False
    assert SetHolds(VM, E, Hold.NONE) in actions


def test_without_a_digest_nothing_is_claimed_to_be_verified() -> None:
    blind = replace(SWITCH, digest=b"")
    same = PeerMessageReceived(A, StateReceived(A, b"", 0.0))

    state, _ = step(AwaitingStateAck(blind), same, ORDER, here(), 1.1)
    state, _ = step(state, PeerMessageReceived(A, StorageOpened(A)), ORDER, here(), 1.2)
    state, _ = step(state, COMMITTED, ORDER, here(), 1.3)

    assert isinstance(state, CleaningUp)
    assert state.ended.verified is None


def test_switchover_timeout_resumes_guest_but_decision_has_no_timeout() -> None:
    assert deadline_s(Copying(PRECOPY_PROGRESS), Limits()) == float("inf")
    assert deadline_s(AwaitingStateAck(SWITCH), Limits(switch_max_s=30.0)) == 31.0
    assert deadline_s(AwaitingDecision(SWITCH), Limits()) == float("inf"), (
        "the decision has no deadline"
    )

    state, actions = step(
        AwaitingStateAck(SWITCH), DeadlinePassed(), ORDER, here(holds=Hold.ATTEMPT), 31.0
    )
    assert isinstance(state, AbortedLocally)
    assert SetHolds(VM, E, Hold.NONE) in actions


def test_last_round_times_out_only_when_no_more_pages_leave() -> None:
    state, _ = step(SendingLastPages(SWITCH), RoundProgressed(A, LAST), ORDER, here(), 25.0)
    assert deadline_s(state, Limits()) == 55.0

    stalled = RoundProgressed(A, replace(LAST, seconds=49.0))
    state, _ = step(state, stalled, ORDER, here(), 50.0)
    assert deadline_s(state, Limits()) == 55.0

    state, _ = step(state, SENT, ORDER, here(), 54.0)
    assert deadline_s(state, Limits()) == 84.0


def test_each_completed_disk_request_restarts_the_drain_timeout() -> None:
    one_left = GuestPaused(VM, 9, 0.001, unanswered=1)

    state, _ = step(Draining(SWITCH, 2), one_left, ORDER, here(), 5.0)

    assert deadline_s(state, Limits()) == 5.0 + Limits().drain_max_s


def aborted_at_3_s(state: State, is_local: bool) -> Ended:
    """Return the final report. The decision on a local abort arrives much later."""
    if is_local:
        state, _ = step(state, PeerLost(A, "reset"), ORDER, here(), 3.0)
    state, _ = step(state, ABORTED, ORDER, here(), 60.0 if is_local else 3.0)
    return state.ended


@pytest.mark.parametrize("is_local", [False, True])
@pytest.mark.parametrize(
    ("state", "part"),
    [
        (Draining(SWITCH, 2), "pause"),
        (SendingLastPages(SWITCH), "last pages"),
        (OpeningStorage(AT_ONCE), "last pages"),
        (OpeningStorage(SWITCH), "storage"),
        (ReadyToCommit(SWITCH), "commit"),
    ],
)
def test_aborted_switchover_reports_its_pause(state, part, is_local) -> None:
    assert aborted_at_3_s(state, is_local).parts == (BlackoutPart(part, 2.0),)


@pytest.mark.parametrize("is_local", [False, True])
@pytest.mark.parametrize("state", [Copying(PRECOPY_PROGRESS), SendingLastPages(SWITCH)])
def test_abort_reports_the_round_that_it_cut_short(state, is_local) -> None:
    so_far = replace(LAST, seconds=2.0)
    state, _ = step(state, RoundProgressed(A, so_far), ORDER, here(), 3.0)

    assert aborted_at_3_s(state, is_local).rounds == (ENOUGH, so_far)


def test_unexpected_message_from_target_aborts_attempt() -> None:
    state, _ = step(
        Copying(PRECOPY_PROGRESS), PeerMessageReceived(A, StorageOpened(A)), ORDER, here(), 1.0
    )

    assert isinstance(state, AbortedLocally)
    assert state.report.reason == "Unexpected message StorageOpened from the target."


def test_local_abort_is_resent_until_decision_arrives() -> None:
    given_up = AbortedLocally(TOLD)

    _, actions = step(given_up, LeaderConnected(), ORDER, here(), 2.0)
    assert actions == (SendToCoordinator(TOLD),)
    after, actions = step(given_up, ABORTED, ORDER, here(), 2.0)
    assert isinstance(after, Done)
    assert actions[0] == SetHolds(VM, Epoch(5), Hold.NONE)


# ---- Draining disk requests after the pause (S8)


def test_last_pages_wait_for_outstanding_disk_requests_to_drain() -> None:
    paused = here(holds=Hold.ATTEMPT)
    state, actions = step(
        Pausing(SWITCH), GuestPaused(VM, 9, 0.001, unanswered=2), ORDER, paused, 1.1
    )
    switchover = replace(SWITCH, part_s=1.1 - 0.001)
    assert (state, actions) == (Draining(switchover, 2), ()), "it began when the guest was told"

    state, actions = step(state, GuestIoDrained(VM), ORDER, paused, 1.5)
    assert isinstance(state, SendingLastPages)
    assert SendLastPages(A, 1, Verify.FULL) in actions


@pytest.mark.parametrize(("dirty_pages", "expected"), [(10, ()), (1000, (BeginLastPages(A, 1),))])
def test_long_last_round_begins_while_the_devices_are_saved(dirty_pages, expected) -> None:
    previous = replace(ENOUGH, pages=10_000, seconds=0.1, dirty_pages_at_end=dirty_pages)
    switchover = replace(SWITCH, precopy=replace(PRECOPY_PROGRESS, rounds=(previous,)))
    paused = replace(here(holds=Hold.ATTEMPT), has_device_state=True)
    saving = GuestPaused(VM, 9, 0.001, unanswered=1)

    state, actions = step(Pausing(switchover), saving, ORDER, paused, 1.1)
    assert actions == expected

    _, actions = step(state, GuestIoDrained(VM), ORDER, paused, 1.5)
    assert SendLastPages(A, 1, Verify.FULL) in actions


def test_drain_timeout_aborts_attempt_and_resumes_guest() -> None:
    paused, draining = here(holds=Hold.ATTEMPT), Draining(SWITCH, 2)
    assert deadline_s(draining, Limits()) == SWITCH.requested_s + Limits().drain_max_s

    state, actions = step(draining, DeadlinePassed(), ORDER, paused, 6.0)

    assert isinstance(state, AbortedLocally)
    assert state.report.step is Step.PAUSE
    assert "2 disk requests of sql01 did not complete within 5 s" in state.report.reason
    assert actions[0] == SetHolds(VM, E, Hold.NONE)


def test_stalled_disk_pauses_guest_until_it_recovers() -> None:
    vms = VmRegistry()
    vms.start(VM, E, SPEC)
    vms.on_created(VM)

    note, holds = vms.on_disk_event(VmDiskStalled(VM, "No path to the disk is left."))
    assert "No path to the disk is left." in note.text  # type: ignore[union-attr]
    assert holds == SetHolds(VM, E, Hold.FAULT)
    assert vms.on_disk_event(VmDiskStalled(VM, "again")) == [], "it is said once"

    _, holds = vms.on_disk_event(VmDiskRecovered(VM))
    assert holds == SetHolds(VM, E, Hold.NONE)
    assert vms.on_disk_event(VmDiskRecovered(VM)) == []


def test_disk_fault_and_migration_pause_reasons_are_independent() -> None:
    vms = VmRegistry()
    vms.start(VM, E, SPEC)
    vms.on_created(VM)
    vms.apply_migration_action(SetHolds(VM, E, Hold.ATTEMPT))
    vms.on_disk_event(VmDiskStalled(VM, "No path to the disk is left."))
    vms.apply_migration_action(SetHolds(VM, Epoch(E + 1), Hold.FAULT))

    assert vms.vms[VM].holds == Hold.FAULT
    assert vms.on_disk_event(VmDiskRecovered(VM))[-1] == SetHolds(VM, Epoch(E + 1), Hold.NONE)


def test_lost_disk_destroys_vm_and_reports_failure() -> None:
    vms = VmRegistry()
    vms.start(VM, E, SPEC)
    vms.on_created(VM)

    note, destroy = vms.on_disk_event(VmDiskLost(VM, "The registration was preempted."))
    assert "this node lost access to its disk: The registration was preempted." in note.text  # type: ignore[union-attr]
    assert destroy == DestroyVm(VM)
    assert vms.on_disk_event(VmDiskLost(VM, "again")) == [], "it is said once"
    assert vms.on_destroyed(VM) == [
        Stopped(VM, E, "this node lost access to its disk: The registration was preempted.")
    ]
    assert vms.on_disk_event(VmDiskLost(VM, "late")) == []


def test_lost_disk_only_pauses_guest_during_migration() -> None:
    vms = VmRegistry()
    vms.start(VM, E, SPEC)
    vms.on_created(VM)

    _, holds = vms.on_disk_event(VmDiskLost(VM, "Epoch 3 is over."), will_reopen=True)
    assert holds == SetHolds(VM, E, Hold.FAULT)
    assert vms.on_disk_event(VmDiskLost(VM, "Epoch 3 is over."))[-1] == DestroyVm(VM)


def test_rejected_disk_request_is_reported_to_coordinator() -> None:
    vms = VmRegistry()

    note, report = vms.on_disk_event(VmDiskRequestRejected(VM, E, "write"))

    assert "Refused a disk request (write)" in note.text  # type: ignore[union-attr]
    assert report == reports.request_refused(VM, E, "write")
