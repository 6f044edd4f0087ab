from dataclasses import replace
from typing import get_args

import pytest

import agent.actions
from agent.actions import (
    Announce,
    CloseAttempt,
    CloseStorage,
    DestroyVm,
    DigestMemory,
    SendToCoordinator,
    SendToPeer,
    SetHolds,
)
from agent.config import Limits
from agent.events import (
    GuestIoDrained,
    GuestPaused,
    GuestResumed,
    HashesProgressed,
    MemoryDigested,
    PeerLost,
    PeerMessageReceived,
    ReserveDone,
    ReserveFailed,
    RoundArrived,
    SourceConnected,
    StorageFailed,
    StorageReady,
    VmDestroyed,
)
from agent.migration.context import DeadlinePassed, LeaderConnected, VmLost, build_gave_up
from agent.migration.postcopy.events import (
    FetchProgressed,
    LatePagesArrived,
    PagesDiscarded,
    PeerLeft,
    PostcopyConnected,
    PostcopyDisconnected,
    PostcopyDone,
    Superseded,
)
from agent.migration.reconnect_events import ConnectionBroken, SourceReconnected
from agent.migration.target import begin, step
from agent.migration.target_states import (
    TRANSITIONS,
    AbortedLocally,
    AwaitingLastPages,
    AwaitingSource,
    Digesting,
    Done,
    Event,
    FetchingPages,
    FetchProgress,
    Listening,
    OpeningDisks,
    OpeningDisksEarly,
    Prepared,
    Received,
    Receiving,
    Reserving,
    Resuming,
    RollingBack,
    State,
    current_step,
    deadline_s,
    diagram,
)
from protocol.messages import (
    Abandoned,
    Decided,
    DeviceState,
    DiscardRequest,
    Ended,
    MigrationMessage,
    MissingPages,
    OpenStorage,
    Reserved,
    RoundEnded,
    RoundReceived,
    RoundRecord,
    StateReceived,
    StopDecided,
    StorageOpened,
)
from protocol.names import Epoch, Hold, LinuxGuest, Step, Verify
from tests.agent.builders import VM, here, incarnation_of
from tests.agent.transitions import declared, explore_transitions
from tests.support.agent.migration_target import (
    ABORTED,
    CAME,
    COMMITTED,
    DEVICE,
    ENDED,
    KNOWN,
    NAMED,
    ORDER,
    A,
    E,
)

BLIND = replace(ORDER, verify=Verify.OFF)
UNCOMPARED = DeviceState(A, VM, E, 1, 77, b"", with_storage=True)
PULLS = [
    FetchProgress(60, 1.0),
    FetchProgress(60, 1.0, awaits_late=True),
    FetchProgress(60, 1.0, is_broken=True),
    FetchProgress(60, 1.0, has_left=True),
    FetchProgress(60, 1.0, is_done=True),
]
TOLD = build_gave_up(ORDER, here(), Step.ROUND, "the source was lost")

BEFORE_PREPARED: list[State] = [
    Reserving(),
    Listening(1.0),
    Receiving(0),
    AwaitingSource(1.0, "reset"),
    AwaitingLastPages(DEVICE),
    OpeningDisksEarly(UNCOMPARED),
    Digesting(),
    Received(),
    OpeningDisks(),
]
STATES: list[State] = [
    *BEFORE_PREPARED,
    Receiving(1),
    Receiving(0, in_blackout=True),
    Prepared(),
    Prepared(lost=True),
    Resuming(CAME, Epoch(5), 1.0),
    AwaitingLastPages(replace(DEVICE, digest=b"")),
    OpeningDisksEarly(UNCOMPARED, are_open=True),
    OpeningDisksEarly(replace(UNCOMPARED, round=2)),
    *(Digesting(missing) for missing in (NAMED, KNOWN)),
    *(Received(missing) for missing in (NAMED, KNOWN)),
    *(OpeningDisks(missing) for missing in (NAMED, KNOWN)),
    *(Prepared(missing=missing) for missing in (NAMED, KNOWN)),
    *(Resuming(CAME, Epoch(5), 1.0, pull) for pull in PULLS),
    *(FetchingPages(CAME, Epoch(5), pull) for pull in PULLS[:-1] if not pull.awaits_late),
    AbortedLocally(TOLD, cleared=False),
    AbortedLocally(TOLD, cleared=True),
    RollingBack(ENDED),
    Done(ENDED),
]
SAID: list[MigrationMessage] = [
    DEVICE,
    UNCOMPARED,
    MissingPages(A, 0, b"\x0f"),
    DiscardRequest(A),
    RoundEnded(A, 1, 3),
    StopDecided(A),
    OpenStorage(A, E),
    Abandoned(A, "cancelled"),
    StorageOpened(A),
]
EVENTS: list[Event] = [
    ReserveDone(A),
    ReserveFailed(A, "no memory is left"),
    HashesProgressed(A),
    SourceConnected(A),
    SourceReconnected(A, 1),
    RoundArrived(A, 1, 3),
    MemoryDigested(A, b"d", 0.01),
    StorageReady(A),
    StorageFailed(A, "the volume is offline"),
    *(PeerMessageReceived(A, message) for message in SAID),
    PeerLost(A, "reset"),
    ConnectionBroken(A, "reset"),
    GuestPaused(VM, 9, 0.001),
    GuestIoDrained(VM),
    GuestResumed(VM, 0.001),
    VmDestroyed(VM),
    ABORTED,
    COMMITTED,
    LeaderConnected(),
    DeadlinePassed(),
    VmLost("its worker ended"),
    PagesDiscarded(A, 60),
    PagesDiscarded(A, 59),
    PagesDiscarded(A, 60, "no memory"),
    LatePagesArrived(A, 63),
    PostcopyConnected(A),
    PostcopyDisconnected(A, "it broke.", left_pages=7),
    PostcopyDisconnected(A, "it is gone.", is_final=True, left_pages=7),
    FetchProgressed(A, 7, RoundRecord(0, 53, 0, 0, 1.0, 0)),
    PostcopyDone(A),
    PeerLeft("node a was removed"),
    Superseded(),
]

