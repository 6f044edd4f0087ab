"""Three etcd members, two coordinators and three agents, with leaders killed and frozen."""

import asyncio
from collections.abc import Callable
from pathlib import Path

import aiohttp

from cli.io.client import Client
from coordinator.store.interface import Put, StaleTerm, Txn
from coordinator.store.io.etcd import EtcdStore
from lab.common.polling import until
from lab.deploy.cluster import Cluster, Data
from lab.deploy.leaders import leader, wait_for_leader
from lab.deploy.supervisor import kill_coordinator, kill_store
from lab.deploy.worker_probe import running_on
from lab.faults.process_ops import pause, unpause
from lab.process.home import CoordinatorRecord, LabRecord
from lab.process.procfs import is_running
from tests.live.cluster import live_cluster, wait_copying
from tests.support.needs import needs_program

pytestmark = needs_program("etcd", "etcd-server")

SEVERAL = "coordinators: 2\nstore: etcd\n"


def moments() -> float:
    return asyncio.get_running_loop().time()


async def status_at(coordinator: CoordinatorRecord) -> Data:
    api = Client(coordinator.ready["api"])
    status: Data = await api.get("/status")
    return status


async def leading_store(lab: LabRecord) -> str:
    """Return the etcd member that is the Raft leader."""
    async with aiohttp.ClientSession() as http:
        for member in lab.stores:
            url = f"{member.url}/v3/maintenance/status"
            async with http.post(url, json={}) as response:
                said = await response.json(content_type=None)
            if said["leader"] == said["header"]["member_id"]:
                return member.name
    raise AssertionError("no member of etcd leads")


async def led_by_another(cluster: Cluster, than: str) -> CoordinatorRecord:
    async def look() -> CoordinatorRecord | None:
        coordinator = await leader(cluster.lab)
        return coordinator if coordinator is not None and coordinator.name != than else None

    return await until(f"nobody leads in place of {than}", look)


async def follows(coordinator: CoordinatorRecord, other: str) -> Data:
    """Return its status once it names `other` as the leader."""

    async def look() -> Data | None:
        status = await status_at(coordinator)
        return status if status["leader"] == other else None

    return await until(f"{coordinator.name} does not follow {other}", look)


async def refused_everywhere(cluster: Cluster, old_term: int) -> None:
    """Check that every etcd member rejects a write under the old term."""
    for member in cluster.lab.stores:
        if not is_running(member.process):
            continue
        store = await EtcdStore.open((member.url,), f"hvlab/{cluster.lab.name}")
        try:
            result = await store.transact(Txn(old_term, puts=(Put("vm/late", {}),)))
        finally:
            await store.close()
        assert isinstance(result, StaleTerm)


async def test_killed_or_frozen_leader_is_replaced_and_fenced(
    tmp_path: Path, failure_logs: list[Path], record_property: Callable[[str, object], None]
) -> None:
    async with live_cluster(3, tmp_path, failure_logs, more=SEVERAL) as cluster:
        first = await wait_for_leader(cluster.lab)
        begun = await status_at(first)
        await cluster.create("web01", "16MiB", "node3")

        await pause(cluster.lab, first.name, True)
        froze_at = moments()
        second = await led_by_another(cluster, first.name)
        record_property("led_again_after_freeze_s", round(moments() - froze_at, 2))
        await unpause(cluster.lab, first.name, True)

        woken = await follows(first, second.name)
        assert woken["term"] > begun["term"]
        await refused_everywhere(cluster, begun["term"])
        await only_reads(first, second)

        cluster.api = Client(second.ready["api"])
        await kill_store(cluster.lab, await leading_store(cluster.lab))
        await cluster.create("sql01", "256MiB", "node1", "wave:rate=30MB/s")
        assert (await cluster.api.get("/status"))["term"] == woken["term"]
        number = await cluster.migrate("sql01", "node2")
        await wait_copying(cluster, number)
        await kill_coordinator(cluster.lab, second.name)
        died_at = moments()
        third = await led_by_another(cluster, second.name)
        record_property("led_again_after_kill_s", round(moments() - died_at, 2))

        assert third.name == first.name
        assert (await status_at(third))["term"] > woken["term"]
        cluster.api = Client(third.ready["api"])
        await ended_one_way(cluster, number)
        for node in ("node1", "node2", "node3"):
            await cluster.wait_for_node(node, "Up")


async def ended_one_way(cluster: Cluster, number: int) -> None:
    """Check that the interrupted migration has one outcome and the VM runs once."""
    record = await cluster.wait_ended(number)
    node = {"completed": "node2", "failed": "node1"}[record["outcome"]]
    assert (await cluster.wait_online("sql01"))["node"] == node
    assert running_on(cluster.lab, "sql01") == [node]


async def only_reads(follower: CoordinatorRecord, leading: CoordinatorRecord) -> None:
    """Check that a follower serves reads and directs changes to the leader."""
    api = Client(follower.ready["api"])
    assert {vm["name"]: vm["state"] for vm in await api.get("/vms")} == {"web01": "Online"}
    assert {node["name"]: node["state"] for node in await api.get("/nodes")} == dict.fromkeys(
        ("node1", "node2", "node3"), "Up"
    )
    assert [row["id"] for row in await api.get("/log", after=0, limit=1)]
    url = f"{follower.ready['api']}/api/v1/vms/web01/stop"
    async with aiohttp.ClientSession() as http, http.post(url, json={}) as response:
        refusal = (await response.json())["error"]
    assert (response.status, refusal["code"]) == (421, "not-leader")
    assert leading.name in refusal["message"]
    assert leading.ready["api"] in refusal["message"]
