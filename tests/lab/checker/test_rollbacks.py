"""A requested rollback is no lost write, and excuses no other loss."""

from dataclasses import replace

import pytest

from lab.checker.finding import Verdict
from lab.checker.record import Access, Event
from tests.lab.checker.lines import runs, verdict

BLOCK = {"vm": "vm1", "block": 7}
LEDGER_GOES_BACK = [*runs("node1", 1.0, 5.0, entries=90), *runs("node1", 8.0, 9.0, entries=20)]
BLOCK_GOES_BACK = [
    Access(at=2.0, copy="a", does="writes", value="x", began_s=1.0, ended_s=2.0, **BLOCK),
    Access(at=9.0, copy="b", does="reads", value="", began_s=8.0, ended_s=9.0, **BLOCK),
]


@pytest.mark.parametrize("lines", [LEDGER_GOES_BACK, BLOCK_GOES_BACK], ids=["ledger", "block"])
@pytest.mark.parametrize(
    ("event", "expected"),
    [
        (Event(at=6.0, id=9192, vm="vm1"), Verdict.NOT_JUDGED),
        (Event(at=6.0, id=9031, vm="vm1"), Verdict.NOT_JUDGED),
        (Event(at=6.0, id=9111, vm="vm1"), Verdict.NOT_JUDGED),
        (Event(at=6.0, id=9030, vm="vm1"), Verdict.NOT_JUDGED),
        (Event(at=6.0, id=9190, vm="vm1"), Verdict.BROKEN),
        (Event(at=6.0, id=9192, vm="vm2"), Verdict.BROKEN),
        (Event(at=0.5, id=9192, vm="vm1"), Verdict.BROKEN),
        (Event(at=9.5, id=9192, vm="vm1"), Verdict.BROKEN),
    ],
)
def test_only_a_rollback_of_that_vm_in_between_excuses_a_loss(lines, event, expected):
    assert verdict("I4", [*lines, event]) is expected


def test_removing_the_role_of_a_running_vm_excuses_no_loss():
    assert verdict("I4", [*LEDGER_GOES_BACK, Event(at=3.0, id=9031, vm="vm1")]) is Verdict.BROKEN


@pytest.mark.parametrize(("found", "expected"), [(90, Verdict.KEPT), (89, Verdict.BROKEN)])
def test_count_of_a_target_is_judged_from_its_first_step(found, expected):
    source = runs("node1", 1.0, 5.0, entries=90, steps=90)
    resumed, *later = runs("node2", 6.0, 7.0, entries=found, steps=found)
    of_cached_image = replace(resumed, entries=20, steps=None)

    assert verdict("I4", [*source, of_cached_image, *later]) is expected
