"""Policies on real nodes: a guest that outpaces its link is throttled only while it migrates."""

from pathlib import Path

from lab.common.polling import until
from lab.deploy.cluster import Cluster, Data
from tests.live.cluster import live_cluster

GUEST = "uniform:rate=30MB/s,set=8MiB"
WIRE = "15MB/s"
FULL_BYTES_PER_S = 24e6
"""What the guest shows when nothing slows it, on a machine that does other things, too."""

ENDLESS = """
from agent.policies import Another, Policy

class Endless(Policy):
    name = "lab.endless"

    def first(self, seen):
        return Another("Hardly any time for the guest.", throttle=0.9)

    def decide(self, seen):
        return Another("And so on.", throttle=0.9)
"""


async def ordered(cluster: Cluster, to: str, policy: str) -> int:
    words = {"to": to, "policy": policy, "rate": WIRE, "verify": "full"}
    return int((await cluster.api.post("/vms/sql01/migrate", words))["attempt"])


async def works(cluster: Cluster, node: str) -> Data:
    """Check that the guest on `node` writes at its configured rate."""

    async def look() -> Data | None:
        row = await cluster.vm("sql01")
        reported = row["dirty_bytes_per_s"]
        busy = row["node"] == node and reported is not None and reported >= FULL_BYTES_PER_S
        return row if busy else None

    return await until(f"the guest did not write as it should on {node}", look)


async def slowed(cluster: Cluster, number: int) -> Data:
    """Return the attempt once one of its rounds has throttled the guest."""

    async def look() -> Data | None:
        record = await cluster.attempt(number)
        return record if any(round_["throttle"] for round_ in record["rounds"]) else None

    return await until("no round slowed the guest", look)


async def test_auto_converge_completes_and_removes_the_throttle(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(2, tmp_path, failure_logs) as cluster:
        before = await cluster.create("sql01", "32MiB", "node1", GUEST)
        await works(cluster, "node1")

        record = await cluster.wait_ended(await ordered(cluster, "node2", "auto-converge:step=0.2"))

        assert (record["outcome"], record["verified"]) == ("completed", True), record
        assert max(round_["throttle"] for round_ in record["rounds"]) >= 0.2
        assert record["rounds"][0]["throttle"] == 0.0
        await cluster.wait_online("sql01", before["steps"])
        await works(cluster, "node2")


async def test_cancelling_under_a_custom_policy_removes_the_throttle(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    path = tmp_path / "endless.py"
    path.write_text(ENDLESS)
    async with live_cluster(2, tmp_path, failure_logs, more=f"policies: [{path}]") as cluster:
        await cluster.create("sql01", "32MiB", "node1", GUEST)
        await works(cluster, "node1")
        number = await ordered(cluster, "node2", "lab.endless")
        await slowed(cluster, number)
        row = await cluster.vm("sql01")
        assert row["dirty_bytes_per_s"] < FULL_BYTES_PER_S / 2

        await cluster.api.post(f"/attempts/{number}/cancel", {})

        record = await cluster.wait_ended(number)
        assert record["outcome"] == "cancelled"
        await works(cluster, "node1")

        refused = await cluster.wait_ended(await ordered(cluster, "node2", "lab.missing"))
        assert refused["outcome"] == "failed"
        assert "There is no migration policy 'lab.missing' on this node" in refused["reason"]
        assert "lab.endless" in refused["reason"]
