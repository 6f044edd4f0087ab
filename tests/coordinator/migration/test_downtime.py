from dataclasses import replace

import pytest

from coordinator.migration.downtime import missed_downtime
from coordinator.store.rows import AttemptRow
from protocol.messages import RoundRecord
from protocol.migration_options import MigrationOptions
from protocol.names import Decision, Verify


def attempt(last_pages_s, commit_s=0.002, downtime_s=0.02, policy="downtime", **last_round):
    return AttemptRow(
        id=1,
        vm="a",
        source="node1",
        source_incarnation=None,
        target="node2",
        target_incarnation=None,
        epoch=1,
        policy=policy,
        verify=Verify.OFF,
        asked_at=0.0,
        decision=Decision.COMMITTED,
        network="lan",
        transfer_options=MigrationOptions(downtime_s=downtime_s),
        rounds=(RoundRecord(1, 256, 0, 1 << 20, last_pages_s, 0, **last_round),),
        parts=(("pause", 0.001), ("last pages", last_pages_s), ("commit", commit_s)),
    )


@pytest.mark.parametrize(
    ("row", "cause", "figure"),
    [
        (attempt(0.09, round_trip_s=0.001), "last-pages", "1 MiB"),
        (attempt(0.09, round_trip_s=0.08), "round-trip", "80"),
        (
            replace(attempt(0, round_trip_s=0.05), parts=(("pause", 0), ("storage", 0.06))),
            "round-trip",
            "50",
        ),
        (
            replace(attempt(0, round_trip_s=0.05), parts=(("pause", 0), ("storage", 0.4))),
            "storage",
            "400",
        ),
        (attempt(0.09, compare_s=0.07), "scan", "70"),
        (attempt(0.01, commit_s=0.3), "commit", "300"),
    ],
)
def test_miss_names_its_target_and_its_largest_cause(row, cause, figure):
    missed = missed_downtime(row)

    assert missed["target_s"] == 0.02
    assert missed["cause"] == cause
    assert figure in missed["message"]


def test_blackout_within_the_target_is_no_miss():
    assert missed_downtime(attempt(0.016)) is None


def test_default_target_applies_only_to_policies_that_aim_at_it():
    assert missed_downtime(attempt(0.09, downtime_s=0))["target_s"] == 0.05
    assert missed_downtime(attempt(0.09, downtime_s=0, policy="clark")) is None


def test_unreported_blackout_is_not_judged():
    assert missed_downtime(replace(attempt(0.09), parts=(("resume", 1.0),))) is None
