"""Runs tests that hang."""

import pytest

from lab.process.procfs import stat
from tests.support.nested_pytest import outcomes
from tests.support.polling import attempts

pytestmark = [pytest.mark.slow, pytest.mark.live]

HANGING = """
import contextlib, pathlib, signal, subprocess

def start_daemon():
    command = "setsid sleep 600 >/dev/null 2>&1 & echo $! >pid"
    subprocess.run(command, shell=True, cwd=pathlib.Path(__file__).parent)

def test_waits_for_its_child():
    start_daemon()
    with subprocess.Popen(["/bin/sleep", "600"], env={}) as child:
        child.wait()

def test_swallows_the_alarm():
    with contextlib.suppress(BaseException):
        signal.pause()

def test_comes_later():
    assert True

def test_blocks_the_alarm():
    start_daemon()
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGALRM})
    subprocess.run(["sleep", "600"])
"""


def has_daemon_ended(folder):
    pid = int((folder / "pid").read_text())
    states = (stat(pid) for _ in attempts(60))
    return any(status is None or status.state == "Z" for status in states)


def test_hanging_test_is_named_its_processes_end_and_the_run_goes_on(tmp_path):
    (tmp_path / "test_hangs.py").write_text(HANGING)

    results, report = outcomes(tmp_path, "--time-limit=3", "-k", "not blocks")

    assert results == {
        ("FAILED", "test_waits_for_its_child"),
        ("FAILED", "test_swallows_the_alarm"),
        ("PASSED", "test_comes_later"),
    }, report
    assert "test_waits_for_its_child exceeded its time limit of 3 s" in report
    assert has_daemon_ended(tmp_path)


def test_test_that_no_signal_interrupts_ends_its_worker_and_its_processes(tmp_path):
    (tmp_path / "test_hangs.py").write_text(HANGING)

    results, report = outcomes(tmp_path, "--time-limit=3", "-n1", "-k", "blocks")

    assert results == {("FAILED", "test_blocks_the_alarm")}, report
    assert has_daemon_ended(tmp_path)
