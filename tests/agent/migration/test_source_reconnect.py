from dataclasses import replace

import pytest

from agent.actions import (
    Action,
    CloseAttempt,
    DestroyVm,
    Note,
    SayToPeer,
    SendRound,
    SetHolds,
    SetThrottle,
    Tell,
)
from agent.config import Limits
from agent.events import PeerLost, PeerSaid, RoundSent
from agent.migration.context import DeadlinePassed, LeaderHeard, VmLost
from agent.migration.reconnect_events import (
    AwaitSource,
    CopyBroke,
    Reconnect,
    Reconnected,
    SourceReturned,
)
from agent.migration.source import step
from agent.migration.source_reconnect import RESUMES_MAX
from agent.migration.source_states import (
    Copying,
    Done,
    GivenUp,
    Landing,
    Ready,
    Reconnecting,
    SendingLast,
    State,
    Switch,
    Trip,
    deadline_s,
)
from agent.migration.target import step as target_step
from agent.migration.target_states import AwaitingSource, Gathering, Receiving
from agent.migration.target_states import GivenUp as TargetGivenUp
from agent.migration.target_states import deadline_s as target_deadline_s
from agent.policies import Another
from protocol.messages import Progress, RoundEnded, RoundReceived
from protocol.names import Step
from tests.agent.ground import CSV, LAN, VM, here
from tests.agent.migration.test_source import ABORTED, MUCH, ORDER, A
from tests.agent.migration.test_target import DEVICE
from tests.agent.migration.test_target import ORDER as RESERVED

BROKE = CopyBroke(A, "it was reset")
ASKED = Another("Slow.", 3e6, 0.5)
TRIP = Trip(CSV, (MUCH,), asked=ASKED, throttle=0.5)


def of(kind: type, actions: tuple[Action, ...]) -> list[Action]:
    return [action for action in actions if isinstance(action, kind)]


@pytest.mark.parametrize(
    ("state", "number"),
    [(Copying(TRIP), 1), (Landing(TRIP, 1.0), 0), (Ready(TRIP, 1.0), 1)],
    ids=["on its way", "sent", "enough"],
)
def test_a_break_before_the_pause_lets_the_guest_run_and_the_round_go_on(
    state: State, number: int
) -> None:
    after, actions = step(state, BROKE, ORDER, here(), 2.0)

    assert isinstance(after, Reconnecting)
    assert actions[-1] == Reconnect(A, number, CSV)
    assert not of(SetHolds, actions)
    assert not of(CloseAttempt, actions)
    (note,) = of(Note, actions)
    assert isinstance(note, Note)
    assert note.level == "warning"

    after, actions = step(after, Reconnected(A, LAN), ORDER, here(), 3.5)
    assert isinstance(after, Copying)
    assert (after.trip.network, after.trip.stood_s) == (LAN, 1.5)
    assert actions[-1] == SendRound(A, number, 3_000_000)


def test_a_guest_loses_no_time_while_nothing_travels_and_as_much_as_before_afterwards() -> None:
    state, actions = step(Copying(TRIP), BROKE, ORDER, here(), 2.0)
    assert of(SetThrottle, actions) == [SetThrottle(VM, 0.0)]

    _, actions = step(state, Reconnected(A, LAN), ORDER, here(), 3.0)
    assert of(SetThrottle, actions) == [SetThrottle(VM, 0.5)]


def test_the_record_of_the_round_tells_how_it_went_on_and_that_of_the_next_does_not() -> None:
    state: State = Copying(Trip(CSV))
    for now, network in ((2.0, LAN), (4.0, CSV)):
        state, _ = step(state, BROKE, ORDER, here(), now)
        state, _ = step(state, Reconnected(A, network), ORDER, here(), now + 0.5)
    state, (ended,) = step(state, RoundSent(A, MUCH), ORDER, here(), 5.0)
    assert ended == SayToPeer(A, RoundEnded(A, 0, MUCH.pages))

    state, actions = step(state, PeerSaid(A, RoundReceived(A, 0, 64)), ORDER, here(), 5.1)

    told = actions[0]
    assert isinstance(told, Tell)
    assert isinstance(told.message, Progress)
    record = told.message.round
    assert record == replace(MUCH, resumed=2, stood_s=1.0, resumed_over=CSV)
    assert isinstance(state, Copying)
    assert (state.trip.resumed, state.trip.stood_s) == (0, 0.0)


def test_after_the_grace_time_the_guest_stays_and_nobody_waits() -> None:
    limits = Limits(resume_grace_s=4.0)
    state = Reconnecting(Trip(CSV), 2.0, "it was reset")
    assert deadline_s(state, limits) == 6.0

    after, actions = step(state, DeadlinePassed(), ORDER, here(limits=limits), 6.0)

    assert isinstance(after, GivenUp)
    assert "it was reset; no network led to it for 4 s" in after.told.reason
    assert of(CloseAttempt, actions) == [CloseAttempt(A)]
    assert after.told.step is Step.FIRST_ROUND


@pytest.mark.parametrize("end", [ABORTED, VmLost("it ended"), PeerLost(A, "turned away")], ids=str)
def test_what_else_ends_an_attempt_ends_it_while_it_reconnects(end: object) -> None:
    after, actions = step(Reconnecting(TRIP, 2.0), end, ORDER, here(), 3.0)  # type: ignore[arg-type]

    assert isinstance(after, GivenUp | Done)
    assert of(CloseAttempt, actions) == [CloseAttempt(A)]


def test_a_leader_that_is_heard_meanwhile_changes_nothing() -> None:
    state = Reconnecting(TRIP, 2.0)
    assert step(state, LeaderHeard(), ORDER, here(), 3.0) == (state, ())


def test_a_round_that_breaks_over_and_over_is_given_up() -> None:
    state: State = Copying(TRIP)
    for _ in range(RESUMES_MAX):
        state, _ = step(state, BROKE, ORDER, here(), 2.0)
        state, _ = step(state, Reconnected(A, LAN), ORDER, here(), 2.0)

    state, _ = step(state, BROKE, ORDER, here(), 2.0)

    assert isinstance(state, GivenUp)


def test_from_the_pause_on_a_break_ends_the_attempt() -> None:
    after, _ = step(SendingLast(Switch(TRIP, 1.0, 1.0)), BROKE, ORDER, here(), 2.0)

    assert isinstance(after, GivenUp)


# ---- the target


def test_the_target_keeps_its_place_and_counts_from_the_round_that_broke_off() -> None:
    state, actions = target_step(Receiving(2), CopyBroke(A, "reset"), RESERVED, here(), 2.0)
    assert (state, actions) == (AwaitingSource(2.0, "reset"), (AwaitSource(A),))

    state, actions = target_step(state, SourceReturned(A, 2), RESERVED, here(), 3.0)
    assert (state, actions) == (Receiving(1), ())


def test_a_place_that_no_source_comes_back_to_is_given_back() -> None:
    limits = Limits(resume_grace_s=4.0)
    state = AwaitingSource(2.0, "reset")
    assert target_deadline_s(state, limits) == 14.0

    after, actions = target_step(state, DeadlinePassed(), RESERVED, here(limits=limits), 14.0)

    assert isinstance(after, TargetGivenUp)
    assert of(DestroyVm, actions) == [DestroyVm(VM)]


def test_a_target_that_has_heard_of_the_pause_waits_for_nobody() -> None:
    after, _ = target_step(Gathering(DEVICE), CopyBroke(A, "reset"), RESERVED, here(), 2.0)

    assert isinstance(after, TargetGivenUp)
