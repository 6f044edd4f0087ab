"""Post-copy between processes: memory integrity, broken connections and node loss."""

import signal
import sys
from pathlib import Path

import pytest

from agent.migration.source import DIGEST_MISMATCH
from cli.errors import RequestRefused
from lab.common.polling import until
from lab.deploy.cluster import Cluster, Data
from lab.deploy.launch import Programs
from lab.deploy.supervisor import kill_node, signal_node
from lab.deploy.worker_probe import running_on
from tests.live.cluster import FAILOVER_S, live_cluster
from tests.support.needs import needs_kernel_tracking

pytestmark = needs_kernel_tracking

AFTER_ONE_ROUND = "post-copy:rounds=1"
WAVE = "wave:rate=60MB/s"
CUTTING = Programs(agent=(sys.executable, "-m", "tests.live.pull_cutting_agent"))
FORGETFUL = Programs(agent=(sys.executable, "-m", "tests.live.forgetful_agent"))


async def asked(cluster: Cluster, vm: str, to: str, **transfer_options: object) -> int:
    body = {"to": to, "policy": AFTER_ONE_ROUND, "downtime": "1ms", **transfer_options}
    return int((await cluster.api.post(f"/vms/{vm}/migrate", body))["attempt"])


async def pulling(cluster: Cluster, number: int) -> Data:
    """The attempt once its guest runs on the target and pages are still missing there."""

    async def look() -> Data | None:
        row = await cluster.attempt(number)
        return row if (row["live"] or {}).get("step") == "S14" else None

    return await until(f"attempt {number} did not come to S14", look)


