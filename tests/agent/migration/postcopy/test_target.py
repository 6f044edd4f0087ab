from dataclasses import replace

import pytest

import agent.actions
from agent.actions import Announce, CloseAttempt, DestroyVm, SendToCoordinator, SendToPeer, SetHolds
from agent.config import Limits
from agent.events import GuestResumed, MemoryDigested, PeerLost, PeerMessageReceived, StorageReady
from agent.migration.context import DeadlinePassed, VmLost
from agent.migration.dialing import PEER_TIMEOUT_S
from agent.migration.postcopy.events import (
    DiscardPages,
    FetchPages,
    FetchProgressed,
    FinishDiscard,
    LatePagesArrived,
    LoseVm,
    PagesDiscarded,
    PeerLeft,
    PostcopyConnected,
    PostcopyDisconnected,
    PostcopyDone,
)
from agent.migration.target import step
from agent.migration.target_states import (
    AbortedLocally,
    Done,
    FetchingPages,
    FetchProgress,
    Missing,
    OpeningDisks,
    Prepared,
    Received,
    Receiving,
    Resuming,
    State,
    deadline_s,
)
from protocol.messages import (
    DiscardReply,
    DiscardRequest,
    Ended,
    MissingPages,
    OpenStorage,
    RoundRecord,
    StateReceived,
    StorageOpened,
)
from protocol.names import Epoch, Hold
from tests.agent.builders import VM, here
from tests.support.agent.migration_target import CAME, COMMITTED, DEVICE, NAMED, ORDER, A, E

MORE = MissingPages(A, 16, b"\x01")
PULLING = FetchingPages(CAME, Epoch(5), FetchProgress(60, 1.0))
BROKEN = replace(PULLING, fetch=FetchProgress(7, 1.0, is_broken=True))
LEFT = replace(PULLING, fetch=FetchProgress(60, 1.0, has_left=True))
FETCHED = RoundRecord(0, 53, 0, 0, 1.0, 0)


def test_successful_postcopy_from_discard_to_done() -> None:
    state, actions = step(
        Receiving(0), PeerMessageReceived(A, MissingPages(A, 8, b"\x0f")), ORDER, here(), 1.0
    )
    assert actions == (DiscardPages(A, 8, b"\x0f"),)
    state, actions = step(state, PeerMessageReceived(A, DiscardRequest(A)), ORDER, here(), 1.0)
    assert actions == (FinishDiscard(A),)
    state, actions = step(state, PagesDiscarded(A, 4), ORDER, here(), 1.0)
    assert actions == (SendToPeer(A, DiscardReply(A, 4)),)
    assert state == Received(Missing(4))
    state, actions = step(state, PeerMessageReceived(A, OpenStorage(A, E)), ORDER, here(), 1.0)
    assert actions == (agent.actions.OpenStorage(A, VM, Epoch(E + 1)),)
    state, actions = step(state, StorageReady(A), ORDER, here(), 1.0)
    assert actions == (SendToPeer(A, StorageOpened(A)),)
    state, actions = step(state, LatePagesArrived(A, 6), ORDER, here(), 1.0)
    assert (state, actions) == (Prepared(missing=Missing(6, has_late=True)), ())

    state, actions = step(state, COMMITTED, ORDER, here(holds=Hold.ATTEMPT), 1.0)
    assert actions == (SetHolds(VM, Epoch(5), Hold.NONE), FetchPages(A)), (
        "where it comes to a missing page it waits"
    )
    state, _ = step(state, PostcopyConnected(A), ORDER, here(), 1.0)
    state, actions = step(state, GuestResumed(VM), ORDER, here(), 1.002)
    assert isinstance(state, FetchingPages)
    assert actions == (Announce(VM, Epoch(5)),), "the attempt goes on: nothing is ended yet"
    state, actions = step(state, PostcopyDone(A), ORDER, here(), 2.0)
    assert isinstance(state, Done)
    assert actions == (CloseAttempt(A), SendToCoordinator(state.ended))
    assert [part.name for part in state.ended.parts] == ["resume"]


