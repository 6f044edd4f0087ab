"""Acquiring the witness, on need or on request, and every event in every state."""

from dataclasses import replace

import pytest

from agent.actions import ReadWitness, WriteWitness
from agent.events import WitnessEvent, WitnessFailed, WitnessRead, WitnessWritten
from agent.membership.heartbeat import LeaseSnapshot
from agent.membership.lease import NEVER
from agent.witness.record import NO_HOLDER
from agent.witness.voter import RESTART_INTERVAL_S, RESULT_TIMEOUT_S, WitnessVoter
from protocol.names import (
    ClusterId,
    Witness,
    WitnessKind,
    WitnessState,
)
from tests.agent.builders import CLUSTER, TIMING, incarnation_of
from tests.agent.witness.voter_harness import (
    ALONE,
    EXPIRES,
    SHARE,
    USABLE,
    A,
    B,
    C,
    VoterHarness,
    bench,
    lease_snapshot,
    record,
    view,
    votes,
)

# ---- taking


def test_free_witness_is_acquired_immediately_when_vote_is_needed() -> None:
    it = bench()
    assert it.state() is WitnessState.UNKNOWN

    it.reads(0, None)
    assert it.state() is WitnessState.CONTENDING
    taken = it.writes()

    assert (taken.version, taken.record.holder, taken.record.view) == (0, incarnation_of("a"), 1)
    assert it.now == 100.0
    assert it.state() is WitnessState.HELD
    assert it.it.usable_until_s == 100.0 + USABLE
    assert it.it.has_acknowledged(view())


def test_node_with_quorum_only_reads_witness() -> None:
    it = bench()

    it.reads(3, record(), lease_snapshot(B))

    assert it.state() is WitnessState.FREE
    assert it.it.next_s == 101.0
    it.reads(3, record(), lease_snapshot(B))
    assert it.it.usable_until_s == NEVER


def test_a_held_witness_is_taken_only_when_its_record_has_not_changed_for_long_enough() -> None:
    it = bench()
    it.reads(5, record(incarnation_of("b")))
    assert it.state() is WitnessState.CONTENDING

    while it.it.next_s < 100.0 + EXPIRES:
        it.reads(5, record(incarnation_of("b")))
        assert it.it.usable_until_s == NEVER

    assert it.it.next_s == 100.0 + EXPIRES
    assert it.writes().version == 5
    assert it.it.usable_until_s == 100.0 + EXPIRES + USABLE


def test_observed_renewal_restarts_expiry_wait() -> None:
    it = bench()
    it.reads(5, record(incarnation_of("b")))
    it.reads(6, record(incarnation_of("b")))

    while it.it.next_s < 101.0 + EXPIRES:
        it.reads(6, record(incarnation_of("b")))

    assert it.it.next_s == 101.0 + EXPIRES


def test_node_with_higher_name_delays_acquisition() -> None:
    it = VoterHarness()
    it.it = WitnessVoter(B, incarnation_of("b"), CLUSTER, None, TIMING)
    it.it.adopt_view(view(), CLUSTER, 100.0)
    near = LeaseSnapshot(0.0, frozenset({B}), False, (A, C), NEVER)

    it.reads(0, None, near)

    assert it.it.next_s == 101.0, "one delay later than a would"


def test_loser_of_write_race_rereads_witness() -> None:
    it = bench()
    it.reads(0, None)

    it.writes(ok=False)

    assert it.it.usable_until_s == NEVER
    it.reads(1, record(incarnation_of("b")))
    assert it.it.next_s == 101.0


def test_timed_out_write_gives_no_vote_even_if_applied() -> None:
    it = bench()
    it.reads(0, None)
    operation = it.one(100.0)

    it.it.on_failed(WitnessFailed("it hangs", operation.started_at), 104.0)
    assert it.state() is WitnessState.UNREACHABLE
    assert isinstance(operation, WriteWitness)
    it.reads(1, operation.record)
    assert it.it.usable_until_s == NEVER

    again = it.writes()
    assert again.version == 1
    assert it.it.usable_until_s == again.started_at + USABLE


def test_write_result_after_timeout_is_ignored() -> None:
    it = bench()
    it.reads(0, None)
    operation = it.one(100.0)
    it.it.on_failed(WitnessFailed("it hangs", operation.started_at), 104.0)

    it.it.on_written(WitnessWritten(0, True, operation.started_at), 105.0)

    assert it.it.usable_until_s == NEVER


def test_operation_is_retried_when_its_result_is_lost() -> None:
    it = bench()
    it.one(100.0)

    assert it.due(101.0) == []
    assert it.it.next_s == 100.0 + RESULT_TIMEOUT_S
    assert it.due(100.0 + RESULT_TIMEOUT_S) != []


def test_contender_backs_off_after_arbitration_timeout() -> None:
    it = bench()
    version = 1
    while it.now < 100.0 + TIMING.arbitration_max_s:
        it.reads(version, record(incarnation_of("b")))
        version += 1
    assert it.state() is WitnessState.OTHER
    gave_up_s = it.now

    it.reads(version, record(NO_HOLDER))
    assert it.state() is WitnessState.FREE, "it rests"
    while it.it.next_s < gave_up_s + RESTART_INTERVAL_S:
        it.reads(version, record(NO_HOLDER))
    assert it.writes().started_at == gave_up_s + RESTART_INTERVAL_S


def test_another_clusters_witness_is_not_touched() -> None:
    it = bench()
    operation = it.one(100.0)

    reason = it.it.on_read(
        WitnessRead(4, record(cluster=ClusterId("c2")), operation.started_at), 100.0
    )

    assert reason == "it belongs to cluster c2"
    assert it.state() is WitnessState.UNREACHABLE
    assert isinstance(it.one(101.0), ReadWitness)


