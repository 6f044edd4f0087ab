from dataclasses import replace
from typing import get_args

import pytest

from agent.actions import (
    Action,
    CloseAttempt,
    DestroyVm,
    DigestMemory,
    SendLastPages,
    SendRound,
    SendToCoordinator,
    SendToPeer,
    SetHolds,
)
from agent.config import Limits
from agent.events import (
    Connected,
    GuestPaused,
    MemoryDigested,
    PeerLost,
    PeerMessageReceived,
    RoundSent,
    VmDestroyed,
)
from agent.migration.context import DeadlinePassed, LeaderConnected, VmLost
from agent.migration.postcopy.events import (
    DiscardBitmapReady,
    OpenPostcopy,
    PeerLeft,
    PostcopyConnected,
    PostcopyDisconnected,
    PostcopyServed,
    RescanDirty,
    SendLatePages,
    ServePages,
    StopWorker,
    Superseded,
)
from agent.migration.postcopy.source import build_late_pages_action, gap_pages
from agent.migration.source import DIGEST_MISMATCH, step
from agent.migration.source_states import (
    AbortedLocally,
    AwaitingDecision,
    CleaningUp,
    Connecting,
    Copying,
    Done,
    OpeningStorage,
    Pausing,
    PreparingPostcopy,
    ServingPages,
    State,
    deadline_s,
)
from protocol.messages import (
    BlackoutPart,
    CommitRequest,
    DeviceState,
    DiscardReply,
    DiscardRequest,
    Ended,
    MissingPages,
    OpenStorage,
    Progress,
    RoundReceived,
    RoundRecord,
    StateReceived,
    StorageOpened,
)
from protocol.names import Hold, Step, Verify
from tests.agent.builders import VM, here
from tests.support.agent.migration_source import (
    COMMITTED,
    ENDED_WELL,
    EVENTS,
    LEAVING,
    MUCH,
    ORDER,
    PRECOPY_PROGRESS,
    PULLED,
    STATES,
    A,
)

AFTER_ONE = replace(ORDER, policy="post-copy:rounds=1", verify=Verify.OFF)
EARLY = (MissingPages(A, 0, b"\x03"),)
NAMED_AGAIN = PreparingPostcopy(LEAVING, 1.0, second_bitmap=True)
SERVING = ServingPages(ENDED_WELL, PRECOPY_PROGRESS)
TARGET_GONE: list[tuple[State, object]] = [
    (SERVING, PostcopyDisconnected(A, "the target gave up", is_final=True)),
    (SERVING, Superseded()),
    (replace(SERVING, broken_s=1.0), DeadlinePassed()),
    (replace(SERVING, broken_s=1.0), PeerLeft("node b was removed")),
    (replace(SERVING, has_left=True), PostcopyDisconnected(A, "it broke.")),
]


