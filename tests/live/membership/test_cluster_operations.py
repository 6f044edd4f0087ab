"""Stopping and starting a cluster and its storage, on real nodes and a real SAN."""

import json

import pytest

from cli.errors import RequestRefused
from lab.common.polling import until
from lab.deploy.cluster import running_cluster
from lab.process.home import Home
from lab.topology.topology import parse_topology

pytestmark = pytest.mark.live

TOPOLOGY = """\
name: ops
timing: {delay: 250ms, threshold: 40}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 64MiB}, node2: {memory: 64MiB}}
coordinator: {networks: [management]}
san:
  luns: [{name: data1, size: 64MiB, use: volume}, {name: spare, size: 16MiB}]
"""
LEDGER = {"name": "books", "memory": "4MiB", "workload": "ledger:rate=200/s", "disks": ["2MiB"]}


async def when(api, path, is_ready):
    async def look():
        row = await api.get(path)
        return row if is_ready(row) else None

    return await until(f"{path} did not reach the expected state", look)


async def state(api, path, wanted):
    return await when(api, path, lambda row: row["state"] == wanted)


async def test_a_guest_resumes_after_a_stop_and_a_removed_disk_is_cleared(tmp_path):
    async with running_cluster(parse_topology(TOPOLOGY), Home(tmp_path)) as cluster:
        api, vm, volume = cluster.api, "/vms/books", "/resources/Cluster%20Disk%201"
        await api.post("/vms", {**LEDGER, "node": "node2"})
        before = await when(api, vm, lambda row: row["running"] and row["steps"] > 20)

        await api.post("/cluster/stop")
        stopped = await state(api, "/cluster", "Stopped")
        assert [node["state"] for node in stopped["nodes"]] == ["Down", "Down"]
        assert (await api.get(vm))["saved"]
        await api.post("/cluster/start")
        after = await when(api, vm, lambda row: row["running"] and row["steps"] > before["steps"])
        assert (after["node"], after["guid"], after["saved"]) == ("node2", before["guid"], False)

        await api.post(f"{volume}/stop")
        await state(api, volume, "Offline")
        assert (await api.get(vm))["saved"]
        await api.post(f"{volume}/start")
        await state(api, volume, "Online")
        assert (await api.post("/volumes/Volume1/check"))["sound"]

        used, spare = await api.get("/disks")
        with pytest.raises(RequestRefused) as refused:
            await api.post(f"/disks/{used['number']}/clear-reservation")
        assert refused.value.code == "disk-in-use"
        if not spare["clustered"]:
            await api.post("/disks", {"disk": spare["id"]})
        disk = "/resources/Cluster%20Disk%202"
        await state(api, disk, "Online")
        await api.post(f"{disk}/stop")
        await state(api, disk, "Offline")
        await api.delete(f"/disks/{spare['id']}")
        (record,) = tmp_path.rglob("spare*.reservations")
        assert json.loads(record.read_text())["registrations"]
        cleared = await api.post(f"/disks/{spare['number']}/clear-reservation", {"node": "node2"})
        assert cleared == {"disk": spare["id"], "node": "node2"}
        assert not record.exists() or not json.loads(record.read_text())["registrations"]
