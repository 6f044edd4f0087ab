from dataclasses import dataclass, replace
from typing import ClassVar

import hypothesis.strategies as st
import pytest
from hypothesis import given, settings

from agent.actions import (
    Action,
    CloseAttempt,
    DestroyVm,
    Log,
    SendRound,
    SendToCoordinator,
    SendToPeer,
    SetHolds,
    SetThrottle,
)
from agent.config import Limits
from agent.events import (
    Connected,
    GuestPaused,
    PeerLost,
    PeerMessageReceived,
    RoundProgressed,
    RoundSent,
)
from agent.migration import target, target_states
from agent.migration.context import (
    DeadlinePassed,
    IllegalEvent,
    LeaderConnected,
    NodeContext,
    VmLost,
)
from agent.migration.precopy import RESUMES_MAX, ask_policy
from agent.migration.reconnect_events import (
    AwaitSource,
    ConnectionBroken,
    Reconnect,
    Reconnected,
    SourceReconnected,
)
from agent.migration.source import begin, step
from agent.migration.source_states import (
    AbortedLocally,
    AwaitingDecision,
    AwaitingRoundAck,
    CleaningUp,
    Connecting,
    Copying,
    Done,
    Pausing,
    PrecopyProgress,
    ReadyToPause,
    Reconnecting,
    SendingLastPages,
    State,
    Switchover,
    current_throttle,
    deadline_s,
)
from agent.migration.target_states import AwaitingLastPages, AwaitingSource, Receiving
from agent.policies import BUILT_IN, Another, Decision, Policy, PostCopy, Seen
from protocol.messages import Progress, RoundEnded, RoundReceived, RoundRecord
from protocol.migration_options import MigrationOptions
from protocol.names import Hold, Step
from tests.agent.builders import CSV, LAN, VM, here
from tests.support.agent.migration_source import (
    ABORTED,
    BEFORE_CONSENT,
    COMMITTED,
    ENOUGH,
    EVENTS,
    MUCH,
    ORDER,
    STATES,
    A,
    E,
)
from tests.support.agent.migration_target import DEVICE
from tests.support.agent.migration_target import ORDER as RESERVED

AUTO = replace(ORDER, policy="auto-converge")
PAGES = 64


@dataclass(frozen=True)
class Wild(Policy):
    """A third-party policy that changes its decision after every round."""

    name: ClassVar[str] = "lab.wild"

    def first(self, seen: Seen) -> Another:
        return Another("At once.", throttle=0.1)

    def decide(self, seen: Seen) -> Decision:
        match len(seen.rounds) % 5:
            case 1:
                return Another("Slow.", 2e6, 0.5)
            case 2:
                return Another("Calm.")
            case 3:
                return Another("Hard.", 5e6, 0.99)
            case 4 if seen.left_pages > 50:
                return PostCopy("Somewhere else.")
        return Another("Again.", 1e9, 0.2)


SHELF = BUILT_IN.joined([Wild], {})


def at(**what: object) -> NodeContext:
    base = replace(here(limits=Limits(bound_rounds=8)), policies=SHELF)
    return replace(base, **what)  # type: ignore[arg-type]


def a_round(number: int, left: int = 60) -> RoundRecord:
    return replace(MUCH, round=number, dirty_pages_at_end=left)


def shares(actions: tuple[Action, ...]) -> list[float]:
    return [action.share for action in actions if isinstance(action, SetThrottle)]


def copied(order: object, rounds: int, left: int = 60) -> tuple[State, list[tuple[Action, ...]]]:
    """Run `rounds` rounds with `left` dirty pages each; return the state and actions."""
    assert isinstance(order, type(ORDER))
    state, actions = step(Connecting(), Connected(A, CSV), order, at(), 0.0)
    history = [actions]
    for number in range(rounds):
        state, _ = step(state, RoundSent(A, a_round(number, left)), order, at(), 1.0)
        landed = PeerMessageReceived(A, RoundReceived(A, number, PAGES))
        state, actions = step(state, landed, order, at(), 1.0)
        history.append(actions)
    return state, history


# ---- rounds


def test_guest_is_not_paused_without_leader_and_extra_round_follows_reconnect() -> None:
    alone = here(linked=False)
    landed = PeerMessageReceived(A, RoundReceived(A, 0, 64))

    state, actions = step(
        AwaitingRoundAck(PrecopyProgress(CSV, (ENOUGH,)), 1.0), landed, ORDER, alone, 1.0
    )
    assert isinstance(state, ReadyToPause)
    assert not any(isinstance(action, SetHolds) for action in actions)

    state, actions = step(state, LeaderConnected(), ORDER, here(), 6.0)
    assert isinstance(state, Copying)
    assert state.precopy.waited_s == 5.0
    assert actions == (SendRound(A, 1),)