def test_successful_postcopy_from_first_round_to_done() -> None:
    first = Copying(replace(PRECOPY_PROGRESS, rounds=()), acked=True)
    state, actions = step(first, RoundSent(A, MUCH), AFTER_ONE, here(), 1.0)
    assert isinstance(state, PreparingPostcopy)
    assert actions[-1] == OpenPostcopy(A, tuple((name, 0) for name in AFTER_ONE.networks))

    state, actions = step(state, DiscardBitmapReady(A, EARLY), AFTER_ONE, here(), 1.0)
    assert actions == (SendToPeer(A, EARLY[0]), SendToPeer(A, DiscardRequest(A)))
    assert not any(isinstance(action, SetHolds) for action in actions)
    state, actions = step(state, PeerMessageReceived(A, DiscardReply(A, 2)), AFTER_ONE, here(), 1.0)
    assert actions == (RescanDirty(A),), "the guest has written more meanwhile"
    state, actions = step(state, DiscardBitmapReady(A, ()), AFTER_ONE, here(), 1.0)
    assert actions == (SendToPeer(A, DiscardRequest(A)),)
    state, actions = step(state, PeerMessageReceived(A, DiscardReply(A, 2)), AFTER_ONE, here(), 1.0)
    assert actions == (SendToPeer(A, OpenStorage(A, ORDER.epoch)),), "nobody waits for S10 yet"
    state, actions = step(state, PeerMessageReceived(A, StorageOpened(A)), AFTER_ONE, here(), 1.0)
    assert isinstance(state, Pausing)
    assert actions == (SetHolds(VM, ORDER.epoch, Hold.ATTEMPT),)

    state, actions = step(state, GuestPaused(VM, 9, 0.001), AFTER_ONE, here(), 1.0)
    assert isinstance(state, AwaitingDecision)
    assert SendLatePages(A, 1, pages_max=0) in actions, "64 pages in 0.1 s are none in a ms"
    sent = [action.message for action in actions if isinstance(action, SendToCoordinator)]
    assert [type(message) for message in sent] == [CommitRequest, Progress]
    assert not any(isinstance(action, SendLastPages) for action in actions)

    state, actions = step(state, COMMITTED, AFTER_ONE, here(holds=Hold.ATTEMPT), 1.0)
    assert isinstance(state, ServingPages)
    assert actions[:2] == (StopWorker(VM), ServePages(A))
    assert isinstance(actions[2].message, Progress)  # type: ignore[union-attr]
    assert actions[2].message.step is Step.PULL  # type: ignore[union-attr]
    state, actions = step(state, PostcopyServed(A, MUCH), AFTER_ONE, here(), 2.0)
    assert actions[-2:] == (CloseAttempt(A), DestroyVm(VM, moved=True))
    state, actions = step(state, VmDestroyed(VM), AFTER_ONE, here(), 2.0)
    assert isinstance(state, Done)
    assert state.ended.verified is None


def test_pure_postcopy_defers_first_round_and_aborts_if_target_cannot_do_postcopy() -> None:
    pure = replace(AFTER_ONE, policy="post-copy:rounds=0")
    state, actions = step(Connecting(), Connected(A, PRECOPY_PROGRESS.network), pure, here(), 1.0)
    assert actions[-1] == SendRound(A, 0, defers_all=True)

    state, _ = step(state, RoundSent(A, RoundRecord(0, 0, 0, 0, 0.001, 64)), pure, here(), 1.0)
    state, actions = step(state, PeerMessageReceived(A, RoundReceived(A, 0, 0)), pure, here(), 1.0)
    assert isinstance(actions[-1], OpenPostcopy)

    cannot = PeerMessageReceived(A, DiscardReply(A, 0, "its kernel cannot."))
    state, actions = step(state, cannot, pure, here(), 1.0)
    assert isinstance(state, AbortedLocally)
    assert "its kernel cannot." in state.report.reason
    assert not any(isinstance(action, SetHolds) for action in actions)


def test_second_bitmap_is_skipped_when_first_is_empty() -> None:
    taken = PeerMessageReceived(A, DiscardReply(A, 0))

    _, actions = step(PreparingPostcopy(LEAVING, 1.0), taken, AFTER_ONE, here(), 1.0)

    assert actions == (SendToPeer(A, OpenStorage(A, ORDER.epoch)),)


def test_shared_storage_is_opened_on_target_only_after_pause() -> None:
    shared = replace(here(), has_files=True)
    state, actions = step(
        NAMED_AGAIN, PeerMessageReceived(A, DiscardReply(A, 2)), AFTER_ONE, shared, 1.0
    )
    assert isinstance(state, Pausing)
    assert actions == (SetHolds(VM, ORDER.epoch, Hold.ATTEMPT),)

    state, actions = step(state, GuestPaused(VM, 9, 0.001), AFTER_ONE, shared, 1.0)
    assert isinstance(state, OpeningStorage)
    assert isinstance(actions[0], SendLatePages), "its pages travel meanwhile"
    sent = [action.message for action in actions if isinstance(action, SendToCoordinator)]
    assert [message.step for message in sent] == [Step.LAST_PAGES, Step.STORAGE]  # type: ignore[union-attr]
    assert actions[-1] == SendToPeer(A, OpenStorage(A, ORDER.epoch))
    state, actions = step(state, PeerMessageReceived(A, StorageOpened(A)), AFTER_ONE, shared, 1.0)
    assert isinstance(state, AwaitingDecision)
    assert isinstance(actions[0].message, CommitRequest)  # type: ignore[union-attr]


