"""The agent process: memory footprint, startup cost and startup errors."""

import asyncio
import resource
import socket
import sys
from contextlib import closing
from pathlib import Path

import psutil
import pytest

from lab.deploy.cluster import ANY_PORT, make_topology
from lab.deploy.launch import Programs
from lab.deploy.supervisor import start_lab, stop_lab
from lab.deploy.worker_probe import pss_bytes
from lab.process.home import Home
from lab.process.procfs import descendants
from protocol.auth.io.secret_file import create_secret_file
from tests.live.cluster import live_cluster

PSS_MAX_BYTES = 60 << 20
START_MAX_PROCESSOR_S = 20.0
HOST = "127.77.3.1"


async def test_idle_agent_and_fork_server_stay_within_the_memory_limit(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    """PSS per agent is highest when few agents share the libraries."""
    async with live_cluster(1, tmp_path, failure_logs) as cluster:
        node = cluster.lab.nodes[0].process
        warm = descendants(node)
        assert len(warm) == 1
        assert pss_bytes(node) + pss_bytes(warm[0]) < PSS_MAX_BYTES


async def test_sixteen_agents_and_coordinator_start_and_stop_within_cpu_budget(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    home = Home(tmp_path / "home")
    failure_logs.append(home.folder("test") / "logs")
    before_s = processor_s()
    record = await start_lab(make_topology(16, memory="64MiB"), home, ANY_PORT, Programs())
    agents_s = sum(sum(psutil.Process(node.pid).cpu_times()[:2]) for node in record.nodes)
    await stop_lab(record)
    assert agents_s + processor_s() - before_s < START_MAX_PROCESSOR_S


def processor_s() -> float:
    """Return the CPU time of exited children; agents are not children of this process."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


async def refused(*args: str) -> tuple[int | None, str]:
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "agent",
        *args,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    _, stderr = await process.communicate()
    return process.returncode, stderr.decode().strip().splitlines()[-1]


def args(state: Path, **changed: str) -> list[str]:
    """Return valid agent arguments with some overridden."""
    secret = state / "cluster.secret"
    create_secret_file(secret)
    options = {
        "secret-file": str(secret),
        "node": "node1",
        "state-dir": str(state),
        "network": f"management={HOST}",
        "coordinator": f"{HOST}:9",
        "memory-bytes": "1048576",
        "heartbeat-port": "0",
        "migration-port": "0",
        "tracker": "map",
        **{name.replace("_", "-"): word for name, word in changed.items()},
    }
    return [word for name, value in options.items() for word in (f"--{name}", value)]


@pytest.mark.parametrize(
    ("kind", "option", "says"),
    [
        (socket.SOCK_DGRAM, "heartbeat_port", "cannot listen for heartbeats on"),
        (socket.SOCK_STREAM, "migration_port", "cannot listen for migrations on"),
    ],
)
async def test_port_in_use_gives_a_one_line_error(
    tmp_path: Path, kind: socket.SocketKind, option: str, says: str
) -> None:
    with closing(socket.socket(socket.AF_INET, kind)) as taken:
        taken.bind((HOST, 0))
        if kind is socket.SOCK_STREAM:
            taken.listen()
        port = str(taken.getsockname()[1])

        status, stderr = await refused(*args(tmp_path, **{option: port}))

    assert status == 1
    assert stderr.startswith(f"agent node1: {says} {HOST}")
    assert f"port {port}: Address already in use" in stderr
    assert option.replace("_", "-") in stderr


@pytest.mark.parametrize(
    ("changed", "status", "fragment"),
    [
        ({"heartbeat_port": "65536"}, 2, "invalid port '65536': expected 0 to 65535"),
        ({"coordinator": "127.0.0.1"}, 2, "ADDR:PORT"),
        ({"network": "management"}, 2, "NAME=ADDR"),
        ({"memory_bytes": "0"}, 1, "at least one page"),
        ({"node": ""}, 1, "needs a node name"),
        ({"network": "management=192.0.2.1"}, 1, "Cannot assign requested address"),
        ({"state_dir": "/proc/nowhere"}, 1, "choose a folder that this user can write to"),
    ],
)
async def test_invalid_start_gives_a_one_line_error(
    tmp_path: Path, changed: dict[str, str], status: int, fragment: str
) -> None:
    ended, stderr = await refused(*args(tmp_path, **changed))
    assert ended == status
    assert fragment in stderr