def test_round_ack_arriving_before_round_sent_is_accepted() -> None:
    state, _ = step(
        Copying(PrecopyProgress(CSV)),
        PeerMessageReceived(A, RoundReceived(A, 0, 64)),
        ORDER,
        here(),
        1.0,
    )
    state, actions = step(state, RoundSent(A, MUCH), ORDER, here(), 1.1)

    assert isinstance(state, Copying)
    assert actions[-1] == SendRound(A, 1)


def test_progress_is_reported_during_round() -> None:
    first = Copying(PrecopyProgress(CSV))
    second = Copying(PrecopyProgress(CSV, (MUCH,)))

    for state, at, pages in ((first, Step.FIRST_ROUND, 7), (second, Step.ROUND, MUCH.pages + 7)):
        so_far = replace(MUCH, round=len(state.precopy.rounds), pages=7)
        after, actions = step(state, RoundProgressed(A, so_far), ORDER, here(), 1.0)

        assert after == Copying(replace(state.precopy, latest_progress=so_far))
        (action,) = actions
        assert isinstance(action, SendToCoordinator)
        assert isinstance(action.message, Progress)
        assert (action.message.step, action.message.pages_sent) == (at, pages)


# ---- rate


def test_round_rate_is_minimum_of_policy_rate_and_migration_limit() -> None:
    for limit, rate in ((0, 12_500_000), (50_000_000, 12_500_000), (5_000_000, 5_000_000)):
        order = replace(ORDER, policy="clark", options=MigrationOptions(rate_bytes_per_s=limit))

        _, actions = step(Connecting(), Connected(A, CSV), order, at(), 0.0)

        assert actions[-1] == SendRound(A, 0, rate)


def test_round_rate_is_capped_by_limit_of_chosen_network() -> None:
    order = replace(ORDER, policy="clark", rates=((CSV, 2_000_000), (LAN, 1_048_576)))

    _, actions = step(Connecting(), Connected(A, CSV), order, at(), 0.0)

    assert actions[-1] == SendRound(A, 0, 2_000_000)


def test_migration_rate_limit_applies_when_policy_sets_none() -> None:
    limited = replace(ORDER, options=MigrationOptions(rate_bytes_per_s=5_000_000))

    for order, rate in ((ORDER, 0), (limited, 5_000_000)):
        _, history = copied(order, 1)
        assert [actions[-1] for actions in history] == [
            SendRound(A, 0, rate),
            SendRound(A, 1, rate),
        ]


def test_round_after_waiting_for_leader_uses_policy_rate_and_throttle() -> None:
    asked = Another("Slow.", 3e6, 0.5)
    waiting = ReadyToPause(PrecopyProgress(CSV, (MUCH,), decision=asked), since_s=1.0)

    state, actions = step(waiting, LeaderConnected(), ORDER, at(), 2.0)

    assert isinstance(state, Copying)
    assert shares(actions) == [0.5]
    assert actions[-1] == SendRound(A, 1, 3_000_000)


# ---- throttle


def test_the_throttle_follows_the_policy_and_each_change_is_noted_with_its_reason() -> None:
    state, history = copied(AUTO, 4)

    assert [shares(actions) for actions in history] == [[], [], [0.2], [], [0.3]]
    assert current_throttle(state) == 0.3
    (note,) = (action for action in history[2] if isinstance(action, Log))
    assert note.text.endswith("The guest is throttled by 20 %.")


def test_throttle_is_released_right_after_pause() -> None:
    state, _ = copied(AUTO, 4)
    state, _ = step(state, RoundSent(A, a_round(4, left=1)), AUTO, at(), 1.0)

    after, actions = step(
        state, PeerMessageReceived(A, RoundReceived(A, 4, PAGES)), AUTO, at(), 1.0
    )

    assert isinstance(after, Pausing)
    assert actions[-2:] == (SetHolds(VM, E, Hold.ATTEMPT), SetThrottle(VM, 0.0)), "the pause first"


