"""On a long link, the source follows its policy while a round is in flight."""

from dataclasses import replace

import pytest

from agent.actions import SendRound, SendToPeer
from agent.events import PeerMessageReceived, RoundSent
from agent.migration.reconnect_events import ConnectionBroken, Reconnect
from agent.migration.round_clock import RoundClock, WrittenRound
from agent.migration.source import step
from agent.migration.source_states import AwaitingRoundAck, Copying, Pausing, PrecopyProgress
from protocol.messages import RoundReceived, RoundRecord
from tests.agent.builders import CSV, here
from tests.support.agent.migration_source import ORDER, A

FIRST = RoundRecord(
    round=0,
    pages=6400,
    zero_pages=0,
    wire_bytes=6400 * 4096,
    seconds=1.0,
    dirty_pages_at_end=3000,
    round_trip_s=0.1,
    overlap_s=0.1,
)
CONVERGED = replace(FIRST, round=1, dirty_pages_at_end=1)
SHORTEST = replace(FIRST, round=1, pages=300, seconds=0.1, dirty_pages_at_end=300)


def send(record, order=ORDER, **context):
    state = Copying(PrecopyProgress(CSV, (FIRST,) * record.round))
    return step(state, RoundSent(A, record), order, here(**context), 1.0)


def acknowledge(state, number, now):
    return step(state, PeerMessageReceived(A, RoundReceived(A, number, 0)), ORDER, here(), now)[0]


def test_next_round_does_not_wait_for_the_acknowledgement():
    _, actions = send(FIRST)

    assert SendRound(A, 1) in actions


@pytest.mark.parametrize(
    ("now", "seconds", "overlap_s"), [(1.13, 1.0, 0.13), (1.1, 1.0, 0.1), (1.06, 1.0, 0.06)]
)
def test_acknowledgement_corrects_the_round(now, seconds, overlap_s):
    (record,) = acknowledge(send(FIRST)[0], 0, now).precopy.rounds

    assert record.seconds == pytest.approx(seconds)
    assert record.overlap_s == pytest.approx(overlap_s)
    assert record.sending_s == pytest.approx(now - 0.1)


def test_time_of_a_late_scan_is_part_of_the_wait_for_the_acknowledgement():
    sent = RoundSent(A, FIRST, waited_s=0.05)
    state, _ = step(Copying(PrecopyProgress(CSV)), sent, ORDER, here(), 1.05)

    (record,) = acknowledge(state, 0, 1.13).precopy.rounds

    assert record.seconds + record.overlap_s == pytest.approx(1.13)


@pytest.mark.parametrize("late_s", [0.0, 0.03, 2.0])
def test_late_acknowledgement_counts_in_only_one_of_two_rounds(late_s):
    acknowledged_s = 1.1 + late_s
    ended_s = acknowledged_s + 0.5
    clock = RoundClock(0.1)
    clock.on_acknowledged(WrittenRound(0.0, 1.0, FIRST.wire_bytes), acknowledged_s)
    second = replace(FIRST, round=1, seconds=clock.duration_s(WrittenRound(1.0, 1.0, 0), ended_s))

    state = acknowledge(send(FIRST)[0], 0, acknowledged_s)
    state, _ = step(state, RoundSent(A, second), ORDER, here(), ended_s)

    rounds = state.precopy.rounds
    assert sum(record.seconds for record in rounds) == pytest.approx(ended_s)
    assert rounds[0].sending_s == pytest.approx(1.0 + late_s)


def test_pause_does_not_wait_and_the_target_is_not_told_that_the_next_round_is_the_last():
    state, actions = send(CONVERGED)

    assert isinstance(state, Pausing)
    assert not any(isinstance(action, SendToPeer) for action in actions)
    record = acknowledge(state, 1, 1.15).switchover.precopy.rounds[1]
    assert record.sending_s == pytest.approx(1.05)
    assert record.seconds == 1, "the rest has passed in the blackout"


@pytest.mark.parametrize(
    ("record", "policy", "linked"),
    [
        (replace(FIRST, dirty_pages_at_end=0), "2008r2", True),
        (replace(FIRST, round=1), "post-copy", True),
        (CONVERGED, "2008r2", False),
    ],
    ids=["unmeasured first round", "post-copy", "no leader"],
)
def test_some_decisions_wait_for_the_acknowledgement(record, policy, linked):
    state, _ = send(record, replace(ORDER, policy=policy), linked=linked)

    assert isinstance(state, AwaitingRoundAck)


def test_round_that_was_waited_for_includes_its_round_trip():
    state = acknowledge(send(replace(FIRST, dirty_pages_at_end=0))[0], 0, 1.12)
    (record,) = state.switchover.precopy.rounds

    assert record.seconds == pytest.approx(1.12)
    assert record.overlap_s == 0


def test_broken_connection_resumes_the_oldest_unacknowledged_round():
    in_flight, _ = send(FIRST)
    broken = ConnectionBroken(A, "reset")

    assert Reconnect(A, 0, CSV) in step(in_flight, broken, ORDER, here(), 1.05)[1]
    acknowledged = acknowledge(in_flight, 0, 1.1)
    assert Reconnect(A, 1, CSV) in step(acknowledged, broken, ORDER, here(), 1.2)[1]


@pytest.mark.parametrize("policy", ["2008r2", "downtime", "ramp:steps=1"])
def test_policy_stops_when_the_round_trip_keeps_rounds_from_shrinking(policy):
    state, _ = send(SHORTEST, replace(ORDER, policy=policy))

    assert "round trip of 100 ms" in state.switchover.precopy.stop_reason


@pytest.mark.parametrize("policy", ["auto-converge", "ramp"])
def test_policy_with_another_remedy_goes_on(policy):
    _, actions = send(SHORTEST, replace(ORDER, policy=policy))

    assert SendRound(A, 2) in actions
