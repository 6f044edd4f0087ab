"""A real lab whose store is aged as in the benchmark, and whose logs rotate early."""

import asyncio
import json

from lab.common.polling import until
from lab.deploy.launch import Programs
from protocol.io.log_rotation import old_log
from tests.live.cli import Cli
from tests.live.cluster import live_cluster
from tests.rigs.bench.cluster import history

OLD_RECORDS = 1100


async def test_aged_lab_migrates_lists_every_record_and_rotates_its_logs(tmp_path, failure_logs):
    programs = Programs(coordinator=(*Programs().coordinator, "--log-size", "1KiB"))
    cli = Cli(tmp_path, "")
    async with live_cluster(2, tmp_path, failure_logs, programs) as cluster:
        await cluster.create(history.VM, "1MiB", "node1")
        await history.migrate(cluster)
        await history.restart(cluster, OLD_RECORDS)
        newest = (await history.migrate(cluster))["attempt"]

        code, out, err = await asyncio.to_thread(cli.run, "migrations", "--limit", "5000", "--json")
        assert code == 0, err
        assert newest > OLD_RECORDS
        assert [attempt["attempt"] for attempt in json.loads(out)] == list(range(newest, 0, -1))

        async def is_rotated():
            return old_log(cluster.lab.log_path("coordinator")).exists() or None

        await until("the coordinator's log was not rotated", is_rotated, 60)
