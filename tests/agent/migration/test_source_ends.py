from dataclasses import replace

from agent.actions import (
    CloseAttempt,
    DestroyVm,
    SetHolds,
    Tell,
)
from agent.config import Limits
from agent.events import (
    PeerSaid,
)
from agent.migration.context import DeadlinePassed, LeaderHeard
from agent.migration.source import step
from agent.migration.source_states import (
    AwaitingState,
    Consenting,
    Copying,
    Deciding,
    Done,
    GivenUp,
    Leaving,
    OfTheEdge,
    OpeningStorage,
    deadline_s,
)
from protocol.messages import (
    Consented,
    Decided,
    Part,
    StateReceived,
    StorageOpened,
)
from protocol.names import Epoch, Hold
from tests.agent.ground import VM, here
from tests.agent.migration.test_source import (
    ABORTED,
    COMMITTED,
    EVENTS,
    ORDER,
    SWITCH,
    TOLD,
    TRIP,
    A,
    E,
)


def test_after_the_consent_nothing_but_the_decision_ends_it() -> None:
    state = Deciding(SWITCH)
    for event in EVENTS:
        if isinstance(event, Decided | OfTheEdge):
            continue
        after, actions = step(state, event, ORDER, here(holds=Hold.ATTEMPT), 2.0)
        assert isinstance(after, Deciding)
        assert not any(isinstance(action, SetHolds | DestroyVm) for action in actions)


def test_the_consent_is_told_again_to_a_leader_who_may_not_have_heard_it() -> None:
    _, actions = step(Deciding(SWITCH), LeaderHeard(), ORDER, here(), 2.0)

    (said,) = actions
    assert isinstance(said, Tell)
    assert isinstance(said.message, Consented)


def test_an_abort_after_the_consent_lets_the_guest_run_on_here() -> None:
    after, actions = step(Deciding(SWITCH), ABORTED, ORDER, here(holds=Hold.ATTEMPT), 1.5)

    assert actions[:2] == (SetHolds(VM, Epoch(5), Hold.NONE), CloseAttempt(A))
    assert isinstance(after, Done)
    assert after.ended.parts == (*SWITCH.parts, Part("commit", 0.5))


def test_a_consent_that_nobody_could_hear_is_not_given() -> None:
    opened = PeerSaid(A, StorageOpened(A))

    state, actions = step(OpeningStorage(SWITCH), opened, ORDER, here(linked=False), 1.1)
    assert (type(state), actions) == (Consenting, ())
    state, actions = step(state, LeaderHeard(), ORDER, here(), 1.2)
    assert isinstance(state, Deciding)


def test_memory_that_differs_is_never_handed_over() -> None:
    differs = PeerSaid(A, StateReceived(A, b"x", 0.0))

    state, actions = step(AwaitingState(SWITCH), differs, ORDER, here(holds=Hold.ATTEMPT), 1.1)

    assert isinstance(state, GivenUp)
    assert "memory differs" in state.told.reason
    assert SetHolds(VM, E, Hold.NONE) in actions


def test_without_a_digest_nothing_is_claimed_to_be_verified() -> None:
    blind = replace(SWITCH, digest=b"")
    same = PeerSaid(A, StateReceived(A, b"", 0.0))

    state, _ = step(AwaitingState(blind), same, ORDER, here(), 1.1)
    state, _ = step(state, PeerSaid(A, StorageOpened(A)), ORDER, here(), 1.2)
    state, _ = step(state, COMMITTED, ORDER, here(), 1.3)

    assert isinstance(state, Leaving)
    assert state.ended.verified is None


def test_a_guest_does_not_wait_for_ever_for_a_target_that_says_nothing() -> None:
    assert deadline_s(Copying(TRIP), Limits()) == float("inf")
    assert deadline_s(AwaitingState(SWITCH), Limits(switch_max_s=30.0)) == 31.0
    assert deadline_s(Deciding(SWITCH), Limits()) == float("inf"), "the decision has no deadline"

    state, actions = step(
        AwaitingState(SWITCH), DeadlinePassed(), ORDER, here(holds=Hold.ATTEMPT), 31.0
    )
    assert isinstance(state, GivenUp)
    assert SetHolds(VM, E, Hold.NONE) in actions


def test_a_target_that_speaks_out_of_turn_is_left() -> None:
    state, _ = step(Copying(TRIP), PeerSaid(A, StorageOpened(A)), ORDER, here(), 1.0)

    assert isinstance(state, GivenUp)
    assert state.told.reason == "The target said StorageOpened out of turn."


def test_giving_up_is_told_again_until_the_row_says_so() -> None:
    given_up = GivenUp(TOLD)

    _, actions = step(given_up, LeaderHeard(), ORDER, here(), 2.0)
    assert actions == (Tell(TOLD),)
    after, actions = step(given_up, ABORTED, ORDER, here(), 2.0)
    assert isinstance(after, Done)
    assert actions[0] == SetHolds(VM, Epoch(5), Hold.NONE)
