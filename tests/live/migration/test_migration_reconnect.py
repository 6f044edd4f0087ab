"""Connections that break between real agents before the pause."""

import sys
from pathlib import Path

from lab.deploy.launch import Programs
from tests.live.cluster import live_cluster

CUTTING = Programs(agent=(sys.executable, "-m", "tests.live.cutting_agent"))


async def test_migration_survives_two_broken_connections_without_pausing_the_guest(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(2, tmp_path, failure_logs, CUTTING) as cluster:
        before = await cluster.create("sql01", "64MiB", "node1", "wave:rate=20MB/s")

        words = {"to": "node2", "verify": "full", "rate": "40MB/s", "streams": 2}
        number = int((await cluster.api.post("/vms/sql01/migrate", words))["attempt"])
        record = await cluster.wait_ended(number)

        assert (record["outcome"], record["verified"]) == ("completed", True), record
        rounds = record["rounds"]
        assert sum(round_["resumed"] for round_ in rounds) == 2, rounds
        (cut, *_) = (round_ for round_ in rounds if round_["resumed"])
        assert cut["resumed_over"] == record["network"]
        assert 0 < cut["stalled_s"] < 5
        after = await cluster.wait_online("sql01", before["steps"])
        assert after["node"] == "node2"
