"""The cluster's properties decide how a migration without options sends its pages."""

import pytest

from tests.live.cluster import live_cluster

pytestmark = [pytest.mark.live, pytest.mark.slow]

MEMORY = {"memory": "32MiB", "fill": "files"}


def total(record, counter):
    return sum(each[counter] for each in record["rounds"])


async def test_properties_change_what_travels(tmp_path, failure_logs):
    async with live_cluster(2, tmp_path, failure_logs, kept="128MiB") as cluster:

        async def migrated(vm, **properties):
            await cluster.api.patch("/cluster/properties", properties)
            source = (await cluster.wait_online(vm))["node"]
            target = "node2" if source == "node1" else "node1"
            begun = await cluster.api.post(f"/vms/{vm}/migrate", {"to": target})
            record = await cluster.wait_ended(begun["attempt"])
            assert record["outcome"] == "completed"
            return record

        await cluster.api.post("/vms", {"name": "idle", **MEMORY})
        plain = await migrated("idle", MigrationCompression="off")
        fast = await migrated("idle", MigrationCompression="zstd", MigrationCompressionLevel=1)
        small = await migrated("idle", MigrationCompressionLevel=9)
        await migrated("idle", MigrationCompression="off", MigrationKeptPages=1)
        back = await migrated("idle", MigrationKeptPages=1)

        await cluster.api.post("/vms", {"name": "busy", "workload": "wave:rate=20MB/s", **MEMORY})
        await cluster.api.patch("/cluster/properties", {"MigrationKeptPages": 0})
        lenient = await migrated("busy", MigrationRate=50, MigrationDowntime=10_000)
        tight = await migrated("busy", MigrationDowntime=1, MigrationDeltaCache=64)

    assert total(plain, "compressed_pages") == 0
    assert total(fast, "compressed_pages") > 0
    assert small["wire_bytes"] < fast["wire_bytes"]
    assert total(small, "cached_pages") == 0
    assert total(back, "cached_pages") > 0
    assert len(lenient["rounds"]) < len(tight["rounds"])
    assert total(lenient, "delta_pages") == 0
    assert total(tight, "delta_pages") > 0