EDGE = (
    "ReserveDone",
    "ReserveFailed",
    "SourceConnected",
    "SourceReconnected",
    "RoundArrived",
    "MemoryDigested",
    "StorageReady",
    "StorageFailed",
)
REFUSED = {
    *(
        (type(state).__name__, event)
        for state in BEFORE_PREPARED
        for event in (*EDGE, "Decided committed")
    ),
    *((state, event) for state in ("Prepared", "Resuming", "FetchingPages") for event in EDGE),
    ("Resuming", "Decided aborted"),
    ("FetchingPages", "Decided aborted"),
    ("AbortedLocally", "Decided committed"),
    ("RollingBack", "Decided committed"),
    ("Done", "Decided committed"),
} - {
    ("Reserving", "ReserveDone"),
    ("Reserving", "ReserveFailed"),
    ("Listening", "SourceConnected"),
    ("AwaitingSource", "SourceReconnected"),
    ("Receiving", "RoundArrived"),
    ("AwaitingLastPages", "RoundArrived"),
    ("OpeningDisksEarly", "RoundArrived"),
    ("OpeningDisksEarly", "StorageFailed"),
    ("Digesting", "MemoryDigested"),
    ("OpeningDisks", "StorageReady"),
    ("OpeningDisks", "StorageFailed"),
}


def test_all_state_event_pairs_match_declared_transitions() -> None:
    moves, refused = set(), set()
    for order in (ORDER, BLIND):
        made, no = explore_transitions(
            STATES,
            EVENTS,
            [here(), here(linked=False), here(holds=Hold.ATTEMPT), here(limits=HASTY)],
            lambda state, event, at, order=order: step(state, event, order, at, 2.0),  # type: ignore[misc]
        )
        moves |= made
        refused |= no

    assert refused == REFUSED
    report = {"DeviceState", "OpenStorage", "StorageOpened", *IN_ROUNDS}
    assert moves == declared(TRANSITIONS, report) - IN_TURN | TWICE
    assert {type(event) for event in EVENTS} == set(get_args(Event)), "a new event needs a row"
    assert {type(state) for state in STATES} == set(get_args(State)), "a new state needs a row"


HASTY = Limits(resume_grace_s=0.0)
"""A node that never lets a source in again."""

IN_ROUNDS = ("MissingPages", "DiscardRequest", "StopDecided")
IN_TURN = {("Receiving", report, "AbortedLocally") for report in IN_ROUNDS}
"""Told while pages come, it changes no state."""

TWICE = {("Received", "DeviceState", "AbortedLocally")}
"""Where no page is missing it has been told before."""


def test_diagram_shows_every_state() -> None:
    picture = diagram()

    assert picture.startswith("stateDiagram-v2\n    [*] --> Reserving\n")
    for state in get_args(State):
        assert state.__name__ in picture


def test_every_state_maps_to_a_progress_step() -> None:
    assert current_step(Receiving()) is Step.FIRST_ROUND
    assert current_step(Receiving(0)) is Step.ROUND
    assert current_step(AbortedLocally(TOLD, True)) is Step.ROUND
    assert all(isinstance(current_step(state), Step) for state in STATES)


