import os
import signal
import subprocess
import sys
from dataclasses import replace

import psutil
import pytest

from lab.process.procfs import (
    Process,
    boot_id,
    cpu_times,
    descendants,
    is_running,
    machine_memory_bytes,
    newest_pid,
    send_signal,
    stat,
)
from tests.support.polling import attempts


def me() -> Process:
    now = stat(os.getpid())
    assert now is not None
    return now.process


def test_a_process_is_known_by_pid_and_start_time() -> None:
    assert is_running(me())
    assert not is_running(replace(me(), start_time=me().start_time - 1))


def test_start_time_is_field_22_of_proc_stat_as_stored_in_lab_json():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        field = subprocess.check_output(["cut", "-d", " ", "-f22", f"/proc/{child.pid}/stat"])
        stored = Process(child.pid, int(field))

        assert is_running(stored)
        assert stored in descendants(me())
        assert send_signal(stored, signal.SIGKILL)
        assert child.wait() == -signal.SIGKILL


def test_steal_share_leaves_out_idle_time(tmp_path, monkeypatch):
    assert cpu_times().busy_s > 0
    monkeypatch.setattr(psutil, "PROCFS_PATH", str(tmp_path))
    (tmp_path / "stat").write_text("cpu  100 0 50 1000 7 0 10 40 0 0\n")
    before = cpu_times()
    (tmp_path / "stat").write_text("cpu  120 1 55 9000 99 1 13 50 0 0\n")

    assert cpu_times().stolen_since(before) == pytest.approx(10 / (30 + 10))
    assert before.stolen_since(before) == 0


def test_a_signal_never_reaches_a_later_process_of_the_same_pid() -> None:
    earlier = replace(me(), start_time=me().start_time - 1)
    assert not send_signal(earlier, signal.SIGKILL)


@pytest.mark.live
def test_zombie_and_reaped_processes_are_not_running() -> None:
    pid = os.fork()
    if pid == 0:
        os._exit(0)
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
    zombie = stat(pid)
    assert zombie is not None
    assert not is_running(zombie.process)
    assert not send_signal(zombie.process, signal.SIGTERM)

    os.waitpid(pid, 0)
    assert stat(pid) is None
    assert not send_signal(zombie.process, signal.SIGTERM)


@pytest.mark.live
def test_process_runs_until_its_last_thread_has_exited():
    program = """
import ctypes, signal, threading
threading.Thread(target=signal.pause).start()
ctypes.CDLL(None).pthread_exit(0)
"""
    with subprocess.Popen([sys.executable, "-c", program]) as child:
        try:
            main_thread = psutil.Process(child.pid)
            assert any(main_thread.status() == psutil.STATUS_ZOMBIE for _ in attempts(60))

            assert is_running(stat(child.pid).process)
        finally:
            child.kill()


@pytest.mark.live
def test_process_with_a_reused_pid_has_no_descendants() -> None:
    before = {process.pid for process in descendants(me())}
    pid = os.fork()
    if pid == 0:
        signal.pause()
    try:
        assert {process.pid for process in descendants(me())} - before == {pid}
        assert descendants(replace(me(), start_time=me().start_time - 1)) == ()
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)


def test_boot_id_and_machine_memory_are_readable() -> None:
    assert boot_id() == boot_id() != ""
    assert machine_memory_bytes() > 2**20


@pytest.mark.live
def test_newest_pid_changes_when_a_process_starts() -> None:
    before = newest_pid()
    subprocess.run(["true"], check=True)

    assert newest_pid() != before
