"""The probe says what a machine lacks to run Linux guests."""

import subprocess
import sys

import pytest

from agent.memory.io.compare_tracker import COMPARE
from agent.memory.io.dirty_tracker import KERNEL, MAP
from agent.vm.qemu.io.probe import TRACKER_VARIABLE, probe_linux, probe_support, read_machine_types
from tests.support import refusing_qemu, without_tracing
from tests.support.needs import needs_kernel_tracking, needs_linux_guest

PROBE = "from agent.vm.qemu.io.probe import probe_support; print(probe_support('kernel'))"
DOCTOR = (
    "from lab.deploy.doctor import check_linux_guests; print(check_linux_guests(True)[0].problem)"
)


def doctor_problem():
    """The trial forks, so it needs a process without threads."""
    return subprocess.check_output([sys.executable, "-c", DOCTOR], text=True).strip()


def use_script(monkeypatch, folder, text):
    program = folder / "wrapper"
    program.write_text(text)
    program.chmod(0o755)
    monkeypatch.setenv("HVLAB_QEMU", str(program))


@pytest.fixture(autouse=True)
def automatic_tracker(monkeypatch):
    monkeypatch.delenv(TRACKER_VARIABLE, raising=False)


@needs_linux_guest
@pytest.mark.parametrize(
    ("tracker", "architecture", "reason"),
    [(KERNEL, "aarch64", "aarch64"), (MAP, "x86_64", "does not track")],
)
def test_pages_are_compared_without_kernel_tracking(tracker, architecture, reason):
    support = probe_support(tracker, architecture)

    assert (support.problem, support.tracker, support.has_postcopy) == (None, COMPARE, False)
    assert reason in support.reason


@needs_linux_guest
def test_variable_forces_a_tracker(monkeypatch):
    monkeypatch.setenv(TRACKER_VARIABLE, "Compare ")
    assert probe_support(KERNEL).tracker == COMPARE

    monkeypatch.setenv(TRACKER_VARIABLE, KERNEL)
    assert "Linux 6.7" in probe_linux(MAP)

    monkeypatch.setenv(TRACKER_VARIABLE, "hash")
    assert "'hash': set it to auto, kernel or compare" in probe_linux(KERNEL)


def test_missing_qemu(monkeypatch, tmp_path):
    monkeypatch.delenv("HVLAB_QEMU", raising=False)
    monkeypatch.setenv("PATH", str(tmp_path))

    assert "qemu-system-x86_64 is not installed" in probe_linux(KERNEL, "x86_64")


def test_types_are_read_again_after_qemu_was_replaced(tmp_path):
    program = tmp_path / "qemu"
    program.write_bytes(b"pc-i440fx-7.2")
    assert read_machine_types(str(program)) == ("pc-i440fx-7.2",)

    upgraded = tmp_path / "upgraded"
    upgraded.write_bytes(b"pc-i440fx-8.2")
    upgraded.replace(program)
    assert read_machine_types(str(program)) == ("pc-i440fx-8.2",)


def test_empty_program_is_reported(monkeypatch, tmp_path):
    use_script(monkeypatch, tmp_path, "")

    assert "does not run" in probe_linux(KERNEL)


def test_variable_that_names_no_program(monkeypatch):
    monkeypatch.setenv("HVLAB_QEMU", "/no/qemu")

    assert "/no/qemu" in probe_linux(KERNEL, "x86_64")


@needs_linux_guest
def test_old_qemu(monkeypatch, tmp_path):
    use_script(monkeypatch, tmp_path, "#!/bin/sh\necho pc-i440fx-6.2\n")

    assert "QEMU 7.2 or later" in probe_linux(KERNEL)


@needs_linux_guest
def test_forbidden_ptrace():
    argv = [*without_tracing.PREFIX, sys.executable, "-c", PROBE]

    support = subprocess.check_output(argv, text=True)

    assert "problem=None, tracker='compare'" in support
    assert "ptrace is not permitted" in support


@needs_linux_guest
@needs_kernel_tracking
def test_nothing_is_missing():
    support = probe_support(KERNEL)

    assert (support.problem, support.tracker) == (None, KERNEL)


@needs_linux_guest
@pytest.mark.parametrize(
    ("prefix", "wanted", "remedy"),
    [(without_tracing.PREFIX, "auto", "permit ptrace"), ((), COMPARE, f"unset {TRACKER_VARIABLE}")],
)
def test_doctor_names_comparison_and_its_cost(monkeypatch, prefix, wanted, remedy):
    monkeypatch.setenv(TRACKER_VARIABLE, wanted)

    report = subprocess.check_output([*prefix, sys.executable, "-m", "lab", "doctor"], text=True)

    assert "ok       Linux guests: dirty tracking by comparison" in report
    lack = report.partition("for Linux guests: comparison is used")[2].splitlines()
    assert all(words in lack[1] for words in ("copy of", "blackout", "post-copy is refused"))
    assert remedy in lack[2]


@needs_linux_guest
@needs_kernel_tracking
def test_doctor_names_kernel_tracking_and_checks_postcopy():
    report = subprocess.check_output([sys.executable, "-m", "lab", "doctor"], text=True)

    assert "ok       Linux guests: dirty tracking by the kernel" in report
    assert "post-copy for Linux guests" in report
    assert "comparison" not in report


@needs_linux_guest
def test_wrapper_that_executes_qemu_passes_the_trial(monkeypatch, tmp_path):
    script = '#!/usr/bin/env bash\nname=$(echo qemu)\nexec env $name-system-x86_64 "$@"\n'
    use_script(monkeypatch, tmp_path, script)

    assert doctor_problem() == "None"


@needs_linux_guest
@pytest.mark.parametrize("tracker", [KERNEL, MAP])
def test_wrapper_that_keeps_qemu_as_its_child_is_told_to_use_exec(monkeypatch, tmp_path, tracker):
    use_script(monkeypatch, tmp_path, '#!/bin/sh\nqemu-system-x86_64 "$@"\nexit\n')

    assert "end it with exec" in probe_linux(tracker)


@needs_linux_guest
@pytest.mark.parametrize("command", ["migrate", "migrate-incoming"])
def test_doctor_reports_a_qemu_that_refuses_to_save_or_load(monkeypatch, tmp_path, command):
    program, fault = refusing_qemu.install(tmp_path)
    fault.write_text(command)
    monkeypatch.setenv("HVLAB_QEMU", str(program))

    assert f"QEMU refused the command {command}:" in doctor_problem()