def test_second_discard_bitmap_is_accepted() -> None:
    state, actions = step(Received(NAMED), PeerMessageReceived(A, MORE), ORDER, here(), 1.0)
    assert actions == (DiscardPages(A, 16, b"\x01"),)
    state, actions = step(state, PeerMessageReceived(A, DiscardRequest(A)), ORDER, here(), 1.0)
    assert actions == (FinishDiscard(A),)

    state, actions = step(state, PagesDiscarded(A, 61), ORDER, here(), 1.0)

    assert (state, actions) == (Received(Missing(61)), (SendToPeer(A, DiscardReply(A, 61)),))


@pytest.mark.parametrize(
    "state", [Received(), Received(Missing(63, has_late=True)), OpeningDisks(NAMED)]
)
def test_discard_bitmap_after_missing_set_is_final_aborts_attempt(state: State) -> None:
    after, actions = step(state, PeerMessageReceived(A, MORE), ORDER, here(), 1.0)

    assert isinstance(after, AbortedLocally)
    assert not any(isinstance(action, DiscardPages) for action in actions)


def test_guest_resumes_only_after_late_pages_arrive() -> None:
    held = here(holds=Hold.ATTEMPT)
    state, actions = step(Prepared(missing=NAMED), COMMITTED, ORDER, held, 1.0)
    assert actions == (FetchPages(A),)
    assert step(state, GuestResumed(VM, 0.0), ORDER, held, 1.0) == (state, ()), "of another time"
    state, _ = step(state, PostcopyDisconnected(A, "it broke.", left_pages=60), ORDER, held, 1.0)
    state, _ = step(state, PostcopyConnected(A), ORDER, held, 1.0)

    state, actions = step(state, LatePagesArrived(A, 63), ORDER, held, 1.25)
    assert actions == (SetHolds(VM, Epoch(5), Hold.NONE),)
    state, actions = step(state, GuestResumed(VM), ORDER, here(), 1.5)

    assert isinstance(state, FetchingPages)
    assert state.fetch.left_pages == 63
    parts = {part.name: part.seconds for part in state.ended.parts}
    assert parts == {"last pages": 0.25, "resume": 0.25}


@pytest.mark.parametrize("place", [Received, OpeningDisks])
def test_late_pages_may_arrive_before_disks_are_open(place: type[State]) -> None:
    state, actions = step(place(NAMED), LatePagesArrived(A, 63), ORDER, here(), 1.0)  # type: ignore[call-arg]

    assert (state, actions) == (place(Missing(63, has_late=True)), ())  # type: ignore[call-arg]


@pytest.mark.parametrize("is_late_first", [True, False])
def test_digest_waits_for_late_pages_and_device_state(is_late_first: bool) -> None:
    late, device = LatePagesArrived(A, 63), PeerMessageReceived(A, DEVICE)
    first, second = (late, device) if is_late_first else (device, late)

    state, actions = step(Received(NAMED), first, ORDER, here(), 1.0)
    assert actions == ()
    state, actions = step(state, second, ORDER, here(), 1.0)
    assert actions == (agent.actions.DigestMemory(A, ORDER.verify),)
    state, actions = step(state, MemoryDigested(A, b"d", 0.5), ORDER, here(), 1.5)

    assert actions == (SendToPeer(A, StateReceived(A, b"d", 0.5)),)
    assert state == Received(Missing(63, has_late=True))


def test_discard_failure_aborts_attempt_and_destroys_vm() -> None:
    state, actions = step(Receiving(0), PagesDiscarded(A, 0, "no memory."), ORDER, here(), 1.0)

    assert isinstance(state, AbortedLocally)
    assert DestroyVm(VM) in actions


@pytest.mark.parametrize("state", [Prepared(), Received(), PULLING])
def test_unexpected_pages_discarded_event_is_ignored(state: State) -> None:
    assert step(state, PagesDiscarded(A, 4), ORDER, here(), 1.0) == (state, ())


