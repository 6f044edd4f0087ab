"""The frequency that an emulated guest is told for its time stamp counter."""

import pytest

from agent.vm.qemu.tsc import tsc_arguments


def test_frequency_is_half_the_bogomips_whatever_the_present_speed():
    processor = {"flags": " fpu tsc constant_tsc\n", "bogomips": " 5192.24\n", "cpu MHz": "800.0"}

    assert tsc_arguments(processor) == ["tsc_early_khz=2596120"]


@pytest.mark.parametrize(
    "processor",
    [{"BogoMIPS": "48.00", "Features": "fp asimd"}, {"flags": "fpu tsc", "bogomips": "5192.24"}],
    ids=["arm", "varying"],
)
def test_guest_measures_it_if_the_hosts_is_not_known(processor):
    assert tsc_arguments(processor) == []