def test_successful_migration_from_reserve_to_done() -> None:
    state, actions = begin(ORDER, here())
    (reserve,) = actions
    assert isinstance(reserve, agent.actions.Reserve)
    assert reserve.source_incarnation == incarnation_of("a")

    state, actions = step(state, ReserveDone(A), ORDER, here(), 1.0)
    (notification,) = actions
    assert isinstance(notification, SendToCoordinator)
    assert isinstance(notification.message, Reserved)
    state, _ = step(state, SourceConnected(A), ORDER, here(), 1.0)
    state, actions = step(state, RoundArrived(A, 0, 64), ORDER, here(), 1.0)
    assert actions == (SendToPeer(A, RoundReceived(A, 0, 64)),)
    state, actions = step(state, RoundArrived(A, 1, 3), ORDER, here(), 1.0)
    state, actions = step(state, PeerMessageReceived(A, DEVICE), ORDER, here(), 1.0)
    assert actions == (DigestMemory(A, Verify.FULL),)
    state, actions = step(state, MemoryDigested(A, b"d", 0.01), ORDER, here(), 1.0)
    assert actions == (SendToPeer(A, StateReceived(A, b"d", 0.01)),)
    state, actions = step(state, PeerMessageReceived(A, OpenStorage(A, E)), ORDER, here(), 1.0)
    assert actions == (agent.actions.OpenStorage(A, VM, Epoch(E + 1)),)
    state, actions = step(state, StorageReady(A), ORDER, here(), 1.0)
    assert actions == (SendToPeer(A, StorageOpened(A)),)

    held = here(holds=Hold.ATTEMPT)
    state, actions = step(state, COMMITTED, ORDER, held, 1.0)
    assert actions == (SetHolds(VM, Epoch(5), Hold.NONE),)
    state, actions = step(state, GuestResumed(VM), ORDER, here(), 1.002)
    announce, close, last = actions
    assert announce == Announce(VM, Epoch(5))
    assert close == CloseAttempt(A)
    assert isinstance(last, SendToCoordinator)
    assert isinstance(last.message, Ended)
    assert [part.name for part in last.message.parts] == ["resume"]
    assert state == Done(last.message)


@pytest.mark.parametrize("late", [True, False])
def test_pages_and_state_may_come_in_any_order(late: bool) -> None:
    pages, device = RoundArrived(A, 1, 3), PeerMessageReceived(A, DEVICE)
    first, second = (device, pages) if late else (pages, device)

    state, _ = step(Receiving(0), first, ORDER, here(), 1.0)
    state, actions = step(state, second, ORDER, here(), 1.0)

    assert state == Digesting()
    assert actions[-1] == DigestMemory(A, Verify.FULL)


LINUX = replace(BLIND, spec=replace(BLIND.spec, guest=LinuxGuest()))
LOAD = agent.actions.LoadDeviceState(A)


@pytest.mark.parametrize(
    ("state", "order", "loads"),
    [
        (Receiving(0, in_blackout=True), LINUX, True),
        (AwaitingLastPages(replace(DEVICE, digest=b"")), LINUX, True),
        (Receiving(0), LINUX, False),  # the memory has the state of an earlier migration
        (Receiving(0, in_blackout=True), replace(LINUX, verify=Verify.FULL), False),
        (Receiving(0, in_blackout=True), BLIND, False),
    ],
)
def test_device_state_loads_as_soon_as_the_last_round_has_arrived(state, order, loads) -> None:
    _, actions = step(state, RoundArrived(A, 1, 3), order, here(), 1.0)

    assert (LOAD in actions) == loads


OPENS = agent.actions.OpenStorage(A, VM, Epoch(E + 1))
READY = SendToPeer(A, StorageOpened(A))


def test_disks_open_in_parallel_with_last_pages_and_ready_waits_for_both() -> None:
    state, actions = step(Receiving(0), PeerMessageReceived(A, UNCOMPARED), BLIND, here(), 1.0)
    assert actions == (OPENS,)

    opened, actions = step(state, StorageReady(A), BLIND, here(), 1.0)
    assert actions == ()
    assert not isinstance(opened, Prepared)
    assert step(opened, RoundArrived(A, 1, 3), BLIND, here(), 1.0) == (Prepared(), (READY,))

    assert step(state, RoundArrived(A, 1, 3), BLIND, here(), 1.0) == (OpeningDisks(), ())


def test_device_state_after_last_pages_goes_straight_to_opening_disks() -> None:
    assert step(Receiving(1), PeerMessageReceived(A, UNCOMPARED), BLIND, here(), 1.0) == (
        OpeningDisks(),
        (OPENS,),
    )


