"""Two clusters in one real lab: a node moves between them, and one cluster is removed."""

from pathlib import Path
from typing import Any

from cli.errors import RequestRefused
from cli.io.client import Client
from lab.common.polling import until
from lab.deploy.cluster import Cluster, make_topology, running_cluster
from lab.process.home import Home
from tests.live.cluster import THRESHOLD

SOON = {"delay_s": 0.25, "threshold": THRESHOLD}


async def test_a_node_goes_to_another_cluster_while_vms_run_in_both(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    home = Home(tmp_path / "home")
    failure_logs.append(home.folder("test") / "logs")
    topology = make_topology(4, memory="64MiB", threshold=THRESHOLD)
    async with running_cluster(topology, home, spares=["node3", "node4"]) as first:
        api = first.api
        await api.post("/clusters", {"name": "C2", "nodes": ["node3", "node4"], **SOON})
        second = Cluster(first.lab, api.for_cluster("C2"))
        for cluster, node in ((first, "node1"), (second, "node3")):
            await cluster.create("sql01", "1MiB", node, "uniform:rate=1MB/s")
        steps = (await second.vm("sql01"))["steps"]

        await second.api.patch("/nodes/node4", {"weight": 0})  # else one of two would be missing
        await until("node4 had to stay", lambda: evicted(second.api, "node4"))
        await free(api, "node4")
        await api.post("/nodes", {"node": "node4"})
        await until("node4 did not come up", lambda: is_up(api, "node4"))
        moved = await first.migrate("sql01", "node4")

        assert (await first.wait_ended(moved))["outcome"] == "completed"
        vm = await second.wait_online("sql01", steps)
        assert (vm["node"], vm["epoch"]) == ("node3", 1), "nobody there has noticed"
        assert await names(api) == {"test": ["node1", "node2", "node4"], "C2": ["node3"]}

        await second.api.post("/vms/sql01/stop")
        await until("sql01 did not stop", lambda: is_off(second))
        await second.api.delete("/vms/sql01")
        await second.api.delete("/cluster")
        await free(api, "node3")
        await api.post("/nodes", {"node": "node3"})
        assert await names(api) == {"test": ["node1", "node2", "node3", "node4"]}
        await first.wait_online("sql01", (await first.vm("sql01"))["steps"])


async def free(api: Client, node: str) -> None:
    async def look() -> bool | None:
        return node in (await api.get("/status"))["available"] or None

    await until(f"{node} did not come back", look)


async def evicted(api: Client, node: str) -> bool | None:
    """Evict a node, retrying during the quiet period after a vote change."""
    try:
        await api.delete(f"/nodes/{node}")
    except RequestRefused as exc:
        if exc.code == "view-pending":
            return None
        raise
    return True


async def is_up(api: Client, node: str) -> bool | None:
    """The node grants no lease in its new cluster until its old grants have expired."""
    return (await api.get(f"/nodes/{node}"))["state"] == "Up" or None


async def is_off(cluster: Cluster) -> Any:
    return (await cluster.vm("sql01"))["state"] == "Offline" or None


async def names(api: Client) -> dict[str, list[str]]:
    return {row["name"]: [n["name"] for n in row["nodes"]] for row in await api.get("/clusters")}
