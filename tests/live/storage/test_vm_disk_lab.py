"""A VM with a dedicated disk on real processes: the disk moves with the VM without data loss."""

import asyncio
from pathlib import Path

import pytest

from lab.common.polling import until
from lab.deploy.cluster import Cluster, running_cluster
from lab.faults import process_ops, san_admin
from lab.process.clock import steady_time
from lab.process.home import Home
from lab.topology.topology import parse_topology
from lab.verify.checker.identity import identify, with_vms_of_requests
from lab.verify.checker.record import Access, Record
from lab.verify.checker.writes import check_writes
from lab.verify.scenarios.judged.live_runs import recording
from lab.verify.scenarios.judged.runner import OnlineChecker
from tests.lab.verify.checker.lines import violations
from tests.rigs.storage_chaos.disks import scan_entries

pytestmark = pytest.mark.live

ENTRY_BYTES = 4096
LEDGER = 77
PING_PONGS = 4
TOPOLOGY = """\
name: own-disk
timing: {delay: 250ms, threshold: 5}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}, node3: {memory: 256MiB}}
coordinator: {networks: [management]}
san: {luns: [{name: data1, size: 64MiB, use: disk}]}
"""


async def disk(cluster: Cluster) -> dict[str, object]:
    (row,) = await cluster.api.get("/disks")
    return dict(row)


async def available(cluster: Cluster) -> None:
    async def look() -> bool | None:
        row = await disk(cluster)
        return True if (row["role"], row["state"]) == ("Available Storage", "Online") else None

    await until("the disk was not in Available Storage", look)


async def created(cluster: Cluster, seed: int) -> None:
    await available(cluster)
    await cluster.api.post(
        "/vms",
        {
            "name": "sql01",
            "memory": "16MiB",
            "node": "node1" if seed == LEDGER else None,
            "workload": f"ledger:rate=200KiB/s,entry={ENTRY_BYTES}",
            "seed": seed,
            "disk_resource": "Cluster Disk 1",
            "disks": ["32MiB"],
        },
    )


def sequences(cluster: Cluster) -> list[int]:
    """Return the sequence numbers of all ledger entries on the LUN, in any file."""
    path = cluster.lab.san_dir / "luns" / "data1.img"
    return sorted({entry.sequence for entry in scan_entries(path, 0, ENTRY_BYTES)})


async def test_dedicated_disk_keeps_acknowledged_writes_across_migration_and_failover(
    tmp_path: Path,
) -> None:
    judge = OnlineChecker()
    async with running_cluster(parse_topology(TOPOLOGY), Home(tmp_path)) as cluster:
        async with recording(cluster, judge):
            await lived(cluster, judge)
    accesses = Record(judge.lines).lines_of(Access)
    assert {access.does for access in accesses if access.ended_s is not None} == {"reads", "writes"}
    assert len({access.copy for access in accesses}) > PING_PONGS
    record = with_vms_of_requests(*identify(Record(judge.lines)))  # two VMs have had the name
    assert not violations(check_writes(record))


async def next_access(judge: OnlineChecker) -> None:
    """Wait until the present copy uses its disk. `steps` may still be that of an earlier copy."""
    since_s = steady_time()

    async def is_recorded() -> bool | None:
        accesses = Record(judge.lines).lines_of(Access)
        return any(access.began_s > since_s for access in accesses) or None

    await until("the guest did not use its disk", is_recorded)


async def lived(cluster: Cluster, judge: OnlineChecker) -> None:
    """Run the whole scenario on one lab."""
    await created(cluster, LEDGER)
    await cluster.wait_online("sql01", 10)
    assert (await disk(cluster))["owner"] == "node1"

    for number in range(PING_PONGS):
        to = "node1" if number % 2 else "node2"
        record = await cluster.wait_ended(await cluster.migrate("sql01", to))
        assert record["outcome"] == "completed", record["reason"]
        assert record["blackout"]["storage"] > 0
        row = await disk(cluster)
        assert (row["state"], row["owner"]) == ("Online", to)
    await next_access(judge)
    before = (await cluster.vm("sql01"))["steps"]
    await cluster.wait_online("sql01", before)
    moved = await cluster.api.post("/groups/sql01/move", {"to": "node2"})
    assert (moved["how"], moved["node"]) == ("saved", "node2")
    await cluster.wait_online("sql01", before, not_on="node1")
    went_on = await cluster.api.get("/log", group="sql01", id=9036)
    assert [event["node"] for event in went_on] == ["node2"], "it did not start anew"
    await next_access(judge)
    await cluster.wait_ended(await cluster.migrate("sql01", "node1"))

    counted = (await cluster.vm("sql01"))["steps"]
    await process_ops.kill(cluster.lab, "node1", agent_only=False)
    vm = await cluster.wait_online("sql01", counted, not_on="node1")
    assert vm["node"] == (await disk(cluster))["owner"]

    await cluster.api.post("/vms/sql01/stop")

    async def off() -> bool | None:
        return True if (await cluster.vm("sql01"))["state"] == "Offline" else None

    await until("it did not stop", off)
    on_disk = await asyncio.to_thread(sequences, cluster)
    assert on_disk == list(range(1, on_disk[-1] + 1)), "no entry is missing"
    assert on_disk[-1] > counted
    await cluster.api.delete("/vms/sql01")
    await created(cluster, LEDGER + 1)
    await cluster.wait_online("sql01", 10)


async def test_an_attempt_that_is_cancelled_at_s10_leaves_vm_and_disk_on_the_source(
    tmp_path: Path,
) -> None:
    async with running_cluster(parse_topology(TOPOLOGY), Home(tmp_path)) as cluster:
        await created(cluster, LEDGER)
        await cluster.wait_online("sql01", 10)

        await san_admin.slow(cluster.lab, 0.2)
        attempt = await cluster.migrate("sql01", "node2")

        async def is_handed_over() -> bool | None:
            row = await disk(cluster)
            return True if (row["state"], row["owner"]) == ("OnlinePending", "node2") else None

        await until("the disk was not handed over", is_handed_over)
        await cluster.api.post(f"/attempts/{attempt}/cancel")
        await san_admin.slow(cluster.lab, 0.0)
        record = await cluster.wait_ended(attempt)
        assert record["outcome"] == "cancelled"
        assert "until node node1 owns Cluster Disk 1 again" in record["reason"]

        async def is_back() -> bool | None:
            row = await disk(cluster)
            return True if (row["state"], row["owner"]) == ("Online", "node1") else None

        await until("the disk did not return", is_back)
        vm = await cluster.vm("sql01")
        assert (await cluster.wait_online("sql01", vm["steps"]))["node"] == "node1"
        record = await cluster.wait_ended(await cluster.migrate("sql01", "node2"))
        assert record["outcome"] == "completed", record["reason"]