def test_attempt_ends_at_resume_if_all_pages_already_arrived() -> None:
    state: State = Resuming(CAME, Epoch(5), 1.0, FetchProgress(60, 1.0))
    state, actions = step(state, PostcopyDone(A), ORDER, here(), 1.5)
    assert actions == ()

    state, actions = step(state, GuestResumed(VM), ORDER, here(), 2.0)

    assert isinstance(state, Done)
    assert [type(action) for action in actions] == [Announce, CloseAttempt, SendToCoordinator]


def test_grace_period_runs_from_the_last_page_whatever_the_connection_does() -> None:
    limits = Limits(pull_grace_s=30.0)
    state, actions = step(
        PULLING, PostcopyDisconnected(A, "it broke.", left_pages=7), ORDER, here(), 3.0
    )
    assert actions == ()
    assert deadline_s(state, limits) == 33.0
    for event in (
        PostcopyDisconnected(A, "it broke.", left_pages=7),
        PostcopyConnected(A),
        FetchProgressed(A, 7, FETCHED),
    ):
        state, _ = step(state, event, ORDER, here(), 9.0)
        assert deadline_s(state, limits) == 33.0

    state, _ = step(state, FetchProgressed(A, 6, FETCHED), ORDER, here(), 9.0)
    assert deadline_s(state, limits) == 39.0

    state, _ = step(state, FetchProgressed(A, 6, FETCHED, is_receiving=True), ORDER, here(), 20.0)
    assert deadline_s(state, limits) == 50.0


def test_silent_source_that_has_left_the_view_is_given_up_sooner() -> None:
    assert deadline_s(LEFT, Limits()) == 1.0 + PEER_TIMEOUT_S


@pytest.mark.parametrize(
    ("state", "event"),
    [
        (BROKEN, DeadlinePassed()),
        (BROKEN, PeerLeft("node a was removed.")),
        (LEFT, PostcopyDisconnected(A, "it broke.", left_pages=7)),
        (PULLING, PostcopyDisconnected(A, "it is gone.", is_final=True, left_pages=7)),
        (Resuming(CAME, Epoch(5), 1.0, FetchProgress(7, 1.0)), DeadlinePassed()),
    ],
)
def test_source_loss_loses_vm_and_reports_missing_page_count(state: State, event: object) -> None:
    after, actions = step(state, event, ORDER, here(), 40.0)  # type: ignore[arg-type]

    assert isinstance(after, Done)
    close, lose, notification = actions
    assert close == CloseAttempt(A)
    assert isinstance(lose, LoseVm)
    assert (lose.vm, lose.epoch) == (VM, Epoch(5))
    assert lose.reason.startswith("Lost the source with 7 pages still missing (")
    assert lose.reason.endswith(f"The memory of {VM} is lost.")
    assert isinstance(notification, SendToCoordinator)
    assert isinstance(notification.message, Ended)


def test_wait_for_late_pages_that_never_come_is_a_part_of_the_blackout() -> None:
    state = Resuming(CAME, Epoch(5), 1.0, FetchProgress(7, 1.0, awaits_late=True))

    after, _ = step(state, DeadlinePassed(), ORDER, here(), 31.0)

    assert isinstance(after, Done)
    assert {part.name: part.seconds for part in after.ended.parts} == {"last pages": 30.0}


def test_fetching_continues_when_source_leaves_view() -> None:
    state, actions = step(PULLING, PeerLeft("node a was removed."), ORDER, here(), 2.0)

    assert isinstance(state, FetchingPages)
    assert actions == ()
    state, _ = step(state, PostcopyDone(A), ORDER, here(), 2.0)
    assert isinstance(state, Done)


def test_control_stream_loss_does_not_end_fetching() -> None:
    assert step(PULLING, PeerLost(A, "reset"), ORDER, here(), 2.0) == (PULLING, ())


def test_a_vm_that_is_stopped_while_pages_are_missing_ends_the_attempt() -> None:
    state, actions = step(PULLING, VmLost("it is being stopped"), ORDER, here(), 2.0)

    assert isinstance(state, Done)
    assert [type(action) for action in actions] == [CloseAttempt, SendToCoordinator]
