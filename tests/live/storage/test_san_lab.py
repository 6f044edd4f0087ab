"""A real lab with a SAN: volumes from the topology, path cuts, and a SAN restart."""

from pathlib import Path

import pytest

from lab.common.errors import LabError
from lab.common.polling import until
from lab.deploy.cluster import Cluster, running_cluster
from lab.faults import process_ops, san_admin
from lab.process.home import Home, read_record
from lab.process.procfs import is_running
from lab.topology.topology import parse_topology

pytestmark = pytest.mark.live

TOPOLOGY = """\
name: shared
timing: {delay: 250ms, threshold: 5}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}}
coordinator: {networks: [management]}
san:
  luns: [{name: data1, size: 64MiB, use: volume}, {name: data2, size: 64MiB, use: disk}]
  chap: {name: hvlab, secret: a-long-enough-secret}
"""


async def until_access(cluster: Cluster, node: str, access: str) -> None:
    async def look() -> bool | None:
        (volume,) = await cluster.api.get("/volumes")
        ways = {way["node"]: way["access"] for way in volume["nodes"]}
        return True if ways.get(node) == access else None

    await until(f"{node} did not get {access} access", look)


async def test_a_lab_has_the_volumes_of_its_file_and_each_path_can_be_cut_and_healed(
    tmp_path: Path,
) -> None:
    async with running_cluster(parse_topology(TOPOLOGY), Home(tmp_path)) as cluster:
        lab = cluster.lab
        public = lab.public()["san"]
        assert is_running(lab.san.process)
        assert public["pid"] == lab.san.pid
        assert public["portals"] == list(lab.san.portals)
        (volume,) = await cluster.api.get("/volumes")
        assert volume["path"] == "ClusterStorage/Volume1"
        disks = {row["id"]: row for row in await cluster.api.get("/disks")}
        second = disks[lab.san.ready["luns"]["data2"]]
        assert second["role"] == "Available Storage"

        other = "node2" if volume["owner"] == "node1" else "node1"
        assert await san_admin.cut(lab, other) >= 1
        await until_access(cluster, other, "redirected")
        await san_admin.heal(lab, other)
        await until_access(cluster, other, "direct")

        await process_ops.kill(lab, "san", agent_only=False)
        with pytest.raises(LabError, match="cannot connect to the SAN"):
            await san_admin.cut(lab, other)
        await process_ops.restart(lab, "san", agent_only=False)
        lab = cluster.lab = read_record(lab.state_dir) or lab
        await until_access(cluster, other, "direct")
        san = lab.san.process
    assert not is_running(san)


async def test_cutting_an_unknown_san_path_is_a_clear_error(tmp_path: Path) -> None:
    async with running_cluster(parse_topology(TOPOLOGY), Home(tmp_path)) as cluster:
        with pytest.raises(LabError, match="no portal on 'management': its portals are on storage"):
            await san_admin.cut(cluster.lab, "node1", "management")
        with pytest.raises(LabError, match="has no node 'node9'"):
            await san_admin.cut(cluster.lab, "node9")
