"""Resets of a reboot, and of a guest that cannot boot."""

import pytest

from agent.vm.qemu.boot_loop import BootLoopDetector


def detected_at(resets_ms):
    detector = BootLoopDetector()
    return next((at_ms for at_ms in resets_ms if detector.on_reset(at_ms)), None)


def test_burst_of_resets_in_one_reboot_is_no_boot_loop():
    assert detected_at(range(0, 1000, 25)) is None


def test_bursts_of_successive_reboots_are_no_boot_loop():
    starts_ms = range(0, 60_000, 6000)
    assert detected_at(start + at for start in starts_ms for at in range(0, 450, 25)) is None


@pytest.mark.parametrize("interval_ms", [10, 600])
def test_lasting_resets_are_detected_within_ten_seconds(interval_ms):
    assert detected_at(range(0, 60_000, interval_ms)) <= 10_000
