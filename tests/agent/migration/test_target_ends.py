from agent.actions import (
    CloseAttempt,
    CloseStorage,
    DestroyVm,
    SayToPeer,
    Tell,
)
from agent.config import Limits
from agent.events import (
    StorageFailed,
    VmDestroyed,
)
from agent.migration.context import DeadlinePassed, LeaderHeard
from agent.migration.target import step
from agent.migration.target_states import Done, GivenUp, Listening, Opening, Prepared, deadline_s
from protocol.messages import (
    Abandoned,
    Reserved,
)
from protocol.names import Hold, Step
from tests.agent.ground import VM, here
from tests.agent.migration.test_target import ABORTED, COMMITTED, ORDER, A


def test_an_abort_takes_everything_away_before_it_is_confirmed() -> None:
    state, actions = step(Prepared(), ABORTED, ORDER, here(holds=Hold.ATTEMPT), 2.0)
    assert actions == (CloseStorage(VM, A), CloseAttempt(A), DestroyVm(VM))

    state, actions = step(state, VmDestroyed(VM), ORDER, here(), 2.1)
    assert isinstance(state, Done)
    assert actions == (Tell(state.ended),)


def test_a_commit_of_a_vm_whose_worker_is_gone_is_confirmed_all_the_same() -> None:
    state, actions = step(Prepared(lost=True), COMMITTED, ORDER, here(), 2.0)

    assert isinstance(state, Done)
    assert actions == (CloseAttempt(A), Tell(state.ended))


def test_a_source_that_never_comes_does_not_keep_the_place_for_ever() -> None:
    assert deadline_s(Listening(1.0), Limits(listen_max_s=60.0)) == 61.0
    assert deadline_s(Prepared(), Limits()) == float("inf")

    state, actions = step(Listening(1.0), DeadlinePassed(), ORDER, here(), 61.0)
    assert isinstance(state, GivenUp)
    assert DestroyVm(VM) in actions


def test_disks_that_cannot_be_opened_end_it_in_a_sentence() -> None:
    state, actions = step(Opening(), StorageFailed(A, "the volume is offline"), ORDER, here(), 2.0)

    assert isinstance(state, GivenUp)
    assert state.told.step is Step.STORAGE
    assert state.told.reason == "The disks of sql01 could not be opened here: the volume is offline"
    assert SayToPeer(A, Abandoned(A, state.told.reason)) in actions


def test_the_reservation_is_told_again_to_a_new_leader() -> None:
    _, actions = step(Listening(1.0), LeaderHeard(), ORDER, here(), 2.0)

    (told,) = actions
    assert isinstance(told, Tell)
    assert isinstance(told.message, Reserved)
