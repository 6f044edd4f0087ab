import itertools
from typing import get_args

import pytest

from coordinator.migration.machine import (
    Closed,
    CommitRefused,
    CommitRequested,
    Deciding,
    DecisionWritten,
    Event,
    PeerFinished,
    PeerGaveUp,
    PeerLeft,
    PeerReconnected,
    PeerReport,
    Reconciling,
    Reserving,
    SendDecision,
    SendMigrate,
    SendReserve,
    Settled,
    SourceProgressed,
    State,
    TargetReserved,
    TimePassed,
    Transferring,
    WriteAbort,
    WriteClosed,
    WriteCommit,
    has_reached,
    step,
)
from protocol.messages import AttemptReport
from protocol.names import (
    AttemptId,
    Decision,
    Epoch,
    Step,
    VmName,
)


def report(at: Step, is_source: bool = True, consented: bool = False) -> AttemptReport:
    return AttemptReport(AttemptId(1), VmName("sql01"), Epoch(1), is_source, at, consented)


COPYING = report(Step.ROUND)
WAITING = report(Step.COMMIT, consented=True)
FILLING = report(Step.FIRST_ROUND, is_source=False)
PREPARED = report(Step.STORAGE, is_source=False)

STATES: list[State] = [
    Reserving(10.0),
    Transferring(),
    Transferring(has_progress=True),
    Deciding(commit=True),
    Deciding(commit=False),
    Settled(Decision.COMMITTED),
    Settled(Decision.ABORTED, source_ended=True),
    Settled(Decision.ABORTED, source_ended=True, target_ended=True),
    Reconciling(10.0),
    Reconciling(10.0, source=PeerReport(True, WAITING)),
    Reconciling(10.0, source=PeerReport(True, COPYING)),
    Reconciling(10.0, target=PeerReport(True, PREPARED)),
    Reconciling(10.0, target=PeerReport(True, None)),
    Closed(),
]
EVENTS: list[Event] = [
    TargetReserved(),
    SourceProgressed(),
    CommitRequested(),
    *(PeerGaveUp(is_source, "it broke") for is_source in (True, False)),
    *(PeerLeft(is_source, "it left") for is_source in (True, False)),
    *(PeerReconnected(True, said) for said in (None, COPYING, WAITING)),
    *(PeerReconnected(False, said) for said in (None, FILLING, PREPARED)),
    TimePassed(5.0),
    TimePassed(20.0),
    *(DecisionWritten(decision) for decision in (Decision.COMMITTED, Decision.ABORTED)),
    CommitRefused("the target left"),
    *(PeerFinished(is_source) for is_source in (True, False)),
]


def test_sample_lists_cover_every_state_and_event_type() -> None:
    assert {type(state) for state in STATES} == set(get_args(State))
    assert {type(event) for event in EVENTS} == set(get_args(Event))


def test_invariants_hold_for_every_state_and_event() -> None:
    for state, event in itertools.product(STATES, EVENTS):
        check_step(state, event)


def check_step(state: State, event: Event) -> None:
    after, orders = step(state, event)

    kinds = {type(order) for order in orders}
    # Nobody is told a decision that is not written.
    if SendDecision in kinds:
        assert isinstance(after, Settled)
        written = after.decision
        assert all(o.decision is written for o in orders if isinstance(o, SendDecision))
    # A commit is only ever asked for on the source's consent.
    if WriteCommit in kinds:
        consented = isinstance(event, CommitRequested) or (
            isinstance(state, Reconciling)
            and (state.source.report == WAITING or event == PeerReconnected(True, WAITING))
        )
        assert consented, (state, event)
        assert after == Deciding(commit=True)
    # An end that may have consented is never told to go on by anything but the store.
    if isinstance(state, Deciding):
        assert isinstance(after, Deciding | Settled)
    # What is settled stays as it was decided.
    if isinstance(state, Settled):
        assert isinstance(after, Settled)
        assert after.decision is state.decision
    if isinstance(state, Closed):
        assert after == state
        assert orders == ()
    if WriteClosed in kinds:
        assert isinstance(after, Settled)
        assert after.source_ended
        assert after.target_ended
    if WriteAbort in kinds:
        assert after == Deciding(commit=False)
        assert not isinstance(state, Settled)


