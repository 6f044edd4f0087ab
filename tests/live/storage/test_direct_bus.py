"""Disks on Fibre Channel depend on no network, as in the simulation."""

import pytest

from lab.deploy.cluster import running_cluster
from lab.faults import observing, san_admin
from lab.faults.effects import SanPathCut
from lab.faults.network import CutNetwork
from lab.process.home import Home
from lab.topology.topology import parse_topology

pytestmark = pytest.mark.live

TOPOLOGY = """
name: fibre
relay: true
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true}
  backup: {subnet: 10.0.2.0/24, role: None}
nodes: {node1: }
san: {bus: Fibre Channel, luns: [{name: data, size: 64MiB, use: volume}]}
"""
VM = {"name": "db", "memory": "4MiB", "volume": "Volume1", "disks": ["1MiB"]}


async def test_disks_outlast_the_cut_of_a_network_but_not_that_of_their_path(tmp_path):
    async with running_cluster(parse_topology(TOPOLOGY), Home(tmp_path)) as cluster:
        await CutNetwork(cluster.lab, "backup").apply()
        await cluster.api.post("/vms", VM)
        await cluster.wait_online("db")

        assert await observing.san_effects(cluster.lab) == []
        assert await san_admin.cut(cluster.lab, "node1") > 0
        assert await observing.san_effects(cluster.lab) == [SanPathCut("node1", "backup")]
        await san_admin.heal(cluster.lab, "node1")
