"""A ledger with its disk on local storage moves between the nodes of a lab without a SAN."""

import pytest

from lab.common.polling import until
from lab.deploy.cluster import running_cluster
from lab.deploy.form_vms import create_vms
from lab.faults import process_ops
from lab.process.home import Home
from lab.topology.topology import parse_topology
from tests.live.model.luns import DISK_BYTES, parse_ledger

pytestmark = pytest.mark.live

TOPOLOGY = f"""\
name: local
personality: "2012"
timing: {{delay: 250ms, threshold: 12}}
networks: {{lan: {{subnet: 10.0.1.0/24, gateway: true}}}}
nodes: {{node1: , node2: , node3: }}
vms:
  web: {{memory: 9MiB, node: node1, workload: "ledger:rate=20/s", disk: {DISK_BYTES}B, local: true}}
"""


class Lab:
    def __init__(self, cluster, folder):
        self.cluster, self.api, self.folder = cluster, cluster.api, folder

    async def when(self, path, holds):
        async def look():
            row = await self.api.get(path)
            return row if holds(row) else None

        return await until(f"{path} is not as expected", look)

    async def migrate(self, to, **how):
        body = {"to": to, "storage": r"C:\VMs", **how}
        return f"/attempts/{(await self.api.post('/vms/web/migrate', body))['attempt']}"

    async def outcome(self, attempt):
        return (await self.when(attempt, lambda row: row["outcome"] and not row["live"]))["outcome"]

    async def check(self, node):
        """The guest writes on `node`, which has its only files, with every entry that it made."""
        before = (await self.api.get("/vms/web"))["steps"]
        vm = await self.when("/vms/web", lambda row: row["steps"] > before + 5)
        assert (vm["node"], vm["home"]) == (node, f"{node}:/VMs")

        async def only_its_files():
            return len([*self.folder.glob("labs/*/nodes/*/C/**/*.*")]) == 2 or None

        await until("files were left behind", only_its_files)
        (disk,) = self.folder.glob(f"labs/*/nodes/{node}/C/VMs/web/disk1.vhd")
        ledger = parse_ledger(disk.read_bytes()[:DISK_BYTES])
        assert (min(ledger.checksums) <= 1, ledger.end >= vm["steps"]) == (True, True)


async def test_guest_keeps_every_write_through_moves_that_succeed_and_fail(tmp_path):
    topology = parse_topology(TOPOLOGY)
    async with running_cluster(topology, Home(tmp_path)) as cluster:
        await create_vms(cluster.api, topology, lambda _: None, set())
        lab = Lab(cluster, tmp_path)
        assert await lab.outcome(await lab.migrate("node2")) == "completed"
        await lab.check("node2")

        await cluster.api.patch("/cluster/properties", {"MigrationRate": 1})  # in MB/s
        attempt = await lab.migrate("node3")
        await lab.when(attempt, lambda row: row["live"] and row["live"].get("pages_sent"))
        await process_ops.kill(cluster.lab, "node3", agent_only=False)
        assert await lab.outcome(attempt) == "failed"
        await process_ops.restart(cluster.lab, "node3", agent_only=False)
        await lab.check("node2")