def test_a_migration_goes_through_its_steps_in_order() -> None:
    state: State = Reserving(10.0)
    steps: list[tuple[Event, tuple[object, ...]]] = [
        (TargetReserved(), (SendMigrate(),)),
        (SourceProgressed(), ()),
        (CommitRequested(), (WriteCommit(),)),
        (
            DecisionWritten(Decision.COMMITTED),
            (SendDecision(False, Decision.COMMITTED), SendDecision(True, Decision.COMMITTED)),
        ),
        (PeerFinished(True), ()),
        (PeerFinished(False), (WriteClosed(),)),
    ]
    for event, orders in steps:
        state, given = step(state, event)
        assert given == orders, event


def test_abort_decision_is_sent_to_source_first() -> None:
    _, orders = step(Deciding(commit=False), DecisionWritten(Decision.ABORTED))

    assert orders[0] == SendDecision(True, Decision.ABORTED)


def test_a_target_that_does_not_reserve_in_time_ends_the_attempt() -> None:
    assert step(Reserving(10.0), TimePassed(9.9)) == (Reserving(10.0), ())
    after, orders = step(Reserving(10.0), TimePassed(10.0))
    assert after == Deciding(commit=False)
    assert isinstance(orders[0], WriteAbort)


def test_reserve_and_migrate_are_resent_on_reconnect() -> None:
    assert step(Reserving(10.0), PeerReconnected(False, None))[1] == (SendReserve(),)
    assert step(Transferring(), PeerReconnected(True, None))[1] == (SendMigrate(),)


def test_attempt_aborts_if_source_reconnects_without_it_after_progress() -> None:
    after, orders = step(Transferring(has_progress=True), PeerReconnected(True, None))

    assert after == Deciding(commit=False)
    assert isinstance(orders[0], WriteAbort)


def test_decision_is_resent_to_peer_that_has_not_finished() -> None:
    state = Settled(Decision.ABORTED, source_ended=True)

    assert step(state, TimePassed(1.0))[1] == (SendDecision(False, Decision.ABORTED),)
    assert step(state, PeerReconnected(True, None))[1] == ()
    assert step(state, PeerReconnected(False, FILLING))[1] == (
        SendDecision(False, Decision.ABORTED),
    )


SOURCE_WORDS = {"silent": None, "none": PeerReport(True, None)} | {
    "copying": PeerReport(True, COPYING),
    "consented": PeerReport(True, WAITING),
}
TARGET_WORDS = {"silent": None, "none": PeerReport(True, None)} | {
    "filling": PeerReport(True, FILLING),
    "prepared": PeerReport(True, PREPARED),
}
GOES_ON = {("copying", "filling"), ("copying", "prepared")}
COMMITS = {("consented", "prepared")}


@pytest.mark.parametrize("source", SOURCE_WORDS)
@pytest.mark.parametrize("target", TARGET_WORDS)
def test_new_leader_resolves_open_attempt_after_both_reports_or_timeout(
    source: str, target: str
) -> None:
    state: State = Reconciling(10.0)
    orders: tuple[object, ...] = ()
    for is_source, word in ((True, SOURCE_WORDS[source]), (False, TARGET_WORDS[target])):
        if word is not None:
            assert isinstance(state, Reconciling)
            state, orders = step(state, PeerReconnected(is_source, word.report))
    if "silent" in (source, target):
        assert isinstance(state, Reconciling), "nothing is decided before both were heard"
        state, orders = step(state, TimePassed(10.0))

    if (source, target) in COMMITS:
        assert orders == (WriteCommit(),)
    elif (source, target) in GOES_ON:
        assert (state, orders) == (Transferring(has_progress=True), ())
    else:
        assert isinstance(orders[0], WriteAbort)


def test_resent_commit_request_counts_as_source_report() -> None:
    state, orders = step(Reconciling(10.0), CommitRequested())
    assert orders == ()

    _, orders = step(state, PeerReconnected(False, PREPARED))
    assert orders == (WriteCommit(),)


def test_steps_compare_by_sequence_not_by_name() -> None:
    assert has_reached(Step.STORAGE, Step.LAST_PAGES)
    assert not has_reached(Step.LAST_PAGES, Step.STORAGE)