def test_throttle_is_released_while_waiting_for_leader() -> None:
    state, _ = copied(AUTO, 4)
    state, _ = step(state, RoundSent(A, a_round(4, left=1)), AUTO, at(), 1.0)
    landed = PeerMessageReceived(A, RoundReceived(A, 4, PAGES))

    after, actions = step(state, landed, AUTO, at(has_leader=False), 1.0)
    assert isinstance(after, ReadyToPause)
    assert shares(actions) == [0.0]

    _, actions = step(after, LeaderConnected(), AUTO, at(), 9.0)
    assert shares(actions) == [0.3]


@pytest.mark.parametrize("end", [PeerLost(A, "reset"), ABORTED], ids=["lost link", "cancelled"])
@pytest.mark.parametrize("rounds", [2, 4])
def test_throttle_is_released_on_peer_loss_or_abort(end: object, rounds: int) -> None:
    state, _ = copied(AUTO, rounds)

    after, actions = step(state, end, AUTO, at(), 2.0)  # type: ignore[arg-type]

    assert isinstance(after, AbortedLocally | Done)
    assert shares(actions) == [0.0]


def test_guest_is_throttled_only_in_copying_states() -> None:
    """After any event in any state, the commanded throttle matches the state's."""
    for state in STATES:
        for event in EVENTS:
            for place in (at(), at(has_leader=False), at(holds=Hold.ATTEMPT)):
                try:
                    after, actions = step(state, event, ORDER, place, 2.0)
                except IllegalEvent:
                    continue
                ordered = shares(actions) or [current_throttle(state)]
                lost = (
                    isinstance(after, AbortedLocally) and after.lost
                )  # no guest is left to be slow
                assert current_throttle(after) == ordered[-1] or lost
                if not isinstance(after, Copying | AwaitingRoundAck):
                    assert current_throttle(after) == 0.0


@settings(max_examples=300, deadline=None)
@given(
    policy=st.sampled_from([*BUILT_IN.known, "lab.wild"]),
    moves=st.lists(st.tuples(st.integers(0, 99), st.integers(0, 64)), max_size=60),
)
def test_random_event_sequence_ends_with_unthrottled_guest(
    policy: str, moves: list[tuple[int, int]]
) -> None:
    order = replace(ORDER, policy=policy)
    state, actions = begin(order, at())
    throttle = 0.0
    for chance, left in [*moves, (99, 0)]:
        event = likely(state, chance, left)
        place = (
            at(holds=Hold.ATTEMPT) if isinstance(state, Pausing) else at(has_leader=chance % 7 > 0)
        )
        try:
            state, actions = step(state, event, order, place, 1.0)  # type: ignore[arg-type]
        except IllegalEvent:
            continue
        throttle = 0.0 if isinstance(event, VmLost) else [throttle, *shares(actions)][-1]
        if not isinstance(state, AbortedLocally | Done):
            assert throttle == current_throttle(state)
        elif not (isinstance(state, AbortedLocally) and state.lost):
            assert throttle == 0.0
        if not isinstance(state, Copying | AwaitingRoundAck):
            assert current_throttle(state) == 0.0


def likely(state: State, chance: int, left: int) -> object:
    """Return the expected next event, sometimes an arbitrary one; 99 ends the attempt."""
    if chance == 99:
        return ABORTED if not isinstance(state, CleaningUp) else COMMITTED
    if chance >= 90:
        return EVENTS[chance * 7 % len(EVENTS)]
    match state:
        case Connecting():
            return Connected(A, CSV)
        case Copying(progress):
            return RoundSent(A, a_round(len(progress.rounds), left))
        case AwaitingRoundAck(progress):
            return PeerMessageReceived(A, RoundReceived(A, len(progress.rounds) - 1, PAGES))
        case ReadyToPause():
            return LeaderConnected()
        case Pausing():
            return GuestPaused(VM, 9, 0.001)
        case AwaitingDecision():
            return COMMITTED
    return EVENTS[chance % len(EVENTS)]


# ---- what a policy may not do


class Breaks(Policy):
    name = "lab.breaks"

    def decide(self, seen: Seen) -> Decision:
        raise KeyError("rounds")


class BreaksFirst(Breaks):
    name = "lab.breaks-first"

    def first(self, seen: Seen) -> Another:
        raise KeyError("transfer_options")