def test_late_page_limit_is_one_millisecond_of_throughput() -> None:
    fast = replace(MUCH, pages=600_000, seconds=1.0)

    assert build_late_pages_action(replace(LEAVING, rounds=(fast, fast)), ORDER) == SendLatePages(
        A, 2, 600
    )
    assert (
        build_late_pages_action(
            replace(LEAVING, rounds=(replace(MUCH, seconds=0.0),)), ORDER
        ).pages_max
        == 0
    )


def test_pause_waits_for_leader_without_extra_round() -> None:
    state: State = PreparingPostcopy(LEAVING, 1.0, opening=True)
    alone, opened = here(linked=False), replace(LEAVING, storage_opened=True)
    state, actions = step(state, PeerMessageReceived(A, StorageOpened(A)), AFTER_ONE, alone, 1.5)
    assert (state, actions) == (PreparingPostcopy(opened, 1.0, ready=True), ())

    state, actions = step(state, LeaderConnected(), AFTER_ONE, here(), 4.0)

    assert isinstance(state, Pausing)
    assert state.switchover.precopy.waited_s == 3.0
    assert actions == (SetHolds(VM, ORDER.epoch, Hold.ATTEMPT),)


def test_source_aborts_before_the_pause_when_target_cannot_do_postcopy() -> None:
    progress = replace(PRECOPY_PROGRESS, post_copy=True, stop_reason="1 round is over.")
    cannot = PeerMessageReceived(A, DiscardReply(A, 0, "its kernel cannot."))

    state, actions = step(PreparingPostcopy(progress, 1.0), cannot, AFTER_ONE, here(), 1.5)

    assert isinstance(state, AbortedLocally)
    assert "its kernel cannot." in state.report.reason
    assert not any(isinstance(action, SetHolds) for action in actions)


def test_source_never_resumes_or_pauses_guest_after_commit() -> None:
    """After the commit the source sets no holds and can only clean up."""
    seen: set[type[object]] = set()
    todo: list[State] = [state for state in STATES if isinstance(state, ServingPages)]
    assert todo
    while todo:
        state = todo.pop()
        seen.add(type(state))
        for event in EVENTS:
            for at in (here(), here(linked=False), here(holds=Hold.ATTEMPT)):
                try:
                    after, actions = step(state, event, ORDER, at, 2.0)
                except AssertionError:
                    continue
                assert not any(isinstance(action, SetHolds) for action in actions)
                if type(after) not in seen:
                    todo.append(after)
    assert seen == {ServingPages, CleaningUp, Done}


@pytest.mark.parametrize(("state", "event"), TARGET_GONE)
def test_serving_ends_when_target_is_permanently_gone(state: State, event: object) -> None:
    after, actions = step(state, event, ORDER, here(), 2.0)  # type: ignore[arg-type]

    assert after == CleaningUp(ENDED_WELL)
    assert actions == (CloseAttempt(A), DestroyVm(VM, moved=True))


def test_source_reconnect_deadline_exceeds_target_grace_period() -> None:
    limits = Limits(pull_grace_s=30.0)
    state, actions = step(SERVING, PostcopyDisconnected(A, "it broke."), ORDER, here(), 7.0)
    assert actions == ()
    assert deadline_s(state, limits) > 7.0 + limits.pull_grace_s
    again, _ = step(state, PostcopyDisconnected(A, "it broke."), ORDER, here(), 9.0)
    assert again == state, "the time runs from the first break"

    state, _ = step(state, PostcopyConnected(A), ORDER, here(), 9.0)
    assert deadline_s(state, limits) == float("inf")


