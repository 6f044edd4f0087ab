"""A paused node takes no VM (I43)."""

import pytest

from lab.verify.checker.finding import Verdict
from lab.verify.checker.record import Event
from tests.lab.verify.checker.lines import OBSERVED, asked, done, guest, moved, verdict

PAUSE = done("pauseNode", "node2", at=10)
MIGRATES = moved(20, 21)


def starts_after(node, ended_s):
    start = Event(at=30, id=1200, vm="vm1", node="node2")
    return [*guest(node, 1, ended_s), start, *guest("node2", 31, 40, epoch=2)]


CASES = {
    "migration": (MIGRATES, Verdict.VIOLATED),
    "resumed": ([*MIGRATES, asked("resumeNode", "NODE2", at=15)], Verdict.HOLDS),
    "another was resumed": ([*MIGRATES, asked("resumeNode", "node1", at=15)], Verdict.VIOLATED),
    "queued before": ([*MIGRATES, Event(at=5, id=9041, vm="vm1", attempt=1)], Verdict.HOLDS),
    "aborted": (moved(20, 21, "aborted"), Verdict.HOLDS),
    "failover": (starts_after("node1", 25), Verdict.VIOLATED),
    "move under way": (starts_after("node1", 10), Verdict.VIOLATED),
    "restart of its own": (starts_after("node2", 25), Verdict.HOLDS),
}


@pytest.mark.parametrize(("lines", "expected"), CASES.values(), ids=CASES)
def test_verdict_on_an_arrival_at_a_paused_node(lines, expected):
    assert verdict("I43", [*OBSERVED, PAUSE, *lines]) is expected
