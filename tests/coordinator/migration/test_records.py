from dataclasses import replace

import pytest

from coordinator.migration.attempts import Measurements
from coordinator.migration.records import (
    attempt_record,
    goodput_bytes_per_s,
    merge_parts,
    merge_rounds,
)
from coordinator.store.rows import AttemptRow
from protocol.messages import BlackoutPart, RoundRecord
from protocol.migration_options import DEFAULT_MIGRATION_OPTIONS, MigrationOptions
from protocol.names import Decision, NetworkName, Outcome
from tests.support.coordinator.store_rows import ATTEMPT

CONTRACT = {
    "attempt", "vm", "source", "target", "network", "outcome", "reason", "total_s", "blackout_s",
    "blackout", "rounds", "wire_bytes", "goodput_bytes_per_s", "verified", "predicted",
}  # fmt: skip


def test_record_has_the_public_fields() -> None:
    record = attempt_record(ATTEMPT)

    assert record.keys() >= CONTRACT
    assert set(record["rounds"][0]) == {
        "phase", "dirty_bytes_per_s",
        "round", "pages", "zero_pages", "wire_bytes", "seconds", "dirty_pages_at_end",
        "compressed_pages", "delta_pages", "cached_pages", "deferred_pages", "cpu_s", "throttle",
        "resumed", "stalled_s", "resumed_over", "faulted_pages", "median_wait_s", "p99_wait_s",
        "nic_bytes", "compared_pages", "compare_s", "resent_bytes", "round_trip_s", "guest_wait_s",
        "overlap_s",
    }  # fmt: skip
    assert set(record["transfer_options"]) == {
        "streams", "compress", "level", "delta_bytes", "reuse", "checked", "stripe", "clear_dirty",
        "rate_bytes_per_s", "downtime_s", "encrypted",
    }  # fmt: skip
    assert record["total_s"] == 2.0
    assert record["blackout"] == {"pause": 0.25}
    assert record["blackout_s"] == 0.25


def test_recorded_rate_is_lowest_of_own_limit_and_network_limit() -> None:
    row = replace(ATTEMPT, rates=((NetworkName("lan"), 5_000_000), (NetworkName("other"), 1)))

    def rate(row: AttemptRow) -> int:
        return int(attempt_record(row)["transfer_options"]["rate_bytes_per_s"])

    assert rate(row) == 5_000_000
    assert (
        rate(replace(row, transfer_options=MigrationOptions(rate_bytes_per_s=2_000_000)))
        == 2_000_000
    )
    assert rate(replace(row, network=None)) == ATTEMPT.transfer_options.rate_bytes_per_s
    assert rate(replace(row, transfer_options=DEFAULT_MIGRATION_OPTIONS, rates=())) == 0


def test_unknown_record_values_are_none() -> None:
    record = attempt_record(replace(ATTEMPT, ended_at=None, outcome=None, memory_lost="", parts=()))

    assert record["total_s"] is record["outcome"] is record["blackout_s"] is None
    only_targets = attempt_record(replace(ATTEMPT, parts=(("resume", 0.004),)))
    assert only_targets["blackout_s"] is None, "its source was lost before it told its parts"


def test_merged_blackout_parts_are_ordered_and_deduplicated() -> None:
    first = merge_parts((), [BlackoutPart("resume", 3.0), BlackoutPart("pause", 1.0)])
    again = merge_parts(
        first, [BlackoutPart("pause", 1.0), BlackoutPart("commit", 2.0), BlackoutPart("else", 9.0)]
    )

    assert [name for name, _ in again] == ["pause", "commit", "resume", "else"]


def test_repeated_round_report_replaces_earlier_one() -> None:
    first, second = RoundRecord(0, 5, 0, 5, 1.0, 2), RoundRecord(1, 2, 0, 2, 1.0, 0)
    rounds = merge_rounds(merge_rounds((), [second, first]), [replace(second, pages=3)])

    assert [(record.round, record.pages) for record in rounds] == [(0, 5), (1, 3)]


def test_goodput_counts_guest_pages_per_second_of_copying() -> None:
    rounds = (RoundRecord(0, 10, 5, 1, 0.5, 0), RoundRecord(1, 10, 0, 1, 0.5, 0))

    assert goodput_bytes_per_s(rounds) == pytest.approx(20 * 4096)
    assert goodput_bytes_per_s(()) == 0.0


def test_a_record_keeps_how_long_the_attempt_waited_for_a_coordinator() -> None:
    row = Measurements(waited_s=7.5).merge_into(ATTEMPT)

    assert attempt_record(AttemptRow.read(row.data()))["waited_s"] == 7.5


@pytest.mark.parametrize(
    ("ended_at", "memory_lost", "outcome"),
    [
        (None, "", None),
        (9.0, "", "completed"),
        (None, "x", "memory-lost"),
        (9.0, "x", "memory-lost"),
    ],
)
def test_committed_attempt_has_no_outcome_while_it_can_lose_its_guest(
    ended_at, memory_lost, outcome
):
    committed = replace(ATTEMPT, decision=Decision.COMMITTED, outcome=Outcome.COMPLETED)

    record = attempt_record(replace(committed, ended_at=ended_at, memory_lost=memory_lost))

    assert record["outcome"] == outcome
    assert (record["hresult"] is not None) == bool(memory_lost)


EMPTY = RoundRecord(0, 0, 0, 0, 0.01, 1000)
FULL = RoundRecord(0, 1000, 0, 4096000, 2.0, 100)
LAST = RoundRecord(1, 100, 0, 409600, 0.2, 0)


@pytest.mark.parametrize(
    ("rounds", "steps", "parts", "expected"),
    [
        ((FULL, LAST), (), (("last pages", 0.2),), [("pre-copy", 204800), ("paused", None)]),
        ((FULL, LAST), (("S14", 2.0),), (), [("pre-copy", 204800), ("post-copy", None)]),
        ((EMPTY,), (("S14", 2.0),), (), [("pre-copy", None)]),
        ((FULL, LAST), (), (), [("pre-copy", 204800), ("cut-short", None)]),
    ],
)
def test_only_a_whole_round_of_pre_copy_has_a_dirty_rate(rounds, steps, parts, expected):
    row = replace(ATTEMPT, decision=Decision.ABORTED, rounds=rounds, steps=steps, parts=parts)

    shown = attempt_record(row)["rounds"]

    assert [(each["phase"], each["dirty_bytes_per_s"]) for each in shown] == expected
