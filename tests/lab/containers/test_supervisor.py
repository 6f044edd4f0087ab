"""What a container's supervisor does, and for whom."""

import asyncio
import contextlib
import signal
import socket
import sys
import threading
from collections import defaultdict
from dataclasses import replace

import pytest

from lab.common.errors import LabError
from lab.common.polling import until
from lab.containers import program_log
from lab.containers.detour import Detour
from lab.containers.record import empty_record, with_programs
from lab.containers.supervisor import Supervisor
from lab.deploy.cluster import make_topology
from lab.deploy.shared_folder import (
    SECRET_LINK,
    ask_supervisor,
    borrow_socket,
    restart,
    socket_path,
)
from lab.faults.process_ops import wait_for_states
from lab.net.compose.addressing import build_layout
from lab.net.fabric.layout import SUPERVISED
from lab.process.home import NEVER_STARTED, read_record, write_record
from lab.process.procfs import Process, is_running, send_signal
from lab.process.spawn import kill
from lab.topology.topology import dump_topology

pytestmark = pytest.mark.live

PROGRAM = """
import os, signal, sys
print("serving", flush=True)
os.write(int(sys.argv[-1]), b"ready {}\\n")
signal.pause()
"""


@pytest.fixture
async def record(tmp_path):
    topology = make_topology(2)
    unstarted = defaultdict(lambda: Process(0, NEVER_STARTED))
    empty = empty_record(topology, SUPERVISED, tmp_path)
    lab = with_programs(empty, topology, build_layout(topology), unstarted)
    write_record(lab)
    lab.topology_path.write_text(dump_topology(topology))
    (tmp_path / SECRET_LINK).write_text("secret")
    (tmp_path / "logs").mkdir()
    detour = Detour(tmp_path / "relay")
    supervisor = Supervisor(lab, "node1", [sys.executable, "-c", PROGRAM], detour)
    task = asyncio.create_task(supervisor.run())

    async def started():
        return read_record(tmp_path).is_running() or None

    await until("the program did not start", started)
    yield read_record(tmp_path)
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task
    detour.close()
    assert not read_record(tmp_path).is_running()
    for thread in threading.enumerate():
        if thread.name == program_log.THREAD_NAME:  # it closes its pipe after the program's exit
            thread.join()


async def test_program_is_started_again_only_after_it_has_exited(record):
    with pytest.raises(LabError, match="still running"):
        await restart(record, "node1", False)
    await kill([record.node("node1").process])

    (process,) = await restart(record, "node1", False)

    assert is_running(process)
    assert read_record(record.state_dir).node("node1").process == process


async def test_request_with_another_secret_is_refused(record, tmp_path):
    other = tmp_path / "x"
    other.mkdir()
    (other / SECRET_LINK).write_text("guess")
    socket_path(other, "node1").symlink_to(socket_path(tmp_path, "node1"))

    with pytest.raises(LabError, match="lacks the lab's secret"):
        await restart(replace(record, state_dir=other), "node1", False)


async def test_other_requests_are_refused(record):
    with pytest.raises(LabError, match="invalid request"):
        await asyncio.to_thread(ask_supervisor, record, "node1", {"do": "run"})


async def test_death_and_restart_are_logged(record, capfd):
    with pytest.raises(LabError, match="still running"):  # the reply waits until it is ready
        await restart(record, "node1", False)
    process = record.node("node1").process
    send_signal(process, signal.SIGKILL)
    await wait_for_states([process], "ZX")

    await restart(record, "node1", False)

    died, started = (line for line in capfd.readouterr().err.splitlines() if "node1" in line)
    assert "node1 was killed by signal 9" in died
    assert "hvlab fault heal --all" in died
    assert "Starting node1 again." in started


async def test_output_is_copied_to_the_log_in_the_lab_folder(record):
    async def logged():
        return "serving" in record.log_path("node1").read_text() or None

    waiting = until("the output was not logged", logged)
    assert await asyncio.to_thread(asyncio.run, waiting)  # the thread has real time


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM])
async def test_socket_is_lent(record, kind):
    with await asyncio.to_thread(borrow_socket, record, "node1", kind) as lent:
        assert lent.family is socket.AF_INET
        assert lent.type is kind
