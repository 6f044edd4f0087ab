"""The shared fork server: whom it serves, and what happens when it or its owner dies."""

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psutil
import pytest

from hvlab import Lab
from lab.common.errors import LabError
from lab.common.polling import until
from lab.deploy.cluster import ANY_PORT, make_topology
from lab.deploy.supervisor import kill_node, restart_node, start_lab, stop_lab
from lab.process.home import Home, read_record
from lab.process.procfs import is_running, stat, with_variable
from lab.process.spawn import kill
from protocol.client.io.batch import BATCH
from protocol.io.fork_server import REQUEST_BYTES_MAX, UNKNOWN_EXIT_CODE, try_fork, use_fork_server
from protocol.io.packages import FORK_SERVER_VARIABLE, child_environment
from protocol.io.processes import PipedChild, kill_group
from tests.live.cli import ROOT
from tests.live.cluster import live_cluster
from tests.live.wires import needs_rights
from tests.support.environment import without_settings
from tests.support.other_user import needs_other_user
from tests.support.pwsh import needs_pwsh
from tests.support.unprivileged import NOBODY

SERVER = "lab.process.fork_server_main"

HANGING_TEST = """
import asyncio, pathlib, pytest
from tests.live.cluster import live_cluster

async def hang(folder):
    async with live_cluster(1, folder, []) as cluster:
        await cluster.create("vm1", "16MiB", "node1", "wave")
        (folder / "running").touch()
        await asyncio.Event().wait()

@pytest.mark.live
def test_hangs():
    asyncio.run(hang(pathlib.Path(__file__).parent))
"""

# A child of the server would wait for the request, and not close the connection.
CONNECT_AS = """
import os, socket, sys
os.setuid(int(sys.argv[1]))
link = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
link.connect(sys.argv[2].replace("@", "\\0"))
assert link.recv(1) == b""
"""


def server_addresses():
    """Return the addresses of the fork server that this process has started."""
    (server,) = [child for child in psutil.Process().children() if SERVER in child.cmdline()]
    return [link.laddr for link in server.net_connections("unix")]


def is_forked(program):
    return SERVER in psutil.Process(program.pid).parent().cmdline()


async def restart_by_command(cluster, node, **variables):
    await kill_node(cluster.lab, node)
    home = str(cluster.lab.state_dir.parents[1])
    command = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "lab", "fault", "restart", node),
        env=child_environment({**os.environ, "HVLAB_HOME": home, **variables}),
    )
    assert await command.wait() == 0
    return read_record(cluster.lab.state_dir).node(node)


async def test_descendant_is_served_with_its_environment_unless_python_would_differ(
    tmp_path, failure_logs, monkeypatch
):
    monkeypatch.setenv("OF_THE_TEST", "1")
    async with live_cluster(2, tmp_path, failure_logs) as cluster:
        monkeypatch.delenv("OF_THE_TEST")
        assert all(map(is_forked, cluster.lab.programs))
        assert "OF_THE_TEST" in psutil.Process(cluster.lab.node("node1").pid).environ()

        node = await restart_by_command(cluster, "node1", OF_THE_COMMAND="1")
        assert is_forked(node)
        assert "OF_THE_COMMAND" in psutil.Process(node.pid).environ()
        assert "OF_THE_TEST" not in psutil.Process(node.pid).environ()

        node = await restart_by_command(cluster, "node2", PYTHONPATH=str(tmp_path))
        assert not is_forked(node)


async def programs_of_a_failure_test(home, **options):
    """Return for each program of a checked lab with an armed fault whether it was forked."""
    async with Lab(nodes=3, check=True, **options) as lab:
        await lab.create_vm("vm1", node="node1")
        await lab.arm("kill", "target", at="copy")
        found = with_variable("HVLAB_HOME", lambda value: value == str(home))
        leaders = [psutil.Process(each.pid) for each in found if os.getsid(each.pid) == each.pid]
        forked = [(leader.cmdline()[2], is_forked(leader)) for leader in leaders]
        assert (await lab.migrate("vm1", to="node2")).outcome == "failed"
    assert with_variable("HVLAB_HOME", lambda value: value == str(home)) == ()
    return forked


PROGRAMS_OF_A_TEST = {"agent", "coordinator", "lab", "lab.commands.observers"}


@pytest.mark.parametrize("fabric", ["loopback", pytest.param("netns", marks=needs_rights)])
async def test_every_program_of_a_failure_test_is_forked(fabric, tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))

    programs = await programs_of_a_failure_test(tmp_path, fabric=fabric)

    assert set(programs) == {(name, True) for name in PROGRAMS_OF_A_TEST}


