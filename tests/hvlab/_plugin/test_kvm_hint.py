"""pytest's summary mentions KVM only where it would help."""

import platform
from types import SimpleNamespace

import pytest

from hvlab._plugin.kvm_hint import SLOW_S, would_gain_from_kvm


def lab_with(accelerator, is_compose=False):
    async def get(_path):
        return [{"name": "web", "accelerator": None}, {"name": "db", "accelerator": accelerator}]

    return SimpleNamespace(api=SimpleNamespace(get=get), is_compose=is_compose)


@pytest.mark.parametrize(
    ("lab", "duration_s", "has_device", "expected"),
    [
        (lab_with("tcg"), SLOW_S, True, platform.machine() == "x86_64"),
        (lab_with("tcg"), SLOW_S - 1, True, False),
        (lab_with("tcg"), SLOW_S, False, False),
        (lab_with("tcg", is_compose=True), SLOW_S, True, False),
        (lab_with("kvm"), SLOW_S, True, False),
        (lab_with(None), SLOW_S, True, False),
    ],
)
def test_hint_needs_a_slow_test_an_emulated_guest_and_kvm(
    tmp_path, lab, duration_s, has_device, expected
):
    device = tmp_path / "kvm"
    if has_device:
        device.touch()

    assert would_gain_from_kvm([lab], duration_s, str(device)) == expected
