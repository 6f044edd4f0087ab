"""A restart is a violation only where the cluster was to keep the memory, and could."""

import pytest

from lab.verify.checker.finding import Verdict
from lab.verify.checker.record import Event, Program, Storage
from tests.lab.verify.checker.lines import runs, verdict


def cold_move(move_type="Quick", has_home=True):
    return [
        Storage(at=1, vm="vm1", disks=(), has_home=has_home),
        Event(at=4, id=1641, vm="vm1", move_type=move_type),
        Event(at=6, id=1200, vm="vm1"),
        *runs("node2", 7, 9, booted=True),
    ]


def given_up(period_s=240, kept_until_s=31):
    return [
        *runs("node1", 1, kept_until_s),
        Event(at=10, id=1681, vm="vm1", node="node1", since=5),
        Event(at=30, id=1682, vm="vm1", node="node1", period_s=period_s),
    ]


CASES = {
    "quick migration": (cold_move(), Verdict.VIOLATED),
    "other type": (cold_move("TurnOff"), Verdict.NOT_CHECKED),
    "nowhere to save": (cold_move(has_home=False), Verdict.NOT_CHECKED),
    "failed save": ([*cold_move(), Event(at=5, id=9035, vm="vm1")], Verdict.NOT_CHECKED),
    "still starting": ([*cold_move(), Event(at=3, id=1200, vm="vm1")], Verdict.NOT_CHECKED),
    "isolation": (given_up(), Verdict.VIOLATED),
    "period has passed": (given_up(period_s=20), Verdict.HOLDS),
    "guest died": (given_up(kept_until_s=15), Verdict.NOT_CHECKED),
    "node died": ([*given_up(), Program(at=29, name="node1", does="gone")], Verdict.NOT_CHECKED),
    "evicted": ([*given_up(), Event(at=29, id=1011, node="node1")], Verdict.NOT_CHECKED),
}


@pytest.mark.parametrize(("lines", "expected"), CASES.values(), ids=CASES)
def test_verdict_on_a_restart(lines, expected):
    assert verdict("I41", lines) is expected