def test_policy_exception_aborts_attempt_and_releases_throttle() -> None:
    place = at(policies=BUILT_IN.joined([Breaks, BreaksFirst], {}))
    for policy, rounds in (("lab.breaks", 1), ("lab.breaks-first", 0)):
        order = replace(ORDER, policy=policy)
        state, event = (
            AwaitingRoundAck(PrecopyProgress(CSV, (MUCH,), throttle=0.5)),
            PeerMessageReceived(A, RoundReceived(A, 0, 1)),
        )
        if not rounds:
            state, event = Connecting(), Connected(A, CSV)  # type: ignore[assignment]

        after, actions = step(state, event, order, place, 1.0)

        assert isinstance(after, AbortedLocally)
        assert after.report.reason.startswith(f"The migration policy {policy!r} failed ")
        assert shares(actions) == ([0.0] if rounds else [])


class ThinksAgain(Policy):
    name = "lab.thinks-again"
    made = 0

    def __init__(self) -> None:
        type(self).made += 1
        if self.made > 1:
            raise ValueError("not twice")

    def decide(self, seen: Seen) -> Decision:
        return Another("more")


def test_policy_constructor_failure_mid_attempt_aborts_attempt() -> None:
    registry = BUILT_IN.joined([ThinksAgain], {})
    order = replace(ORDER, policy="lab.thinks-again")
    assert registry.why_not("lab.thinks-again") is None

    after, _ = step(Connecting(), Connected(A, CSV), order, at(policies=registry), 1.0)

    assert isinstance(after, AbortedLocally)
    assert after.report.reason.endswith("': not twice.")


def test_requested_downtime_overrides_node_limit_in_policy() -> None:
    order = replace(ORDER, options=MigrationOptions(downtime_s=0.3))
    roomy = Limits(blackout_max_s=0.01)

    # 60 pages travel in 0.1 s: within what was asked for, and not within the node's own limit.
    asked = ask_policy(PrecopyProgress(CSV, (MUCH,)), order, replace(at(), limits=roomy))
    usual = ask_policy(PrecopyProgress(CSV, (MUCH,)), ORDER, replace(at(), limits=roomy))

    assert isinstance(usual, Another)
    assert not isinstance(asked, Another)


def test_round_ack_latency_affects_stop_decision() -> None:
    # 50 pages left of 64 that took 0.1 s: 0.08 s. In 0.05 s on the way the guest writes 25 more.
    order = replace(ORDER, options=MigrationOptions(downtime_s=0.1))
    for lag_s, kind in ((0.0, Pausing), (0.05, Copying)):
        state = AwaitingRoundAck(PrecopyProgress(CSV, (a_round(0, 50),)), since_s=1.0)
        landed = PeerMessageReceived(A, RoundReceived(A, 0, PAGES))

        after, _ = step(state, landed, order, at(), 1.0 + lag_s)

        assert isinstance(after, kind)


def test_unthrottled_states_report_zero_throttle() -> None:
    assert all(current_throttle(state) == 0.0 for state in BEFORE_CONSENT)


# ---- Resuming a round after its connection broke

BROKE = ConnectionBroken(A, "it was reset")
ASKED = Another("Slow.", 3e6, 0.5)
PROGRESS = PrecopyProgress(CSV, (MUCH,), decision=ASKED, throttle=0.5)


def of(kind: type, actions: tuple[Action, ...]) -> list[Action]:
    return [action for action in actions if isinstance(action, kind)]


@pytest.mark.parametrize(
    ("state", "number"),
    [
        (Copying(PROGRESS), 1),
        (AwaitingRoundAck(PROGRESS, 1.0), 0),
        (ReadyToPause(PROGRESS, 1.0), 1),
    ],
    ids=["on its way", "sent", "enough"],
)
def test_connection_break_before_pause_reconnects_and_resumes_round(
    state: State, number: int
) -> None:
    after, actions = step(state, BROKE, ORDER, here(), 2.0)

    assert isinstance(after, Reconnecting)
    assert actions[-1] == Reconnect(A, number, CSV)
    assert not of(SetHolds, actions)
    assert not of(CloseAttempt, actions)
    (note,) = of(Log, actions)
    assert isinstance(note, Log)
    assert note.level == "warning"

    after, actions = step(after, Reconnected(A, LAN), ORDER, here(), 3.5)
    assert isinstance(after, Copying)
    assert (after.precopy.network, after.precopy.stalled_s) == (LAN, 1.5)
    assert actions[-1] == SendRound(A, number, 3_000_000)


def test_throttle_is_released_while_reconnecting_and_restored_afterwards() -> None:
    state, actions = step(Copying(PROGRESS), BROKE, ORDER, here(), 2.0)
    assert of(SetThrottle, actions) == [SetThrottle(VM, 0.0)]

    _, actions = step(state, Reconnected(A, LAN), ORDER, here(), 3.0)
    assert of(SetThrottle, actions) == [SetThrottle(VM, 0.5)]


