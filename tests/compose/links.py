"""What `make compose-test` checks of links and post-copy. It gives this file to pytest."""

import contextlib
import re
from functools import partial

import pytest

from hvlab import Inconclusive, Lab, Refused
from lab.containers.complete_file import compose_text
from lab.deploy.shared_folder import FOLDER
from lab.net.compose import RELAY_PID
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
NET_ADMIN = 1 << 12


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    file = tmp_path_factory.mktemp("far") / "far.yaml"
    file.write_text(TOPOLOGY)
    with Lab(topology=file, fabric="compose") as started:
        yield started


def in_container(service, *command):
    (container,) = list_labelled("container", f"com.docker.compose.service={service}", "hvlab.lab")
    return run_command(["docker", "exec", container, *command])


async def probed_delays_s(lab, network):
    for _ in range(PROBE_TRIES - 1):
        with contextlib.suppress(Refused, Inconclusive):
            return await probe(lab, network)
    return await probe(lab, network)


async def probe(lab, network):
    reply = await lab.run("network", "probe", network=network)
    return [way["set"]["delay_s"] for way in reply["ways"] if all(way["as_set"].values())]


async def test_links_have_the_delay_and_loss_of_the_topology(lab):
    assert await probed_delays_s(lab, "wan") == [0.025, 0.025]


async def test_delay_fault_outlasts_the_relay(lab):
    async with await lab.fault("delay", "node1", network="wan", delay="30ms"):
        in_container("lab_folder", "sh", "-c", f"kill -9 $(cat {FOLDER / RELAY_PID})")

        assert await probed_delays_s(lab, "wan") == [0.055, 0.055]


def test_no_process_keeps_more_than_net_admin(lab):
    statuses = in_container("console", "sh", "-c", "cat /proc/[0-9]*/status || true")

    pythons = re.findall(r"Name:\tpython.*?CapPrm:\t(\w+)", statuses, re.DOTALL)
    assert {int(capabilities, 16) for capabilities in pythons} == {0, NET_ADMIN}


@pytest.mark.parametrize(
    "guest", [{"workload": "uniform"}, {"guest": "linux"}], ids=["own", "linux"]
)
async def test_post_copy_runs_if_the_topology_allows_it(lab, guest, request):
    name = request.node.callspec.id
    await lab.create_vm(name, node="node1", memory="128MiB", **guest)

    moved = await lab.migrate(name, to="node2", policy="post-copy")

    assert moved.outcome == "completed"


def test_file_without_a_console_applies_the_delay(tmp_path):
    file = tmp_path / "compose.yaml"
    file.write_text(compose_text(parse_topology(TOPOLOGY), "far.yaml"))
    compose = partial(compose_files, "hvlab-plain", [file])
    try:
        compose("up", "--wait")

        assert float(compose("exec", "-T", "node1", "python", "-c", TIME_TO_CONNECT)) >= 0.05
    finally:
        compose("down", "--volumes")
