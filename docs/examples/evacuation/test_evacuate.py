"""Tests of evacuate.py against a running cluster, including one with a dead node."""

import os
import subprocess
import sys
from asyncio import to_thread
from pathlib import Path

import pytest

from hvlab import Lab

SCRIPT = Path(__file__).with_name("evacuate.py")


async def evacuate(lab: Lab, node: str) -> int:
    """Run the script in a subprocess and return its exit code."""
    environment = {**os.environ, "HVLAB_API": lab.api}
    done = await to_thread(subprocess.run, [sys.executable, SCRIPT, node], env=environment)
    return done.returncode


async def test_vm_runs_on_another_node_afterwards(cluster: Lab) -> None:
    await cluster.create_vm("web01", node="node1")

    assert await evacuate(cluster, "node1") == 0

    assert (await cluster.vm("web01")).node != "node1"
    await cluster.expect(lambda now: now.vms["web01"].steps > 0)


async def test_next_target_is_tried_if_the_first_has_just_died(lab: Lab) -> None:
    await lab.create_vm("web01", node="node1")
    await lab.fault("kill", "node2")  # the cluster has not noticed yet

    assert await evacuate(lab, "node1") == 0

    assert (await lab.vm("web01")).node == "node3"


@pytest.mark.hvlab(nodes=2)
async def test_script_fails_and_vm_stays_if_no_node_accepts_it(cluster: Lab) -> None:
    await cluster.create_vm("web01", node="node1")
    await cluster.run("node", "pause", "node2")

    assert await evacuate(cluster, "node1") == 1

    assert (await cluster.vm("web01")).node == "node1"
