"""The bytes of a save, as the relay of a real lab counts them."""

from lab.common.polling import until
from lab.deploy.cluster import running_cluster
from lab.net.traffic import read_class_traffic
from lab.process.home import Home
from lab.topology.topology import parse_topology

MEMORY_BYTES = 48 << 20
TOPOLOGY = """
name: saving
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  csv: {subnet: 10.0.2.0/24, metric: 900}
  storage: {subnet: 10.0.8.0/24, role: None, rate: 1Gbit/s}
nodes: {node1: , node2: , node3: }
coordinator: {networks: [management]}
san: {luns: [{name: data1, size: 4GiB, use: volume}]}
"""


def sent_bytes(cluster):
    """Return the bytes on the SAN's network, in both directions and with all headers."""
    return read_class_traffic(cluster.lab, "storage")["storage"].sent_bytes


async def test_save_sends_each_byte_once(tmp_path):
    home = Home.temporary(tmp_path / "home")
    async with running_cluster(parse_topology(TOPOLOGY), home) as cluster:
        settings = {"name": "vm", "node": "node2", "workload": "idle", "memory": MEMORY_BYTES}
        await cluster.api.post("/vms", {**settings, "volume": "Volume1", "disks": [64 << 20]})
        await cluster.wait_online("vm", within_s=120)
        before_bytes = sent_bytes(cluster)

        async def is_saved():
            row = await cluster.vm("vm")
            return row if row["state"] == "Offline" and row["saved"] else None

        await cluster.api.post("/vms/vm/save")
        await until("vm was not saved", is_saved, 120)

        assert 1.0 < (sent_bytes(cluster) - before_bytes) / MEMORY_BYTES < 1.1
