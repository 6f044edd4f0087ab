"""Fencing is not judged from a record that lacks some of the SAN's writes."""

from lab.verify.checker.evidence import overall_verdict
from lab.verify.checker.fencing import check_fencing
from lab.verify.checker.finding import Verdict
from lab.verify.checker.record import End, Keys, Record, Write
from tests.lab.verify.checker.lines import violations


def truncated_record(key):
    keys, write = Keys(at=1.0, disk="d", keys=("a",)), Write(at=2.0, disk="d", key=key)
    return Record([keys, write, End(at=3.0, writes_missing=True)])


def test_fencing_is_not_judged_if_writes_are_missing():
    evidence = list(check_fencing(truncated_record("a")))

    assert overall_verdict(evidence) is Verdict.NOT_CHECKED
    assert "truncated" in evidence[0].reason


def test_violation_among_the_remaining_writes_is_reported():
    (violation,) = violations(check_fencing(truncated_record("b")))
    assert "unregistered key b" in violation.text