async def test_guest_resumed_before_its_pages_arrive_sees_correct_memory(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(3, tmp_path, failure_logs) as cluster:
        before = await cluster.create("sql01", "128MiB", "node1", WAVE)

        record = await cluster.wait_ended(await asked(cluster, "sql01", "node2"))

        after = await cluster.wait_online("sql01", before["steps"])
        assert (record["outcome"], record["verified"]) == ("completed", None), record
        assert (after["node"], after["epoch"]) == ("node2", before["epoch"] + 1)
        first, pulled = record["rounds"]
        assert first["pages"] + first["deferred_pages"] == 128 * 256
        assert pulled["pages"] >= first["dirty_pages_at_end"] > 0
        assert set(record["blackout"]) - {"last pages"} == {"pause", "commit", "resume"}

        # Its memory is whole: it goes on, by itself, and it can be moved again.
        record = await cluster.wait_ended(await asked(cluster, "sql01", "node3", verify="full"))
        assert (record["outcome"], record["verified"]) == ("completed", True), record
        assert {"S14", "verify"} <= {*record["steps"], *record["blackout"]}
        await cluster.wait_online("sql01", after["steps"])
        assert running_on(cluster.lab, "sql01") == ["node3"]


async def test_pure_post_copy_sends_each_page_once_and_keeps_memory_intact(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(2, tmp_path, failure_logs) as cluster:
        row = await cluster.create("sql01", "32MiB", "node1", WAVE)

        for to, options in (("node2", {}), ("node1", {"verify": "full", "clear_dirty": "sent"})):
            number = await asked(cluster, "sql01", to, policy="post-copy:rounds=0", **options)
            record = await cluster.wait_ended(number)

            assert record["outcome"] == "completed", record
            first, pulled = record["rounds"]
            assert (first["pages"], first["deferred_pages"], pulled["pages"]) == (0, 8192, 8192)
            epoch, row = row["epoch"], await cluster.wait_online("sql01", row["steps"])
            assert (row["node"], row["epoch"]) == (to, epoch + 1)


async def test_missed_dirty_page_is_detected_before_the_commit(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(2, tmp_path, failure_logs, FORGETFUL) as cluster:
        before = await cluster.create("sql01", "32MiB", "node1", WAVE)
        number = await asked(cluster, "sql01", "node2", verify="full", rate="100MB/s")

        record = await cluster.wait_ended(number)

        assert record["outcome"] == "failed", record
        assert DIGEST_MISMATCH in record["reason"], "by whichever end said it first"
        assert (await cluster.wait_online("sql01", before["steps"]))["node"] == "node1"


@pytest.mark.parametrize(("verify", "verified"), [("off", None), ("full", True)])
async def test_post_copy_resumes_over_the_next_network_after_a_cut(
    tmp_path: Path, failure_logs: list[Path], verify: str, verified: bool | None
) -> None:
    async with live_cluster(2, tmp_path, failure_logs, CUTTING) as cluster:
        before = await cluster.create("sql01", "64MiB", "node1", WAVE)
        number = await asked(cluster, "sql01", "node2", verify=verify, rate="50MB/s")

        record = await cluster.wait_ended(number)

        after = await cluster.wait_online("sql01", before["steps"])
        assert (record["outcome"], record["verified"]) == ("completed", verified), record
        assert (after["node"], after["epoch"]) == ("node2", before["epoch"] + 1)
        first, pulled = record["rounds"]
        assert first["dirty_pages_at_end"] > 256
        assert pulled["pages"] > first["dirty_pages_at_end"], "what the cuts took was sent again"

        # Its guest would find a page that is not as it left it; and both copies are compared.
        record = await cluster.wait_ended(await cluster.migrate("sql01", "node1", "full"))
        assert (record["outcome"], record["verified"]) == ("completed", True), record
        assert (await cluster.wait_online("sql01", after["steps"]))["node"] == "node1"


async def test_vm_in_post_copy_refuses_operations_and_restarts_if_source_is_lost(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(3, tmp_path, failure_logs) as cluster:
        before = await cluster.create("sql01", "32MiB", "node1", WAVE)
        number = await asked(cluster, "sql01", "node2", rate="1MB/s")
        record = await pulling(cluster, number)
        assert record["decision"] == "committed"
        for operation, body in (("migrate", {"to": "node3"}), ("stop", {})):
            with pytest.raises(RequestRefused, match="sql01 is in migration attempt 1"):
                await cluster.api.post(f"/vms/sql01/{operation}", body)

        await kill_node(cluster.lab, "node1")

        async def again() -> Data | None:
            row = await cluster.vm("sql01")
            return row if row["epoch"] > before["epoch"] + 1 and row["state"] == "Online" else None

        row = await until("the VM did not start anew", again, FAILOVER_S)
        assert running_on(cluster.lab, "sql01") == [row["node"]]
        texts = [event["text"] for event in await cluster.events()]
        assert [text for text in texts if "pages still missing" in text], texts
        assert (await cluster.wait_ended(number))["outcome"] == "memory-lost"


async def test_frozen_source_pauses_the_guest_and_then_costs_its_memory(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(3, tmp_path, failure_logs) as cluster:
        before = await cluster.create("sql01", "32MiB", "node1", WAVE)
        number = await asked(cluster, "sql01", "node2", rate="1MB/s")
        await pulling(cluster, number)

        signal_node(cluster.lab, "node1", signal.SIGSTOP, whole=True)

        async def waiting() -> Data | None:
            row = await cluster.vm("sql01")
            return row if row["power_state"] == "PausedCritical" else None

        assert "pages from node node1" in (await until("the wait is not shown", waiting))["reason"]
        record = await cluster.wait_ended(number)
        assert "pages still missing" in record["memory_lost"]
        assert record["rounds"][-1]["guest_wait_s"] > 4
        row = await cluster.wait_online("sql01", 0, not_on="node1", within_s=FAILOVER_S)
        assert row["epoch"] > before["epoch"] + 1
        await kill_node(cluster.lab, "node1")


async def test_target_loss_during_post_copy_restarts_the_vm_and_frees_both_nodes(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(3, tmp_path, failure_logs) as cluster:
        before = await cluster.create("sql01", "32MiB", "node1", WAVE)
        number = await asked(cluster, "sql01", "node2", rate="1MB/s")
        await pulling(cluster, number)

        await kill_node(cluster.lab, "node2")

        # Its guest stood before a page that nobody brings any more; it ended all the same.
        row = await cluster.wait_online("sql01", 0, not_on="node2", within_s=FAILOVER_S)
        assert row["epoch"] > before["epoch"] + 1
        assert running_on(cluster.lab, "sql01") == [row["node"]]
        assert (await cluster.wait_ended(number))["outcome"] == "memory-lost"
        other = "node3" if row["node"] == "node1" else "node1"
        record = await cluster.wait_ended(await cluster.migrate("sql01", other, "full"))
        assert record["verified"] is True, "both nodes are free again"
