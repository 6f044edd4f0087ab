"""What `make compose-test` checks of links and post-copy. It gives this file to pytest."""

import contextlib
import json
import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from hvlab import Lab
from lab.common.errors import LabError
from lab.containers.complete_file import compose_text
from lab.deploy.shared_folder import FOLDER
from lab.net.compose import RELAY_LOAD_SOCKET
from lab.net.compose.docker import compose_files, list_labelled, run_command
from lab.topology.topology import parse_topology

TOPOLOGY = """\
name: far
networks:
  lan: {subnet: 10.77.1.0/24, gateway: true}
  wan: {subnet: 10.77.2.0/24, rate: 100Mbit/s, delay: 25ms, loss: 1%, role: None}
nodes: {node1: , node2: }
userfaultfd: true
"""
PROBE_TRIES = 3
"""A probe is a statistical test, and needs CPU time."""

TIME_TO_CONNECT = """\
import socket, time
began_s = time.monotonic()
socket.create_connection(("10.77.2.2", 6600))
print(time.monotonic() - began_s)
"""
KILL_RELAY = f"""\
import os, pathlib
from agent.migration.io.load_meter import listener_pid
pid = listener_pid(pathlib.Path("{FOLDER / RELAY_LOAD_SOCKET}"))
assert pid
os.kill(pid, 9)
"""
NET_ADMIN = 1 << 12


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    file = tmp_path_factory.mktemp("far") / "far.yaml"
    file.write_text(TOPOLOGY)
    with Lab(topology=file, fabric="compose") as started:
        yield started


def in_container(service: str, *command: str) -> str:
    (container,) = list_labelled("container", f"com.docker.compose.service={service}", "hvlab.lab")
    return run_command(["docker", "exec", container, *command])


def probed_delays_s() -> list[float]:
    """Return the configured delay of each path, if `hvlab network probe` exits with 0."""
    probe = partial(in_container, "console", "hvlab", "network", "probe", "--json")
    for _ in range(PROBE_TRIES - 1):
        with contextlib.suppress(LabError):
            reply = probe()
            break
    else:
        reply = probe()
    return [way["set"]["delay_s"] for way in json.loads(reply)["paths"]]


def test_links_have_the_delay_and_loss_of_the_topology(lab: Lab) -> None:
    assert probed_delays_s() == [0.025, 0.025]


async def test_probe_runs_from_a_test(lab: Lab) -> None:
    probe = await lab.run("network", "probe")

    assert len(probe["paths"]) == 2


async def test_delay_fault_outlasts_the_relay(lab: Lab) -> None:
    async with await lab.fault("delay", "node1", network="wan", delay="30ms"):
        in_container("lab_folder", "python", "-c", KILL_RELAY)

        assert probed_delays_s() == [0.055, 0.055]


def test_no_process_keeps_more_than_net_admin(lab: Lab) -> None:
    statuses = in_container("console", "/bin/sh", "-c", "cat /proc/[0-9]*/status || true")

    pythons = re.findall(r"Name:\tpython.*?CapPrm:\t(\w+)", statuses, re.DOTALL)
    assert {int(capabilities, 16) for capabilities in pythons} == {0, NET_ADMIN}


@pytest.mark.parametrize("guest", ["synthetic", "linux"])
async def test_post_copy_runs_if_it_is_allowed(lab: Lab, guest: str) -> None:
    options = ("--guest=linux",) if guest == "linux" else ("--workload=uniform",)
    await lab.run("vm", "create", guest, "--node=node1", "--memory=128MiB", *options)

    moved = await lab.migrate(guest, to="node2", policy="post-copy")

    assert moved.outcome == "completed"


def test_file_without_a_console_applies_the_delay(tmp_path: Path) -> None:
    file = tmp_path / "compose.yaml"
    file.write_text(compose_text(parse_topology(TOPOLOGY), "far.yaml"))
    compose = partial(compose_files, "hvlab-plain", [file])
    try:
        compose("up", "--wait")

        assert float(compose("exec", "-T", "node1", "python", "-c", TIME_TO_CONNECT)) >= 0.05
    finally:
        compose("down", "--volumes")
