"""Dynamic disks on thin LUNs, on real processes: large sizes, and running out of space."""

import resource

import pytest

from cli.render import tables
from lab.common.polling import until
from lab.deploy.cluster import running_cluster
from lab.faults import process_ops
from lab.process.home import Home
from lab.topology.topology import parse_topology
from tests.rigs.storage_chaos.disks import readable_entries
from tests.rigs.storage_chaos.evidence import check_chain

pytestmark = pytest.mark.live

MIB = 1 << 20
TOPOLOGY = """\
name: thin
timing: {delay: 500ms, threshold: 10}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}, node3: {memory: 256MiB}}
coordinator: {networks: [management]}
san: {luns: [{name: data1, size: SIZE, use: volume}]}
"""


async def create(cluster, size, rate):
    vm = {"name": "sql01", "memory": "8MiB", "node": "node1", "seed": 77, "volume": "Volume1"}
    vm |= {"workload": f"ledger:rate={rate},entry=4096", "disks": [size], "disk_kind": "dynamic"}
    await cluster.api.post("/vms", vm)


async def wait_for_pause(cluster):
    async def paused():
        vm = await cluster.vm("sql01")
        events = await cluster.api.get("/log", id=16060)
        return vm if vm["power_state"] == "PausedCritical" and events else None

    return await until("the VM was not paused", paused, 60)


async def assert_resumes_without_loss(cluster, paused):
    steps = (await cluster.wait_online("sql01", paused["steps"] + 10))["steps"]
    assert len(await cluster.api.get("/log", group="sql01", id=1201)) == 1, "it never restarted"
    await cluster.api.post("/vms/sql01/stop", {})

    async def logged():
        return await cluster.api.get("/log", id=9171) or None

    await until("the resumption was not logged", logged)
    entries = readable_entries(cluster.lab.san_dir / "luns" / "data1.img", 0, 4096)
    assert check_chain(77, entries, steps, 1 << 20) == []


async def test_vm_pauses_on_a_full_volume_and_resumes_when_a_file_is_deleted(tmp_path):
    topology = parse_topology(TOPOLOGY.replace("SIZE", "64MiB"))
    async with running_cluster(topology, Home(tmp_path)) as cluster:
        await cluster.api.post("/vhds", {"path": "Volume1/filler.vhd", "size": "58MiB"})
        await create(cluster, "127GiB", "1MiB/s")

        paused = await wait_for_pause(cluster)
        assert "run out of disk space" in paused["reason"]
        record = await cluster.wait_ended(await cluster.migrate("sql01", "node2"))
        assert "run out of disk space" in record["reason"]
        assert record["rounds"] == []
        paused = await wait_for_pause(cluster)
        assert await cluster.api.get("/log", id=9171) == []
        assert (await cluster.api.get("/status"))["paused_critical"] == ["sql01"]
        lines = tables.heading(await cluster.api.get("/status/summary"))
        assert lines[-1].startswith("PAUSED sql01: it has run out of disk space")

        await cluster.api.delete("/vhds?path=Volume1/filler.vhd")
        await assert_resumes_without_loss(cluster, paused)


async def test_vm_pauses_while_the_host_has_no_room_for_its_lun(tmp_path):
    topology = parse_topology(TOPOLOGY.replace("SIZE", "1GiB"))
    async with running_cluster(topology, Home(tmp_path)) as cluster:
        san = cluster.lab.san.pid
        limits = resource.prlimit(san, resource.RLIMIT_FSIZE)
        resource.prlimit(san, resource.RLIMIT_FSIZE, (28 * MIB, limits[1]))
        await create(cluster, "127GiB", "1MiB/s")

        paused = await wait_for_pause(cluster)
        assert "thin LUN is full" in paused["reason"]

        resource.prlimit(san, resource.RLIMIT_FSIZE, limits)
        await assert_resumes_without_loss(cluster, paused)


async def test_largest_disk_on_a_lun_of_4_tib_migrates_and_fails_over(tmp_path):
    topology = parse_topology(TOPOLOGY.replace("SIZE", "4TiB"))
    async with running_cluster(topology, Home(tmp_path)) as cluster:
        await create(cluster, "2040GiB", "1MiB/s")
        steps = 0
        for to in ("node2", "node1", "node2"):
            steps = (await cluster.wait_online("sql01", steps + 300))["steps"]
            record = await cluster.wait_ended(await cluster.migrate("sql01", to))
            assert record["outcome"] == "completed", record["reason"]
        await process_ops.kill(cluster.lab, "node2", agent_only=False)
        steps = (await cluster.wait_online("sql01", steps + 300, not_on="node2"))["steps"]
        assert (await cluster.api.post("/volumes/Volume1/check", {}))["sound"]

        image = cluster.lab.san_dir / "luns" / "data1.img"
        assert check_chain(77, readable_entries(image, 0, 4096), steps, 1 << 20) == []
        assert image.stat().st_blocks * 512 < 200 * MIB