async def test_failure_test_works_with_a_real_start_of_every_program(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    for name in ("FIRST_HALF", "SECOND_HALF"):  # no request can hold this environment
        monkeypatch.setenv(name, "x" * (REQUEST_BYTES_MAX // 2))

    programs = await programs_of_a_failure_test(tmp_path)

    assert set(programs) == {(name, False) for name in PROGRAMS_OF_A_TEST}


def ended(process):
    process.close_input()
    with process.stdout:
        return process.child.wait(120)


def test_forked_command_has_its_launchers_folder_and_umask_and_reports_its_exit_code(tmp_path):
    umask = os.umask(0o027)
    try:
        batch = PipedChild(BATCH, child_environment(), tmp_path)
    finally:
        os.umask(umask)
    process = psutil.Process(batch.child.pid)

    assert is_forked(process)
    assert process.cwd() == str(tmp_path)
    assert "Umask:\t0027" in Path(f"/proc/{process.pid}/status").read_text()
    assert batch.child.poll() is None
    batch.stdin.write("no-such-command\n")
    assert ended(batch) == 2


def test_signal_that_ended_a_forked_command_is_reported():
    batch = PipedChild(BATCH, child_environment())

    kill_group(batch.child)

    assert ended(batch) == -signal.SIGKILL


def test_command_that_outlives_its_server_is_awaited_and_never_called_successful(
    tmp_path, monkeypatch
):
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))  # to get a server of this test's own
    with use_fork_server():
        batch = PipedChild(BATCH, child_environment())
        assert is_forked(batch.child)

    assert batch.child.poll() is None
    assert ended(batch) == UNKNOWN_EXIT_CODE


async def test_lab_outlives_its_fork_server(tmp_path, failure_logs, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))  # to get a server of this test's own
    with use_fork_server():
        async with live_cluster(3, tmp_path, failure_logs) as cluster:
            server = psutil.Process(cluster.lab.coordinators[0].pid).parent()
            assert SERVER in server.cmdline()
            os.killpg(server.pid, signal.SIGKILL)

            await cluster.create("vm1", "16MiB", "node1", "wave")
            assert all(is_running(program.process) for program in cluster.lab.programs)

            await kill_node(cluster.lab, "node2")
            await cluster.wait_for_node("node2", "Down")
            await restart_node(cluster.lab, "node2")
            await cluster.wait_for_node("node2", "Up")
            vm = await cluster.create("vm2", "16MiB", "node2", "wave")
            assert vm["node"] == "node2"


async def test_restart_during_the_removal_of_its_lab_leaves_nothing(tmp_path, monkeypatch):
    """When pytest is killed, its armed faults heal while its labs are removed."""
    monkeypatch.setenv("OF_THE_LAB", str(tmp_path))
    lab = await start_lab(make_topology(2), Home(tmp_path), ANY_PORT)
    await kill_node(lab, "node2")

    removal = asyncio.create_task(stop_lab(lab))
    await asyncio.sleep(0)  # it has read the record, and waits for the other programs
    with contextlib.suppress(LabError, OSError):
        await restart_node(lab, "node2")
    await removal

    left = with_variable("OF_THE_LAB", lambda value: value == str(tmp_path))
    await kill(left)
    assert left == ()
    assert not lab.state_dir.exists()


@needs_other_user
def test_other_user_is_turned_away():
    ours = [path for path in server_addresses() if path.endswith("/coordinator")]
    script = [sys.executable, "-IS", "-c", CONNECT_AS, str(NOBODY), *ours]

    assert ours
    assert subprocess.run(script, timeout=120, check=False).returncode == 0


async def assert_kill_leaves_no_process(argv, folder, *, is_server_dead=False):
    """Kill `argv` once it has created the file `running`. It gets a fork server of its own."""
    variables = {"OF_THE_RUN": str(folder), "HVLAB_HOME": str(folder / "home")}
    environment = child_environment(without_settings("HVLAB_PWSH") | variables)
    del environment[FORK_SERVER_VARIABLE]

    def processes():
        return with_variable("OF_THE_RUN", lambda value: value == str(folder))

    async def is_lab_running():
        in_rehearsal = any(folder.glob("home/rehearsals/*/running"))
        return (folder / "running").exists() or in_rehearsal or None

    async def is_all_gone():
        return not processes() or None

    options = {"cwd": ROOT, "env": environment, "stdin": subprocess.DEVNULL}
    with subprocess.Popen(argv, **options) as run:  # noqa: ASYNC220
        try:
            await until("the lab did not start", is_lab_running, 600)
            children = psutil.Process(run.pid).children()
            (server,) = [child for child in children if SERVER in child.cmdline()]
            assert stat(server.pid).process in processes()
            if is_server_dead:
                os.killpg(server.pid, signal.SIGKILL)
            run.kill()

            assert await until("processes were left", is_all_gone, 60, every_s=0.2)
        finally:
            await kill(processes())


async def test_killed_test_run_leaves_no_process_even_if_its_server_has_died(tmp_path):
    (tmp_path / "test_hanging.py").write_text(HANGING_TEST)
    (tmp_path / "pytest.ini").write_text("[pytest]\nmarkers = live")
    options = ["-p", "tests.conftest", "-c", tmp_path / "pytest.ini"]
    argv = [sys.executable, "-m", "pytest", *options, tmp_path]

    await assert_kill_leaves_no_process(argv, tmp_path, is_server_dead=True)


@needs_pwsh
async def test_killed_rehearsal_leaves_no_process(tmp_path):
    script = tmp_path / "hang.ps1"
    script.write_text("sh -c 'setsid sleep 900 & touch $HVLAB_HOME/running; sleep 900'")
    topology = ROOT / "tests/windows/rehearsal/live/lab.yaml"
    argv = [sys.executable, "-m", "lab", "rehearse", script, "--topology", topology]

    await assert_kill_leaves_no_process(argv, tmp_path)


def test_thread_that_once_had_real_time_priority_is_still_served():
    def fork_after_a_boost():
        os.sched_setscheduler(0, os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))
        with Path(os.devnull).open("r+") as null:
            return try_fork(BATCH, child_environment(), dict.fromkeys(range(3), null.fileno()))

    with ThreadPoolExecutor(1) as thread:
        forked = thread.submit(fork_after_a_boost).result()

    assert forked is not None
    assert forked.wait() == 0
