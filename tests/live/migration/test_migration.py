import sys
from pathlib import Path

from lab.common.polling import until
from lab.deploy.cluster import Cluster, Data
from lab.deploy.launch import Programs
from lab.deploy.worker_probe import count_open_files, running_on
from lab.process.home import LabRecord
from tests.live.cluster import live_cluster

DROPPING = Programs(agent=(sys.executable, "-m", "tests.live.dropping_agent"))
WAVE = "wave:rate=60MB/s"
TRIES = 4


async def test_busy_guest_migrates_intact_and_keeps_running(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(3, tmp_path, failure_logs) as cluster:
        before = await cluster.create("sql01", "256MiB", "node1", WAVE)

        record = await cluster.wait_ended(await cluster.migrate("sql01", "node2", "full"))

        after = await cluster.wait_online("sql01", before["steps"])
        assert (record["outcome"], record["verified"]) == ("completed", True), record
        assert (after["node"], after["epoch"]) == ("node2", before["epoch"] + 1)
        assert record["network"] == "migration"
        first = record["rounds"][0]
        assert first["pages"] + first["deferred_pages"] == 256 * 256
        assert len(record["rounds"]) >= 2
        assert sum(round_["wire_bytes"] for round_ in record["rounds"]) == record["wire_bytes"]
        assert set(record["blackout"]) >= {
            *("pause", "last pages", "verify", "storage", "commit", "resume")
        }

        busy = await until("the guest did not write 50 MB/s", lambda: writing(cluster, 50e6))
        assert busy["node"] == "node2"

        await cluster.create("web01", "16MiB", "node1", WAVE)
        opened = descriptors(cluster.lab)
        for turn in range(20):
            await cluster.wait_ended(await cluster.migrate("web01", ("node3", "node1")[turn % 2]))
            await cluster.wait_online("web01")

        async def closed() -> bool | None:
            return True if descriptors(cluster.lab) == opened else None

        assert await until("migrations left descriptors open", closed)
        record = await cluster.attempt(21)
        assert "verify" not in record["blackout"]
        assert record["verified"] is None


async def test_target_that_cannot_persist_the_config_fails_before_any_page_is_sent(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(3, tmp_path, failure_logs) as cluster:
        before = await cluster.create("sql01", "16MiB", "node1", WAVE)
        (cluster.lab.state_dir / "nodes" / "node2" / "vms").write_text("not a folder")

        record = await cluster.wait_ended(await cluster.migrate("sql01", "node2"))

        assert record["outcome"] == "failed"
        assert "configuration of sql01 cannot be written" in record["reason"]
        assert record["wire_bytes"] == 0
        after = await cluster.wait_online("sql01", before["steps"])
        assert after["node"] == "node1"
        assert running_on(cluster.lab, "sql01") == ["node1"]
        record = await cluster.wait_ended(await cluster.migrate("sql01", "node3"))
        assert record["outcome"] == "completed", "the next attempt is a new one"


async def writing(cluster: Cluster, rate_bytes_per_s: float) -> Data | None:
    row = await cluster.vm("sql01")
    reported = row["dirty_bytes_per_s"]
    return row if reported is not None and reported >= rate_bytes_per_s else None


def descriptors(lab: LabRecord) -> list[int]:
    return [count_open_files(lab.node(node).process) for node in ("node1", "node3")]


async def test_a_tracker_that_drops_a_dirty_page_is_caught_and_the_guest_stays(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(3, tmp_path, failure_logs, DROPPING) as cluster:
        await cluster.create("sql01", "64MiB", "node1", WAVE)

        here, there = "node1", "node2"
        for _ in range(TRIES):
            record = await cluster.wait_ended(await cluster.migrate("sql01", there, "full"))
            if record["outcome"] == "failed" or record["rounds"][-1]["pages"]:
                break
            here, there = there, here  # kept from the processor, the guest left nothing to drop

        assert record["outcome"] == "failed"
        assert "memory differs" in record["reason"]
        after = await cluster.vm("sql01")
        assert after["node"] == here
        await cluster.wait_online("sql01", after["steps"])
