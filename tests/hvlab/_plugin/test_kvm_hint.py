"""pytest's summary mentions KVM only where it would help."""

from types import SimpleNamespace

import pytest

from hvlab._plugin.kvm_hint import SLOW_S, doctor_finds_kvm, would_gain_from_kvm
from lab.deploy.doctor import check_kvm


def lab_with(accelerator, is_compose=False):
    async def get(_path):
        return [{"name": "web", "accelerator": None}, {"name": "db", "accelerator": accelerator}]

    return SimpleNamespace(api=SimpleNamespace(get=get), is_compose=is_compose)


@pytest.mark.parametrize(
    ("lab", "duration_s", "has_kvm", "expected"),
    [
        (lab_with("tcg"), SLOW_S, True, True),
        (lab_with("tcg"), SLOW_S - 1, True, False),
        (lab_with("tcg"), SLOW_S, False, False),
        (lab_with("tcg", is_compose=True), SLOW_S, True, False),
        (lab_with("kvm"), SLOW_S, True, False),
        (lab_with(None), SLOW_S, True, False),
    ],
)
def test_hint_needs_a_slow_test_an_emulated_guest_and_kvm(lab, duration_s, has_kvm, expected):
    assert would_gain_from_kvm([lab], duration_s, lambda: has_kvm) == expected


@pytest.mark.slow
def test_hint_agrees_with_doctor():
    assert doctor_finds_kvm() == (check_kvm().problem is None)
