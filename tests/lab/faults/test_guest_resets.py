"""After a reset the guests agree on the time, and no clock moves backwards."""

from agent.vm.qemu.time_sync import Offset
from lab.faults.guest_resets import Clocks, plan_clocks, saved_clocks

SAVED = Clocks(lab_offset_s=-100.0, offsets_s={"a": -100.0, "b": -100.0, "ahead": 500.0})
RESTORED = {"a": -130.0, "b": -132.0, "ahead": 470.0}


def test_time_goes_on_from_the_guest_that_has_lost_the_least():
    offset_s, lags_s = plan_clocks(SAVED, RESTORED, has_real_time=False)

    assert offset_s == -130
    assert lags_s == {"a": 0, "b": 2, "ahead": 0}


def test_real_time_also_makes_up_for_earlier_resets():
    offset_s, lags_s = plan_clocks(SAVED, RESTORED, has_real_time=True)

    assert offset_s == 0
    assert lags_s == {"a": 130, "b": 132, "ahead": 130}


def test_lab_without_running_guests_keeps_its_time():
    assert plan_clocks(SAVED, {}, has_real_time=False) == (-100, {})


def test_only_a_guest_with_a_time_of_its_own_keeps_its_difference():
    offsets = {"a": Offset(-100.03, -100.02), "ahead": Offset(500.0, 500.01)}

    assert saved_clocks(-100.0, offsets).offsets_s == {"a": -100, "ahead": 500}
