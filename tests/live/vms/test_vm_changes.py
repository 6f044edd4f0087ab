"""A VM's role, name, disks and location change on a real SAN; a ledger verifies its data."""

import pytest

from lab.common.polling import until
from lab.deploy.cluster import running_cluster
from lab.process.home import Home
from lab.topology.topology import parse_topology

pytestmark = pytest.mark.live

TOPOLOGY = """\
name: life
timing: {delay: 250ms, threshold: 40}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 64MiB}, node2: {memory: 64MiB}}
coordinator: {networks: [management]}
san:
  luns: [{name: data1, size: 64MiB, use: volume}, {name: data2, size: 64MiB, use: volume}]
"""
LEDGER = {"memory": "4MiB", "workload": "ledger:rate=200/s", "seed": 7, "volume": "Volume1"}


class Vms:
    def __init__(self, api):
        self.api = api

    async def when(self, name, is_ready):
        async def look():
            row = await self.api.get(f"/vms/{name}")
            assert row["state"] != "Failed", row["reason"]
            return row if is_ready(row) else None

        return await until(f"{name} did not reach the expected state", look)

    async def start(self, name, past=0):
        await self.api.post(f"/vms/{name}/start")
        return await self.when(name, lambda row: row["running"] and row["steps"] > past)

    async def stop(self, name, action="stop"):
        await self.api.post(f"/vms/{name}/{action}")
        return await self.when(name, lambda row: row["state"] == "Offline")

    async def move(self, name, volume):
        await self.api.post(f"/vms/{name}/move-storage", {"to": volume})
        row = await self.when(name, lambda row: row["storage_move"]["state"] == "Closed")
        assert (row["storage_move"]["reason"], row["home"]) == ("", volume)

    async def files_on(self, volume, count):
        async def look():
            return (await self.api.post(f"/volumes/{volume}/check"))["files"] == count or None

        await until(f"{volume} does not hold {count} files", look)

    async def exported_disk(self, name, folder):
        await self.api.post(f"/vms/{name}/export", {"folder": str(folder)})
        row = await self.when(name, lambda row: row["transfer"]["outcome"])
        assert row["transfer"]["reason"] == ""
        return (folder / name / "disk1.vhd").read_bytes()[:-512]


async def test_data_survives_every_change(tmp_path):
    async with running_cluster(parse_topology(TOPOLOGY), Home(tmp_path)) as cluster:
        api, vms = cluster.api, Vms(cluster.api)
        await api.post("/vms", {**LEDGER, "name": "books", "disks": ["2MiB"], "start": False})
        await vms.start("books")
        await vms.stop("books", "save")
        written = await vms.exported_disk("books", tmp_path / "before")
        assert any(written)

        # A saved VM is renamed and moved, and a new VM takes its old name.
        await api.post("/vms/books/rename", {"name": "archive"})
        second = await api.post("/vms", {**LEDGER, "name": "books", "disks": ["2MiB"]})
        assert second["path"] == r"C:\ClusterStorage\Volume1\books-2"
        await vms.when("books", lambda row: row["steps"] > 0)
        await vms.stop("books")
        await api.delete("/vms/books")
        await vms.move("archive", "Volume2")
        assert await vms.exported_disk("archive", tmp_path / "moved") == written
        await vms.files_on("Volume1", 0)
        await vms.start("archive")
        assert 9036 in [event["id"] for event in await api.get("/log")], "it did not resume"
        await vms.stop("archive")

        await api.patch("/vms/archive", {"memory": "8MiB"})
        await api.post("/vms/archive/disks", {"size": "1MiB"})
        await vms.start("archive")
        await vms.stop("archive")
        written = await vms.exported_disk("archive", tmp_path / "grown")
        await api.delete("/vms/archive/disks/2?delete_file=true")
        await api.delete("/vms/archive?keep_disks=true")
        await vms.files_on("Volume2", 1)

        # A running local VM moves to a volume, gets a role, and then the disk that was kept.
        await api.post("/vms", {"name": "heir", "memory": "1MiB", "local": True, "ha": False})
        await vms.when("heir", lambda row: row["state"] == "Online")
        await vms.move("heir", "Volume2")
        assert (await api.post("/vms/heir/make-ha"))["result"] == "Success"
        await vms.stop("heir")
        await api.post("/vms/heir/disks", {"path": "Volume2/books/disk1.vhd"})
        assert await vms.exported_disk("heir", tmp_path / "kept") == written

        # The saved state of a local VM moves with it.
        await api.post("/vms", {"name": "scratch", "memory": "1MiB", "local": True})
        await vms.when("scratch", lambda row: row["state"] == "Online")
        await vms.stop("scratch", "save")
        await vms.move("scratch", "Volume1")
        await api.post("/groups/scratch/move", {})
        await vms.start("scratch", past=-1)
        assert [event["id"] for event in await api.get("/log")].count(9036) == 2
