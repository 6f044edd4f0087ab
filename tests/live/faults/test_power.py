"""A node's shutdown keeps the memory of its guests."""

import asyncio

import pytest

from hvlab import Failed, Lab
from lab.faults.power import VOTE_CHANGE_TIMEOUT_S

TOPOLOGY = """
name: power
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {node1: {}, node2: {}, node3: {}}
san: {luns: [{name: data, size: 256MiB, use: volume}]}
"""


async def test_shutdown_waits_for_a_migration_of_the_node(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    async with Lab(topology=TOPOLOGY, check=True) as lab:
        await lab.create_vm("db", "4MiB", node="node1", workload="wave:rate=100KB/s")
        moving = asyncio.create_task(lab.migrate("db", to="node2", rate="2MB/s"))
        await lab.expect(lambda now: "db" in now.migrations or moving.done())

        await lab.run("power", "off", "node1")

        assert (await moving).outcome == "completed"
        assert "restart" not in {each.kind for each in await lab.disruptions()}


async def test_shutdown_waits_for_a_change_of_the_witness(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    topology = """
    name: power
    timing: {delay: 1s, threshold: 10}
    networks: {lan: {subnet: 10.0.1.0/24}}
    nodes: {node1: {}, node2: {}}
    quorum: {witness: {share: first}}
    """
    async with Lab(topology=topology) as lab, asyncio.TaskGroup() as group:
        await lab.expect(lambda now: now.votes.present == 3)
        # The folder stays the same, because paused nodes could not probe another.
        folder = (await lab.run("quorum", "show"))["witness"]["path"]
        change = ("quorum", "set", "NodeAndDiskMajority", "--witness", folder)
        for node in lab.nodes:  # the change stays pending until they acknowledge it
            await lab.fault("pause", node)
        group.create_task(lab.run(*change))
        await lab.expect(lambda now: is_changing(lab))

        stopping = group.create_task(lab.run("power", "off", "node1"))

        await lab.expect_always(lambda now: not stopping.done(), for_s=3)
        await lab.heal_all()
        await stopping
        # The node is Down as soon as it leaves. The event follows when that view is committed.
        await lab.expect(lambda now: lab.events(id=9024, node="node1"), within_s=60)


async def test_shutdown_does_not_wait_for_the_witness_of_a_stopped_cluster(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    topology = """
    name: power
    networks: {lan: {subnet: 10.0.1.0/24}}
    nodes: {node1: {}, node2: {}}
    quorum: {witness: {share: witness}}
    """
    async with Lab(topology=topology) as lab:
        await lab.run("cluster", "stop")

        async with asyncio.timeout(VOTE_CHANGE_TIMEOUT_S / 2):
            assert (await lab.run("power", "off", "node1"))["done"]


async def test_node_that_the_quorum_needs_saves_its_vm_and_the_next_reports_its_loss(
    tmp_path, monkeypatch
):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    async with Lab(topology=TOPOLOGY.replace(", node3: {}", "")) as lab:
        await lab.create_vm("db", "4MiB", node="node1")
        await lab.create_vm("web", "4MiB", node="node2")

        result = await lab.run("power", "off", "node1")

        assert "memory_given_up" not in result
        assert result["left_without_quorum"] == ["web"]
        assert "hvlab cluster stop" in result["warnings"][0]
        assert (await lab.run("vm", "show", "db"))["saved"]
        await lab.expect(lambda now: not now.has_quorum)
        with pytest.raises(Failed, match="web") as failure:
            await lab.run("power", "off", "node2")
        assert failure.value.code == "memory-lost"


@pytest.mark.parametrize(("grace_s", "is_lost"), [(0, True), (120, False)])
async def test_restart_reports_what_the_other_node_lost(tmp_path, monkeypatch, grace_s, is_lost):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    settings = f"timing: {{delay: 250ms}}\nproperties: {{QuorumGraceTime: {grace_s}}}"
    async with Lab(topology=TOPOLOGY.replace(", node3: {}", "") + settings) as lab:
        await lab.create_vm("web", "4MiB", node="node2")

        result = await lab.run("power", "restart", "node1")

        assert result["left_without_quorum"] == ["web"]
        assert ("warnings" in result) == is_lost
        assert all("web was lost" in line for line in result.get("warnings", ()))


async def is_changing(lab):
    return (await lab.run("quorum", "show"))["pending"]
