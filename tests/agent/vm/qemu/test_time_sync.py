"""A guest's clock is corrected only by what is certain, and never steps back after its boot."""

import pytest

from agent.vm.qemu.integration import predates_requests, read_acknowledgement
from agent.vm.qemu.requests import GuestRequest, LabRequests, request_line
from agent.vm.qemu.time_sync import SLEW_INTERVAL_S, SLEW_S, Correction, TimeSync

REPORT_OF_0_8 = b"hvlab-is1\t7\t\tdb\t7\nready\t1\t7\nports\t 22\t7\n"
REPORT_OF_0_9 = REPORT_OF_0_8 + b"state\t0\t0 0\t5000000\t7\n"
REPORT_BEFORE_CLOCK = REPORT_OF_0_9 + b"files\tthawed\t7\nclock\t"


def report(sync, beat, *, ahead_s, at_s=100.0, seen_after_s=0.005):
    """Have the guest report 5 ms after a read, and return the answer."""
    sync.note_report(beat - 1, 0.0, began_s=at_s - 0.005, ended_s=at_s - 0.005)
    seen_s = at_s + seen_after_s
    sync.note_report(beat, at_s + ahead_s, began_s=seen_s, ended_s=seen_s)
    return sync.correct(0.0, seen_s, has_just_booted=beat == 1)


def test_report_from_before_a_pause_only_asks_for_a_new_one():
    sync = TimeSync()
    sync.note_report(7, 50.0, began_s=100.0, ended_s=100.0)

    assert sync.correct(0.0, 100.0, has_just_booted=False) == Correction()
    assert not sync.is_checked


@pytest.mark.parametrize("seen_after_s", [0.005, 3.0])
def test_step_does_not_overshoot_however_late_the_report_is_seen(seen_after_s):
    sync = TimeSync()

    correction = report(sync, 7, ahead_s=-0.7, seen_after_s=seen_after_s)

    assert correction.step_s == pytest.approx(0.695)
    assert not sync.is_checked


def test_clock_is_read_until_it_is_known_not_to_lag():
    sync = TimeSync()

    assert report(sync, 7, ahead_s=0, seen_after_s=0.5) == Correction()
    assert report(sync, 8, ahead_s=0, at_s=101) is None
    assert report(sync, 9, ahead_s=0, at_s=102, seen_after_s=0.5) is None


def test_boot_sets_the_clock_in_either_direction():
    assert report(TimeSync(), 1, ahead_s=3600).step_s == pytest.approx(-3600.005)


@pytest.mark.parametrize(("ahead_s", "slew_s"), [(3600, -SLEW_S), (0.02, -SLEW_S), (-0.02, SLEW_S)])
def test_lead_and_drift_are_slewed_at_intervals(ahead_s, slew_s):
    sync = TimeSync()
    later_s = 101 + SLEW_INTERVAL_S

    assert report(sync, 7, ahead_s=ahead_s) == Correction(slew_s=slew_s)
    assert report(sync, 8, ahead_s=ahead_s, at_s=101) is None
    assert report(sync, 9, ahead_s=ahead_s, at_s=later_s) == Correction(slew_s=slew_s)


def test_shift_that_the_guest_has_yet_to_apply_is_no_error_of_its_clock():
    requests = LabRequests(guests=(GuestRequest("db", shift_s=60),))

    assert requests.pending_shift_s("db", "0 -5000000") == 65
    assert requests.pending_shift_s("db", "") == 0
    assert requests.pending_shift_s("db", "0 --1") == 0


def test_only_a_complete_report_counts():
    complete = read_acknowledgement(REPORT_BEFORE_CLOCK + b"6000000\t7\n")

    assert complete.clock_s == 6
    assert complete.takes_corrections
    assert read_acknowledgement(REPORT_BEFORE_CLOCK + b"4000000\t6\n") is None
    assert not predates_requests(REPORT_BEFORE_CLOCK)


def test_guests_of_earlier_releases_are_understood():
    line = request_line(7, "1 0", 5.0, Correction(step_s=1))

    assert predates_requests(REPORT_OF_0_8)
    assert not read_acknowledgement(REPORT_OF_0_9).takes_corrections
    assert line.startswith(b"hvlab-rq1 7 1 0 5000000 7 ")
