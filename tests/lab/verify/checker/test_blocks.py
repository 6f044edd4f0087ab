"""The block linearizability check, against brute force and hand-written histories."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from lab.verify.checker.blocks import (
    find_zones,
    has_rewritten_value,
    replacement_times,
)
from lab.verify.checker.finding import Verdict
from lab.verify.checker.record import Access, Event, Record
from lab.verify.checker.writes import check_writes
from tests.lab.verify.checker.lines import runs, verdict, violations


def access(does: str, value: str, began_s: float, ended_s: float | None, copy: str = "a") -> Access:
    at = began_s if ended_s is None else ended_s
    return Access(
        at=at,
        vm="vm1",
        copy=copy,
        block=7,
        does=does,
        value=value,
        began_s=began_s,
        ended_s=ended_s,
    )  # type: ignore[arg-type]


def wrote(value: str, began_s: float, ended_s: float | None, copy: str = "a") -> Access:
    return access("writes", value, began_s, ended_s, copy)


def read(value: str, began_s: float, ended_s: float | None, copy: str = "a") -> Access:
    return access("reads", value, began_s, ended_s, copy)


def is_wrong(*history: Access) -> bool:
    return bool(violations(check_writes(Record(history))))


def has_an_order(history: Sequence[Access], replaced_s: Mapping[str, float]) -> bool:
    """Check linearizability by trying every order; feasible only for short histories."""
    written = {access.value for access in history if access.does == "writes"}

    def ends_s(access: Access) -> float:
        """Until when it may have been done."""
        return replaced_s.get(access.copy, math.inf) if access.ended_s is None else access.ended_s

    def goes_on(left: frozenset[int], value: str | None) -> bool:
        if all(history[at].ended_s is None for at in left):
            return True  # those may never have been done
        for at in left:
            access = history[at]
            others = [history[other] for other in left - {at}]
            if any(
                other.ended_s is not None and other.ended_s < access.began_s for other in others
            ):
                continue
            is_heard = access.does == "reads" and access.ended_s is not None
            if (
                is_heard
                and access.value != value
                and (value is not None or access.value in written)
            ):
                continue
            # What was never answered, and is too late now, was never done.
            late = {other for other in left if ends_s(history[other]) < access.began_s}
            now = access.value if is_heard or access.does == "writes" else value
            if goes_on(left - {at} - late, now):
                return True
        return False

    return goes_on(frozenset(range(len(history))), None)


MOMENTS = st.tuples(st.integers(1, 12), st.one_of(st.none(), st.integers(0, 5)))
ACCESSES = st.builds(
    lambda does, value, copy, when: access(
        does, value, when[0], None if when[1] is None else sum(when), copy
    ),
    st.sampled_from(["reads", "writes"]),
    st.sampled_from(["x", "y", "z", "old", "older"]),
    st.sampled_from("ab"),
    MOMENTS,
)


@given(st.lists(ACCESSES, min_size=1, max_size=6))
def test_linearizability_check_agrees_with_brute_force(history: list[Access]) -> None:
    replaced_s = replacement_times(history)
    assume(not has_rewritten_value([*find_zones(history, replaced_s)]))
    is_linearizable = has_an_order(history, replaced_s)
    assume(not (is_linearizable and has_late_write_of_a_replaced_copy(history)))

    assert is_wrong(*history) is not is_linearizable


WRONG = {
    "an acknowledged write is lost": [wrote("1", 1, 2), wrote("2", 3, 4), read("1", 5, 6)],
    "a newer value was read before": [
        wrote("1", 1, 2),
        wrote("2", 3, 9),
        read("2", 4, 5),
        read("1", 6, 7),
    ],
    "it was read before it was written": [read("1", 1, 2), wrote("1", 3, 4)],
    "nobody wrote it": [read("0", 1, 2), wrote("1", 3, 4), read("?", 5, 6)],
    "it comes and goes without a write": [read("0", 1, 2), read("?", 3, 4)],
    "a copy that was replaced writes": [
        *(wrote("1", 1, 2), wrote("2", 3, None)),
        *(read("1", 9, 10, "b"), read("1", 11, 12, "b"), read("2", 13, 14, "b")),
    ],
}
RIGHT = {
    "a write without an answer was done": [
        wrote("1", 1, 2),
        wrote("2", 3, None),
        read("2", 9, 10, "b"),
    ],
    "a write without an answer was not done": [
        *(wrote("1", 1, 2), wrote("2", 3, None), read("1", 9, 10, "b"), read("1", 11, 12, "b")),
    ],
    "a read meets a write": [
        wrote("1", 1, 2),
        wrote("2", 3, 9),
        read("1", 4, 5),
        read("2", 6, 7),
        read("2", 10, 11),
    ],
    "the same is written again": [
        *(wrote("1", 1, 2), wrote("2", 3, None), wrote("2", 9, 10, "b"), read("2", 11, 12, "b")),
    ],
    "what was there before anybody looked": [
        read("0", 1, 2),
        read("0", 3, 4),
        wrote("1", 5, 6),
        read("1", 7, 8),
    ],
}


@pytest.mark.parametrize("history", WRONG.values(), ids=WRONG)
def test_non_linearizable_history_is_a_violation(history: list[Access]) -> None:
    assert verdict("I4", history) is Verdict.VIOLATED


@pytest.mark.parametrize("history", RIGHT.values(), ids=RIGHT)
def test_linearizable_history_passes(history: list[Access]) -> None:
    assert verdict("I4", history) is Verdict.HOLDS


def test_gap_in_recorded_accesses_causes_no_false_violation() -> None:
    history = [wrote("1", 1, 2), read("?", 5, 6), read("??", 7, 8)]

    assert is_wrong(*history)
    assert not is_wrong(history[0], replace(history[1], missed=3), history[2])


def test_unobserved_instance_excuses_unknown_values_but_not_lost_writes() -> None:
    seen = [read("0", 1, 2), read("1", 21, 22, "b")]
    seen += [*runs("node1", 0, 10, epoch=1), *runs("node2", 20, 30, epoch=3)]
    unobserved = Event(at=15.0, id=1201, vm="vm1", node="node3", epoch=2)

    assert verdict("I4", seen) is Verdict.VIOLATED
    assert verdict("I4", [*seen, unobserved]) is Verdict.NOT_CHECKED
    assert verdict("I4", [*seen, unobserved, read("0", 23, 24, "b")]) is Verdict.VIOLATED


def test_vm_recreated_under_the_same_name_has_a_new_block_history() -> None:
    history = [read("0", 1, 2), wrote("1", 3, 4), read("1", 4.2, 4.4), read("0", 7, 8, "b")]
    recreation = [Event(at=5.0, id=9031, vm="vm1"), Event(at=6.0, id=9030, vm="vm1")]

    assert verdict("I4", history) is Verdict.VIOLATED
    assert verdict("I4", [*history, *recreation]) is Verdict.HOLDS


def test_block_rewritten_with_an_earlier_value_must_hold_the_last_one() -> None:
    history = [wrote("1", 1, 2), wrote("2", 3, 4), wrote("1", 5, 6)]

    assert verdict("I4", [*history, read("1", 7, 8)]) is Verdict.HOLDS
    assert verdict("I4", [*history, read("2", 7, 8)]) is Verdict.VIOLATED


def has_late_write_of_a_replaced_copy(history):
    """Such a write may be linearizable, but loses its successor's: see test_writes.py."""
    replaced_s = replacement_times(history)
    started_s = {
        copy: min(line.began_s for line in history if line.copy == copy) for copy in replaced_s
    }
    writes = [line for line in history if line.does == "writes"]
    return any(
        started_s[old.copy] < started_s[new.copy]
        and new.began_s
        <= (max(old.began_s, replaced_s[old.copy]) if old.ended_s is None else old.ended_s)
        for old in writes
        for new in writes
    )


@given(st.lists(ACCESSES, min_size=1, max_size=6))
def test_values_that_repeat_cause_no_false_violation(history: list[Access]) -> None:
    assume(not has_late_write_of_a_replaced_copy(history))
    assume(has_an_order(history, replacement_times(history)))

    assert not is_wrong(*history)


def test_linux_guest_may_write_the_initial_content_again() -> None:
    history = [read("zeros", 0, 1), wrote("a", 2, 3), wrote("zeros", 4, 5), read("zeros", 6, 7)]
    other_block = replace(wrote("b", 0, 1), block=8)

    assert is_wrong(*history, other_block)
    assert not is_wrong(*(replace(line, repeats=True) for line in (*history, other_block)))


def test_lost_write_of_a_linux_guest_is_found() -> None:
    history = [read("zeros", 0, 1), wrote("a", 2, 3), wrote("b", 4, 5), read("a", 6, 7, "b")]

    assert is_wrong(*(replace(line, repeats=True) for line in history))
