"""A node's shutdown keeps the memory of its guests."""

import asyncio

from hvlab import Lab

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