def test_disk_released_by_other_cluster_is_acquired_with_fresh_record() -> None:
    disk = Witness("d", WitnessKind.DISK, "/d")
    given_up, in_use = votes(7, None), votes(7, disk)
    other = replace(record(number=9, index=7, cluster=ClusterId("c2")), copy=given_up)

    it = VoterHarness(view(config=votes(witness=disk)))
    it.reads(4, other)
    taken = it.writes().record
    assert (taken.cluster, taken.view, taken.index) == (CLUSTER, 1, 1), "nothing of theirs is kept"

    for kept in (replace(other, copy=in_use), replace(other, holder=incarnation_of("z"))):
        it = VoterHarness(view(config=votes(witness=disk)))
        it.reads(4, kept)
        assert it.state() is WitnessState.UNREACHABLE


def test_a_witness_that_was_emptied_is_waited_for_as_if_it_were_held() -> None:
    it = bench()
    it.reads(5, record(incarnation_of("b")))

    it.reads(0, None)

    assert it.state() is WitnessState.CONTENDING
    while it.it.next_s < 101.0 + EXPIRES:
        it.reads(0, None)
    assert it.writes().version == 0


# ---- asked by a coordinator


def test_requested_acquire_works_without_view_but_vote_needs_one() -> None:
    it = VoterHarness()
    assert it.it.next_s == float("inf")

    it.it.request_acquire(votes(), CLUSTER, 100.0)
    it.takes()

    assert it.state() is WitnessState.HELD
    assert it.it.usable_until_s == NEVER, "there is no view to promise it in"
    it.it.adopt_view(view(), CLUSTER, 100.5)
    assert it.it.usable_until_s == 100.0 + USABLE


def test_acquire_request_with_older_vote_config_is_ignored() -> None:
    it = VoterHarness(known=votes(3))

    it.it.request_acquire(votes(2), CLUSTER, 100.0)
    it.reads(0, None)

    assert it.state() is WitnessState.FREE
    status = it.it.status(100.0)
    assert status is not None
    assert status.index == 3


def test_a_witness_of_a_newer_configuration_is_not_taken_for_an_older_one() -> None:
    it = VoterHarness()
    it.it.request_acquire(votes(2), CLUSTER, 100.0)

    it.reads(9, record(NO_HOLDER, 8, 3))

    assert it.state() is WitnessState.FREE
    status = it.it.status(100.0)
    assert status is not None
    assert (status.newest_index, status.newest_view) == (3, 8)


def test_requested_vote_config_is_dropped_after_arbitration_timeout() -> None:
    other = Witness("v", WitnessKind.SHARE, "/v")
    it = bench()
    it.reads(2, record(), lease_snapshot(B))

    it.it.request_acquire(votes(2, other), CLUSTER, 100.5)
    it.reads(0, None, lease_snapshot(B))
    assert it.state() is WitnessState.CONTENDING
    while it.now < 100.5 + TIMING.arbitration_max_s:
        operation = it.one(it.it.next_s, lease_snapshot(B))
        it.it.on_failed(WitnessFailed("away", operation.started_at), it.now)

    operation = it.one(it.it.next_s, lease_snapshot(B))
    assert operation.witness == SHARE, "the witness of the view that it lives by"


# ---- every state meets every event


def in_state(state: WitnessState) -> VoterHarness:
    it = bench()
    match state:
        case WitnessState.UNREACHABLE:
            operation = it.one(100.0)
            it.it.on_failed(WitnessFailed("away", operation.started_at), 100.0)
        case WitnessState.FREE:
            it.reads(2, record(), lease_snapshot(B))
        case WitnessState.OTHER:
            it.reads(2, record(incarnation_of("b")), lease_snapshot(B))
        case WitnessState.CONTENDING:
            it.reads(2, record(incarnation_of("b")))
        case WitnessState.HELD:
            it.takes()
        case WitnessState.NEWER:
            it.it.request_acquire(votes(), CLUSTER, 100.0)
            it.reads(7, record(NO_HOLDER, 4))
            it.writes()
        case WitnessState.UNKNOWN:
            pass
    assert it.state() is state
    return it


@pytest.mark.parametrize("state", WitnessState)
@pytest.mark.parametrize(
    "near", [ALONE, lease_snapshot(B, lease_end_s=900.0)], ids=["alone", "two"]
)
@pytest.mark.parametrize("kind", ["read", "empty", "written", "refused", "failed", "stray"])
def test_vote_is_extended_only_by_successful_write_in_any_state(
    state: WitnessState, near: LeaseSnapshot, kind: str
) -> None:
    it = in_state(state)
    before = it.it.usable_until_s
    due = it.due(max(it.now, it.it.next_s), near)
    begun_at = due[0].started_at if due and kind != "stray" else 1.0
    events: dict[str, WitnessEvent] = {
        "read": WitnessRead(9, record(incarnation_of("b")), begun_at),
        "empty": WitnessRead(0, None, begun_at),
        "written": WitnessWritten(2, True, begun_at),
        "refused": WitnessWritten(2, False, begun_at),
        "failed": WitnessFailed("away", begun_at),
        "stray": WitnessWritten(2, True, begun_at),
    }
    now = it.now + 0.01

    match event := events[kind]:
        case WitnessRead():
            it.it.on_read(event, now)
        case WitnessWritten():
            it.it.on_written(event, now)
        case WitnessFailed():
            it.it.on_failed(event, now)

    gained = it.it.usable_until_s > before
    assert not gained or (kind == "written" and isinstance(due[0], WriteWitness))
    assert it.it.status(now) is not None
    assert it.it.next_s <= now + max(TIMING.delay_s, RESULT_TIMEOUT_S)
