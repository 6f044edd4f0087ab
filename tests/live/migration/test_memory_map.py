"""The memory map of a real migration, through pre-copy and post-copy."""

from cli.errors import RequestRefused
from lab.common.polling import Poll
from tests.live.cluster import live_cluster
from tests.support.needs import needs_kernel_tracking

MEMORY_BYTES = 16 << 20


@needs_kernel_tracking
async def test_memory_map_shows_dirty_pages_and_the_migration_stays_intact(tmp_path, failure_logs):
    async with live_cluster(2, tmp_path, failure_logs) as cluster:
        await cluster.create("sql01", "16MiB", "node1", "uniform:rate=8MB/s")
        body = {"policy": "post-copy:rounds=2", "downtime": "1ms", "rate": "8MB/s"}
        asked = await cluster.api.post("/vms/sql01/migrate", {**body, "verify": "full"})
        maps = []
        async for _ in Poll(60, 0.1):
            try:
                maps.append(await cluster.api.get(f"/attempts/{asked['attempt']}/memory"))
            except RequestRefused as refusal:
                if refusal.code == "attempt-ended":
                    break
                if refusal.code != "no-map-yet":
                    raise
        record = await cluster.wait_ended(asked["attempt"])

    assert (record["outcome"], record["verified"]) == ("completed", True), record
    first = [sample for sample in maps if sample["round"] == 0]
    fetching = [sample for sample in maps if sample["post_copy"]]
    assert first[0]["not_sent_bytes"] > first[-1]["not_sent_bytes"]
    assert first[0]["not_sent"][-1] == 100
    assert (first[-1]["not_sent"][0], any(first[-1]["dirty"])) == (0, True)
    sending = [sample for sample in first if sample["round_s"]]  # a map may fall between two rounds
    assert 0 < sending[-1]["round_sent_bytes"] < sending[-1]["round_s"] * 16e6
    assert sending[-1]["round_written_bytes"] >= sending[-1]["dirty_bytes"]
    assert fetching[0]["dirty_bytes"] >= fetching[-1]["dirty_bytes"] > 0
    for memory_map in maps:
        assert (
            len(memory_map["dirty"]) * memory_map["cell_bytes"]
            == memory_map["memory_bytes"]
            == MEMORY_BYTES
        )
        assert (
            sum(memory_map["dirty"]) * memory_map["cell_bytes"] == 100 * memory_map["dirty_bytes"]
        )