def test_round_record_reports_reconnects_and_counters_reset_for_next_round() -> None:
    state: State = Copying(PrecopyProgress(CSV))
    for now, network in ((2.0, LAN), (4.0, CSV)):
        state, _ = step(state, BROKE, ORDER, here(), now)
        state, _ = step(state, Reconnected(A, network), ORDER, here(), now + 0.5)
    state, (ended,) = step(state, RoundSent(A, MUCH), ORDER, here(), 5.0)
    assert ended == SendToPeer(A, RoundEnded(A, 0, MUCH.pages))

    state, actions = step(
        state, PeerMessageReceived(A, RoundReceived(A, 0, 64)), ORDER, here(), 5.1
    )

    action = actions[0]
    assert isinstance(action, SendToCoordinator)
    assert isinstance(action.message, Progress)
    record = action.message.round
    assert record == replace(MUCH, resumed=2, stalled_s=1.0, resumed_over=CSV)
    assert isinstance(state, Copying)
    assert (state.precopy.reconnects, state.precopy.stalled_s) == (0, 0.0)


def test_reconnect_timeout_aborts_attempt() -> None:
    limits = Limits(resume_grace_s=4.0)
    state = Reconnecting(PrecopyProgress(CSV), 2.0, "it was reset")
    assert deadline_s(state, limits) == 6.0

    after, actions = step(state, DeadlinePassed(), ORDER, here(limits=limits), 6.0)

    assert isinstance(after, AbortedLocally)
    assert "it was reset; could not reconnect on any network within 4 s" in after.report.reason
    assert of(CloseAttempt, actions) == [CloseAttempt(A)]
    assert after.report.step is Step.FIRST_ROUND


@pytest.mark.parametrize("end", [ABORTED, VmLost("it ended"), PeerLost(A, "turned away")], ids=str)
def test_abort_vm_loss_or_peer_loss_ends_attempt_while_reconnecting(end: object) -> None:
    after, actions = step(Reconnecting(PROGRESS, 2.0), end, ORDER, here(), 3.0)  # type: ignore[arg-type]

    assert isinstance(after, AbortedLocally | Done)
    assert of(CloseAttempt, actions) == [CloseAttempt(A)]


def test_leader_connect_while_reconnecting_changes_nothing() -> None:
    state = Reconnecting(PROGRESS, 2.0)
    assert step(state, LeaderConnected(), ORDER, here(), 3.0) == (state, ())


def test_attempt_aborts_after_too_many_reconnects_in_one_round() -> None:
    state: State = Copying(PROGRESS)
    for _ in range(RESUMES_MAX):
        state, _ = step(state, BROKE, ORDER, here(), 2.0)
        state, _ = step(state, Reconnected(A, LAN), ORDER, here(), 2.0)

    state, _ = step(state, BROKE, ORDER, here(), 2.0)

    assert isinstance(state, AbortedLocally)


def test_connection_break_after_pause_aborts_attempt() -> None:
    after, _ = step(SendingLastPages(Switchover(PROGRESS, 1.0, 1.0)), BROKE, ORDER, here(), 2.0)

    assert isinstance(after, AbortedLocally)


# ---- the target


def test_target_keeps_reservation_and_resumes_at_interrupted_round() -> None:
    state, actions = target.step(Receiving(2), ConnectionBroken(A, "reset"), RESERVED, here(), 2.0)
    assert (state, actions) == (AwaitingSource(2.0, "reset"), (AwaitSource(A),))

    state, actions = target.step(state, SourceReconnected(A, 2), RESERVED, here(), 3.0)
    assert (state, actions) == (Receiving(1), ())


def test_target_releases_reservation_when_source_does_not_reconnect() -> None:
    limits = Limits(resume_grace_s=4.0)
    state = AwaitingSource(2.0, "reset")
    assert target_states.deadline_s(state, limits) == 14.0

    after, actions = target.step(state, DeadlinePassed(), RESERVED, here(limits=limits), 14.0)

    assert isinstance(after, target_states.AbortedLocally)
    assert of(DestroyVm, actions) == [DestroyVm(VM)]


def test_target_aborts_on_connection_break_after_device_state() -> None:
    after, _ = target.step(
        AwaitingLastPages(DEVICE), ConnectionBroken(A, "reset"), RESERVED, here(), 2.0
    )

    assert isinstance(after, target_states.AbortedLocally)
