"""Links of several Gbit/s on the default fabric. These facts hold on a machine of any speed."""

from hvlab import Lab

TOPOLOGY = """
name: fast
timing: {threshold: 20}
networks:
  fast: {subnet: 10.0.1.0/24, rate: 2600Mbit/s}
  beyond: {subnet: 10.0.2.0/24, rate: 1000Gbit/s}
nodes: {node1: , node2: }
"""


async def test_fast_link_is_not_exceeded_and_an_unreachable_rate_is_reported():
    async with Lab(topology=TOPOLOGY) as lab:
        await lab.create_vm("db", "256MiB", node="node1")

        await lab.run("network", "order", "fast")
        first_round = (await lab.migrate("db", "node2")).rounds[0]
        acknowledged_s = first_round["seconds"] + first_round["overlap_s"]
        assert first_round["wire_bytes"] / acknowledged_s <= 325e6

        await lab.run("network", "order", "beyond")
        migration = await lab.migrate("db", "node1")
        assert migration.machine_limit is not None, migration.rounds[0]
        assert migration.machine_limit["reached_bytes_per_s"] < 0.5 * 125e9
        assert any("machine was the limit" in event.text for event in await lab.events())
