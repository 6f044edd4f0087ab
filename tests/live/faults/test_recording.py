"""`hvlab record` observes a lab under faults, and the record shows no violation."""

import asyncio
import os
import signal
import sys
from pathlib import Path

import pytest

from lab.common.polling import until
from lab.faults import process_ops
from lab.verify.checker.finding import Verdict
from lab.verify.checker.invariants import check_record
from lab.verify.checker.record import Attempt, Guest, Record, read_record
from tests.live.cluster import FAILOVER_S, live_cluster

pytestmark = pytest.mark.live


def read(file: Path) -> Record:
    with file.open() as text:
        return read_record(text)


def nodes_of(record: Record) -> set[str]:
    """Return the nodes on which a guest was seen running."""
    return {line.node for line in record.lines_of(Guest) if line.does == "runs"}


async def test_recorded_migration_and_failover_pass_the_checker(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    file = tmp_path / "run.jsonl"
    async with live_cluster(3, tmp_path, failure_logs) as cluster:
        await cluster.create("vm1", "16MiB", "node1", "uniform:rate=4MB/s")
        recorder = await asyncio.create_subprocess_exec(
            sys.executable,
            "-m",
            "lab",
            "record",
            str(file),
            "--name",
            cluster.lab.name,
            env={**os.environ, "HVLAB_HOME": str(tmp_path / "home")},
        )

        async def until_seen_on(node: str) -> None:
            async def look() -> bool | None:
                assert recorder.returncode is None
                is_begun = file.exists() and file.stat().st_size > 0
                return (is_begun and node in nodes_of(read(file))) or None

            await until(f"no guest was recorded on {node}", look)

        await until_seen_on("node1")
        moved = await cluster.wait_ended(await cluster.migrate("vm1", "node2", "full"))
        assert moved["outcome"] == "completed"
        await until_seen_on("node2")
        await process_ops.kill(cluster.lab, "node2", agent_only=False)
        await cluster.wait_online("vm1", 0, not_on="node2", within_s=FAILOVER_S)
        recorder.send_signal(signal.SIGINT)
        assert await recorder.wait() == 0

    record = read(file)
    findings = check_record(record).findings
    assert not [finding for finding in findings if finding.verdict is Verdict.VIOLATED]
    assert record.lines_of(Attempt)[-1].verified
    kept = {finding.invariant.id for finding in findings if finding.verdict is Verdict.HOLDS}
    assert kept >= {"I1", "I2", "I5", "I7", "I8", "I9", "I12", "I13", "I16", "I17", "I18"}