def test_target_removed_from_view_is_still_served() -> None:
    state, actions = step(SERVING, PeerLeft("node b was removed"), ORDER, here(), 2.0)

    assert isinstance(state, ServingPages)
    assert actions == ()


def test_serving_is_skipped_if_all_pages_were_served_before_commit() -> None:
    state, _ = step(AwaitingDecision(PULLED), PostcopyServed(A, MUCH), ORDER, here(), 2.0)
    assert isinstance(state, AwaitingDecision)

    state, actions = step(state, COMMITTED, ORDER, here(holds=Hold.ATTEMPT), 2.0)

    assert isinstance(state, CleaningUp)
    assert actions[-1] == DestroyVm(VM, moved=True)


def digest_told() -> State:
    """Run a verified post-copy until it waits for the target's digest."""
    taken = PeerMessageReceived(A, DiscardReply(A, 2))
    state, actions = step(NAMED_AGAIN, taken, ORDER, here(), 1.0)
    assert actions == (SetHolds(VM, ORDER.epoch, Hold.ATTEMPT),), "S10 waits for the proof"
    state, actions = step(state, GuestPaused(VM, 9, 0.001), ORDER, here(), 1.0)
    assert actions[:-1] == (SendLatePages(A, 1, 0), DigestMemory(A, Verify.FULL))
    state, actions = step(state, MemoryDigested(A, b"d", 0.25), ORDER, here(), 1.25)
    assert actions == (SendToPeer(A, DeviceState(A, VM, ORDER.epoch, 1, 9, b"d")),)
    return state


def test_verified_is_set_after_digests_match_and_all_pages_are_served() -> None:
    state, _ = step(
        digest_told(), PeerMessageReceived(A, StateReceived(A, b"d", 0.25)), ORDER, here(), 1.5
    )
    state, _ = step(state, PeerMessageReceived(A, StorageOpened(A)), ORDER, here(), 1.5)
    state, _ = step(state, COMMITTED, ORDER, here(), 1.5)
    assert isinstance(state, ServingPages)
    assert state.ended.verified is None
    assert BlackoutPart("verify", 0.5) in state.ended.parts

    after, _ = step(state, PostcopyServed(A, MUCH), ORDER, here(), 2.0)

    assert isinstance(after, CleaningUp)
    assert after.ended.verified is True


def test_digest_mismatch_aborts_and_resumes_guest_on_source() -> None:
    other, held = PeerMessageReceived(A, StateReceived(A, b"x", 0.25)), here(holds=Hold.ATTEMPT)

    state, actions = step(digest_told(), other, ORDER, held, 1.5)

    assert isinstance(state, AbortedLocally)
    assert state.report.reason == DIGEST_MISMATCH
    assert SetHolds(VM, ORDER.epoch, Hold.NONE) in actions


def test_control_stream_loss_does_not_end_serving() -> None:
    assert step(SERVING, PeerLost(A, "reset"), ORDER, here(), 2.0) == (SERVING, ())


def test_vm_loss_ends_serving_and_reports_ended() -> None:
    state, actions = step(SERVING, VmLost("its worker ended"), ORDER, here(), 2.0)

    assert isinstance(state, Done)
    sent = [action.message for action in actions if isinstance(action, SendToCoordinator)]
    assert [type(message) for message in sent] == [Ended]


def test_serving_source_emits_only_known_action_types() -> None:
    known = set(get_args(Action))
    for state, event in TARGET_GONE:
        _, actions = step(state, event, ORDER, here(), 2.0)  # type: ignore[arg-type]
        assert {type(action) for action in actions} <= known


@pytest.mark.parametrize(
    ("bytes_per_s", "expected"), [(0, 0), (25e6, 0), (125e6, 0), (6e8, 1), (5e9, 2)]
)
def test_clean_pages_are_fetched_only_on_a_link_where_that_is_faster(bytes_per_s, expected):
    record = RoundRecord(0, 10**7, 0, int(bytes_per_s), 1.0, 0)

    assert gap_pages((record,)) == expected