def test_resume_part_of_blackout_excludes_event_delivery_delay() -> None:
    state, _ = step(Resuming(CAME, Epoch(5), 1.0), GuestResumed(VM, 0.75), ORDER, here(), 2.0)

    assert isinstance(state, Done)
    assert [(part.name, part.seconds) for part in state.ended.parts] == [("resume", 0.25)]


def test_early_disk_open_failure_aborts_attempt_and_closes_storage() -> None:
    failed = StorageFailed(A, "the volume is offline")

    state, actions = step(OpeningDisksEarly(UNCOMPARED), failed, BLIND, here(), 1.0)

    assert isinstance(state, AbortedLocally)
    assert CloseStorage(VM, A) in actions


def test_disks_are_not_opened_before_memory_verification() -> None:
    state, _ = step(
        AwaitingLastPages(DEVICE), PeerMessageReceived(A, OpenStorage(A, E)), ORDER, here(), 1.0
    )

    assert isinstance(state, AbortedLocally)
    both = replace(DEVICE, with_storage=True)
    assert step(Receiving(0), PeerMessageReceived(A, both), ORDER, here(), 1.0) == (
        AwaitingLastPages(both),
        (),
    )


def test_digest_is_skipped_when_verification_is_off() -> None:
    state, actions = step(Receiving(1), PeerMessageReceived(A, DEVICE), BLIND, here(), 1.0)

    assert state == Received()
    assert actions == (SendToPeer(A, StateReceived(A, b"", 0.0)),)


@pytest.mark.parametrize("state", BEFORE_PREPARED, ids=lambda state: type(state).__name__)
def test_source_loss_before_prepared_aborts_and_cleans_up(state: State) -> None:
    after, actions = step(state, PeerLost(A, "reset"), ORDER, here(), 2.0)

    assert isinstance(after, AbortedLocally)
    assert after.report.reason == "Lost the source: reset"
    assert not after.report.is_source
    closed = [CloseStorage(VM, A)] if isinstance(state, OpeningDisks | OpeningDisksEarly) else []
    assert [*actions] == [*closed, CloseAttempt(A), DestroyVm(VM), SendToCoordinator(after.report)]


def test_only_decision_ends_attempt_once_prepared() -> None:
    for event in EVENTS:
        if isinstance(event, Decided) or type(event).__name__ in EDGE:
            continue
        after, actions = step(Prepared(), event, ORDER, here(holds=Hold.ATTEMPT), 2.0)
        assert isinstance(after, Prepared)
        assert actions == ()


# ---- How an attempt ends


def test_abort_is_confirmed_only_after_vm_is_destroyed() -> None:
    state, actions = step(Prepared(), ABORTED, ORDER, here(holds=Hold.ATTEMPT), 2.0)
    assert actions == (CloseStorage(VM, A), CloseAttempt(A), DestroyVm(VM))

    state, actions = step(state, VmDestroyed(VM), ORDER, here(), 2.1)
    assert isinstance(state, Done)
    assert actions == (SendToCoordinator(state.ended),)


def test_commit_is_confirmed_even_if_worker_is_gone() -> None:
    state, actions = step(Prepared(lost=True), COMMITTED, ORDER, here(), 2.0)

    assert isinstance(state, Done)
    assert actions == (CloseAttempt(A), SendToCoordinator(state.ended))


def test_listen_timeout_releases_reservation() -> None:
    assert deadline_s(Listening(1.0), Limits(listen_max_s=60.0)) == 61.0
    assert deadline_s(Prepared(), Limits()) == float("inf")

    state, actions = step(Listening(1.0), DeadlinePassed(), ORDER, here(), 61.0)
    assert isinstance(state, AbortedLocally)
    assert DestroyVm(VM) in actions


def test_disk_open_failure_aborts_and_sends_reason_to_source() -> None:
    state, actions = step(
        OpeningDisks(), StorageFailed(A, "the volume is offline"), ORDER, here(), 2.0
    )

    assert isinstance(state, AbortedLocally)
    assert state.report.step is Step.STORAGE
    assert state.report.reason.endswith("disks of sql01: the volume is offline")
    assert SendToPeer(A, Abandoned(A, state.report.reason)) in actions


def test_reservation_is_resent_when_leader_connects() -> None:
    _, actions = step(Listening(1.0), LeaderConnected(), ORDER, here(), 2.0)

    (notification,) = actions
    assert isinstance(notification, SendToCoordinator)
    assert isinstance(notification.message, Reserved)


def test_target_waits_for_a_source_that_is_still_reading_its_hashes() -> None:
    state, _ = step(Listening(1.0), HashesProgressed(A), ORDER, here(), 50.0)

    assert deadline_s(state, Limits()) == 50.0 + Limits().listen_max_s
