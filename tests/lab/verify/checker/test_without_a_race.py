"""Rules that find a bug even if it has done no harm in this run."""

from dataclasses import replace

import pytest

from lab.verify.checker.finding import Verdict
from lab.verify.checker.record import Event, Keys, Leader, Program, Span, Storage
from tests.lab.verify.checker.lines import moved, runs, verdict


@pytest.mark.parametrize(("length_s", "expected"), [(5, Verdict.HOLDS), (5.5, Verdict.VIOLATED)])
def test_lease_may_not_be_longer_than_a_grant(length_s, expected):
    first = runs("node1", 1, 2)[0]
    samples = [replace(first, at=at, until_s=at + length_s) for at in (1, 1.25, 1.5)]
    node = Program(at=0, name="node1", does="runs", lease_s=5)

    assert verdict("I19", [node, *samples]) is expected


def failover(fenced_s):
    return [
        Keys(at=0, disk="d", keys=("a", "b"), nodes={"a": "node1", "b": "node2"}),
        Storage(at=1, vm="vm1", disks=("d",)),
        *runs("node1", 1, 5),
        Event(at=10, id=1135, node="node1"),
        Keys(at=fenced_s, disk="d", keys=("b",), nodes={"b": "node2"}),
        *runs("node2", 12, 20, epoch=2),
    ]


def test_dead_node_must_lose_its_key_before_its_vm_starts():
    assert verdict("I3", failover(fenced_s=11)) is Verdict.HOLDS
    assert verdict("I3", failover(fenced_s=13)) is Verdict.VIOLATED


def test_vm_that_had_stopped_needs_no_fencing():
    stopped = Event(at=5, id=1204, vm="vm1")

    assert verdict("I3", [*failover(fenced_s=13), stopped]) is Verdict.NOT_CHECKED


@pytest.mark.parametrize(("term", "expected"), [(2, Verdict.HOLDS), (1, Verdict.VIOLATED)])
def test_restarted_coordinator_needs_a_new_term(term, expected):
    lines = [Leader(at=1, name="c1", term=1), Program(at=2, name="c1", does="gone")]

    assert verdict("I8", [*lines, Event(at=3, id=9001, term=term)]) is expected


@pytest.mark.parametrize(("ran_s", "expected"), [(10.4, Verdict.HOLDS), (10.6, Verdict.VIOLATED)])
def test_source_may_not_run_after_the_commit_even_between_two_samples(ran_s, expected):
    first, _, gone = runs("node1", 1, 10.7)
    gone = replace(gone, spans=(Span(number=1, began_s=ran_s, ended_s=ran_s),))
    commit = Event(at=10.5, id=20418, attempt=1)

    assert verdict("I9", [first, gone, commit, *moved(10, 12)]) is expected
