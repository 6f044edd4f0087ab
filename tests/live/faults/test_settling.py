"""Starts, restarts and heals return only once the cluster has settled."""

import os
import subprocess
import sys

import pytest

from hvlab import Inconclusive, Lab

WITH_SAN = """
name: settling
timing: {delay: 250ms, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}}
quorum: {witness: {disk: quorum1}}
san: {luns: [{name: data1, size: 32MiB, use: volume}, {name: quorum1, size: 16MiB}]}
vms: {db: {memory: 4MiB, disk: 1MiB, node: node2, workload: "ledger:rate=10/s"}}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HVLAB_HOME", str(tmp_path_factory.mktemp("home")))
        with Lab(topology=WITH_SAN, relay=True) as lab:
            yield lab


async def assert_settled(lab):
    """Look once, and with other words than the code that waits."""
    now = await lab.state()
    nodes = await lab.run("node", "list")
    quorum = await lab.run("quorum", "show")
    volume = await lab.run("csv", "show", "Volume1")

    assert [node["state"] for node in nodes] == ["Up", "Up"]
    assert all(node["lease_s"] for node in nodes)
    assert quorum["may_fail"] == 1
    assert [node["access"] for node in volume["nodes"]] == ["direct", "direct"]
    assert now.vms["db"].state == "Online"


async def until_node2_is_down(lab):
    await lab.expect(lambda now: now.nodes["node2"].state == "Down")


async def test_new_lab_has_settled(lab):
    await assert_settled(lab)


async def test_heal_of_a_kill_waits(lab):
    async with await lab.fault("kill", "node2"):
        pass  # the cluster has not even noticed it

    await assert_settled(lab)


async def test_heal_of_a_held_fault_waits(lab):
    async with await lab.arm("pause", "node2"):
        await until_node2_is_down(lab)

    await assert_settled(lab)


async def test_restart_of_the_coordinator_waits(lab):
    await lab.fault("kill", "coordinator")
    await lab.fault("restart", "coordinator")

    await assert_settled(lab)


async def test_start_of_the_cluster_waits(lab):
    await lab.run("cluster", "stop")
    await lab.run("cluster", "start")

    await assert_settled(lab)


async def test_only_the_heal_of_the_last_fault_waits(lab):
    killed = await lab.fault("kill", "node2")
    async with await lab.fault("isolate", "node2"):
        await until_node2_is_down(lab)
        await killed.heal()
        assert (await lab.state()).nodes["node2"].state != "Up"

    await assert_settled(lab)


async def test_offline_volume_and_stopped_vm_are_not_awaited(lab):
    await lab.run("vm", "stop", "db")
    volume = await lab.run("csv", "show", "Volume1")
    await lab.run("resource", "stop", volume["disk"])

    await lab.heal_all()

    assert (await lab.run("csv", "show", "Volume1"))["state"] == "offline"


async def test_forming_without_heartbeats_fails_and_names_the_nodes(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    async with Lab(nodes=2, relay=True) as lab:
        await lab.run("cluster", "remove", lab.name, yes=True)
        await lab.run("fault", "cut", "node1", class_="heartbeat")

        with pytest.raises(Inconclusive, match="no quorum: none of node1, node2"):
            await lab.run("cluster", "create", "again")

        await lab.heal_all()
        assert (await lab.create_vm("web")).state == "Online"


SHARING_TESTS = """
import pytest

labs = []


@pytest.mark.parametrize("inject", ["fault", "arm"])
@pytest.mark.asyncio
async def test_finds_the_node_up_and_loses_it(cluster, inject):
    labs.append(cluster.name)
    assert (await cluster.state()).nodes["node3"].state == "Up"
    await getattr(cluster, inject)("kill", "node3")
    await cluster.expect(lambda now: now.nodes["node3"].state == "Down")


@pytest.mark.asyncio
async def test_has_the_same_lab_with_the_node_up(cluster):
    assert labs == [cluster.name] * 2
    assert (await cluster.state()).nodes["node3"].state == "Up"
"""


def test_next_test_of_a_shared_lab_finds_it_settled(tmp_path):
    (tmp_path / "test_sharing.py").write_text(SHARING_TESTS)

    run = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-p", "no:hypothesispytest"],
        cwd=tmp_path,
        env={**os.environ, "HVLAB_HOME": str(tmp_path / "home")},
        capture_output=True,
        text=True,
        check=False,
    )

    assert "3 passed" in run.stdout, run.stdout
