"""A node that is removed while a job waits for a volume's owner joins again."""

import pytest

from hvlab import Lab

TOPOLOGY = """
name: rejoin
relay: true
timing: {delay: 500ms, threshold: 5}
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {node1: {}, node2: {}, node3: {}}
san: {luns: [{name: data, size: 256MiB, use: volume}]}
"""


@pytest.mark.parametrize("job", ["checkpoint create", "vm save"])
async def test_node_joins_again(job, tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    async with Lab(topology=TOPOLOGY) as lab:
        owner = (await lab.state()).volumes["Volume1"].owner
        node = next(node for node in lab.nodes if node != owner)
        await lab.create_vm("db", "4MiB", node=node, disk="4MiB")

        async with await lab.fault("cut", node, peer=owner, class_="csv"):
            await lab.run(*job.split(), "db", "--no-wait")
            async with await lab.fault("partition", node):
                await lab.expect(lambda now: now.nodes[node].state == "Down")

        await lab.expect(lambda now: now.nodes[node].state == "Up", within_s=40)
