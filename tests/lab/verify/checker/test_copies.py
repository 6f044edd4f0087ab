from dataclasses import replace
from itertools import combinations

from hypothesis import given
from hypothesis import strategies as st

from lab.verify.checker.copies import (
    check_ledger_entries,
    check_no_start_within_lease,
    check_single_copy,
)
from lab.verify.checker.record import Line
from tests.lab.verify.checker.lines import record, runs, violations

Run = tuple[float, float]

RUNS = st.lists(
    st.tuples(st.integers(0, 30), st.integers(0, 10)).map(lambda run: (run[0], run[0] + run[1])),
    min_size=1,
    max_size=6,
    unique_by=lambda run: run[0],
)


@given(RUNS)
def test_single_copy_check_finds_exactly_the_overlapping_instances(times: list[Run]) -> None:
    lines = [line for began, ended in times for line in runs("node1", began, ended)]

    at_once = any(
        max(span[0], other[0]) < min(span[1], other[1])
        or any(a[0] < b[0] == b[1] < a[1] for a, b in ((span, other), (other, span)))
        for span, other in combinations(times, 2)
    )

    assert bool(violations(check_single_copy(record(*lines)))) == at_once


def test_repeated_overlap_of_two_instances_is_reported_once() -> None:
    first, last, _ = runs("node1", 1.0, 50.0)
    again: list[Line] = []
    for began in (5.0, 10.0, 15.0):
        begun, ended, _ = runs("node2", began, began + 1.0, copy="other")
        again += [begun, ended]

    assert len(violations(check_single_copy(record(first, last, *again)))) == 1


def test_start_within_old_lease_is_allowed_if_the_old_instance_has_paused() -> None:
    first, last, _ = runs("node1", 1.0, 9.0, until_s=30.0)
    stood = replace(last, at=9.5, does="stands", since_s=9.2)

    assert not violations(
        check_no_start_within_lease(record(first, stood, *runs("node2", 9.3, 40.0)))
    )
    assert violations(check_no_start_within_lease(record(first, *runs("node2", 9.3, 40.0))))


def test_ledger_still_reading_its_disk_at_boot_is_not_data_loss() -> None:
    before = runs("node1", 1.0, 5.0, entries=9)
    boots, knows, _ = runs("node2", 8.0, 9.0, entries=0)

    assert not violations(check_ledger_entries(record(*before, boots, replace(knows, entries=9))))
    assert violations(check_ledger_entries(record(*before, boots, replace(knows, entries=1))))
