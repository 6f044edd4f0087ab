"""A ledger guest on a shared volume migrates back and forth many times."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

import pytest

from lab.common.polling import until
from lab.deploy.cluster import Cluster, running_cluster
from lab.process.home import Home
from lab.topology.topology import parse_topology
from tests.rigs.storage_chaos.disks import scan_entries
from tests.rigs.storage_chaos.evidence import LedgerEntry

pytestmark = [pytest.mark.live, pytest.mark.slow]

ENTRY_BYTES = 4096
BACK_TO_BACK = 5
"""After this many migrations, the guest must have written before the next one begins."""

TOPOLOGY = """\
name: ping-pong
timing: {delay: 250ms, threshold: 5}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}}
coordinator: {networks: [management]}
san: {luns: [{name: data1, size: 64MiB, use: volume}]}
"""


async def steps_above(cluster: Cluster, steps_min: int) -> int:
    """Wait for such a count. It comes with the heartbeats, so it can be many migrations old."""

    async def reported_steps() -> int | None:
        steps = int((await cluster.vm("led1"))["steps"])
        return steps if steps > steps_min else None

    return await until("its node does not report more steps", reported_steps)


async def stop(cluster: Cluster) -> None:
    await cluster.api.post("/vms/led1/stop")

    async def off() -> bool | None:
        return True if (await cluster.vm("led1"))["state"] == "Offline" else None

    await until("it did not stop", off)


def found_on(cluster: Cluster) -> Sequence[LedgerEntry]:
    path = cluster.lab.san_dir / "luns" / "data1.img"
    return sorted(scan_entries(path, 0, ENTRY_BYTES), key=lambda entry: entry.sequence)


@pytest.mark.parametrize("count", [20, 100])
async def test_a_ledger_has_no_gap_and_no_repeat_after_many_migrations(
    count: int, tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with running_cluster(parse_topology(TOPOLOGY), Home(tmp_path)) as cluster:
        failure_logs.append(cluster.lab.state_dir / "logs")
        await cluster.api.post(
            "/vms",
            {
                "name": "led1",
                "memory": "16MiB",
                "node": "node1",
                "workload": f"ledger:rate=200KiB/s,entry={ENTRY_BYTES}",
                "volume": "Volume1",
                "disks": ["32MiB"],
            },
        )
        await cluster.wait_online("led1", 10)
        counted = 0
        for number in range(count):
            to = "node1" if number % 2 else "node2"
            record = await cluster.wait_ended(await cluster.migrate("led1", to))
            assert record["outcome"] == "completed", record["reason"]
            if (number + 1) % BACK_TO_BACK == 0:
                counted = await steps_above(cluster, counted + BACK_TO_BACK)
        await stop(cluster)
        entries = await asyncio.to_thread(found_on, cluster)

        assert [entry.sequence for entry in entries] == list(range(1, len(entries) + 1))
        assert len(entries) >= counted
        assert counted > count
        assert [entry.link for entry in entries[1:]] == [entry.sum for entry in entries[:-1]]
        assert len({entry.epoch for entry in entries}) > count / 2, "it wrote between moves"
