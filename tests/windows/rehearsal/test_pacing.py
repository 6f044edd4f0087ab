"""When a cluster is at rest, and when waiting is a hang."""

import pytest

from windows.rehearsal.clock import Reading
from windows.rehearsal.pacing import Activity, Blocked, is_at_rest
from windows.rehearsal.run import Place


def test_stuck_transition_becomes_rest_but_work_never_does():
    def rest_after(quiet_s):
        return [is_at_rest(activity, quiet_s, lease_s=10) for activity in Activity]

    assert rest_after(25) == [True, False, False]
    assert rest_after(60) == [True, True, False]


def is_hang(*, at, checked_at=None, is_out_of_time=False, hang_after_s=3900, **clock):
    blocked = checked_at and Blocked(place=Place(), checked_at=checked_at, step_s=1)
    wait = Reading(at=at, **clock).since(Reading(at=0), blocked)
    return wait.is_hang(hang_after_s, is_out_of_time=is_out_of_time)


@pytest.mark.parametrize(
    ("slept_s", "sleeps", "is_out_of_time", "expected"),
    [
        pytest.param(4000, 4000, False, True, id="polls"),
        pytest.param(9000, 1, True, False, id="one long sleep"),
        pytest.param(6000, 100, False, False, id="long sleeps are watched for longer"),
        pytest.param(6000, 100, True, False, id="also if the machine is too slow for that"),
        pytest.param(3800, 3800, True, False, id="slow calls between the sleeps do not count"),
    ],
)
def test_hang_is_measured_in_the_scripts_sleeps(slept_s, sleeps, is_out_of_time, expected):
    clock = {"slept_s": slept_s, "skipped_s": slept_s, "sleeps": sleeps}

    assert is_hang(at=300, is_out_of_time=is_out_of_time, **clock) == expected


def test_real_sleeps_are_a_hang_at_the_timeout():
    assert is_hang(at=300, slept_s=290, sleeps=29, hang_after_s=120, is_out_of_time=True)


def test_sleeps_side_by_side_count_once():
    assert not is_hang(at=1000, slept_s=4000, sleeps=4000)


def test_call_that_still_waits_after_the_limit_hangs():
    assert is_hang(at=10, added_s=3900, checked_at=9)


def test_silent_call_does_not_hang_however_long_the_machine_takes():
    assert not is_hang(at=9000, added_s=3900, is_out_of_time=True)


def test_time_since_the_calls_last_check_does_not_count():
    assert not is_hang(at=9000, added_s=900, checked_at=9)
