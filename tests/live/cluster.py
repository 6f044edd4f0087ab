"""A small real cluster for live tests, with short timeouts and ephemeral ports."""

import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

from lab.common.errors import LabError
from lab.common.polling import INTERVAL_S, until
from lab.deploy.cluster import Cluster, Data, make_topology, running_cluster
from lab.deploy.launch import Programs
from lab.process.home import Home

DELAY_S = 0.25
THRESHOLD = 5
LEASE_S = DELAY_S * THRESHOLD
FAILOVER_S = 20.0
"""Silence, a view without the node, a cold start; generous, since the machine does other things."""


@contextlib.asynccontextmanager
async def live_cluster(
    nodes: int,
    tmp_path: Path,
    failure_logs: list[Path],
    programs: Programs | None = None,
    more: str = "",
    *,
    memory: str = "4GiB",
    kept: str = "",
) -> AsyncIterator[Cluster]:
    """Run a cluster. `more` is appended to its topology."""
    home = Home(tmp_path / "home")
    failure_logs.append(home.folder("test") / "logs")
    topology = make_topology(
        nodes, memory=memory, delay="250ms", threshold=THRESHOLD, kept=kept, more=more
    )
    async with running_cluster(topology, home, programs) as cluster:
        yield cluster


async def wait_copying(cluster: Cluster, number: int, pages: int = 0) -> Data:
    """Wait until the attempt is copying memory and has sent at least `pages` pages.

    Raises LabError if it ends first.
    """

    async def probe() -> Data | None:
        row = await cluster.attempt(number)
        if row["outcome"] is not None:
            raise LabError(
                f"attempt {number} ended before the fault could be injected: {row['reason']}"
            )
        live = row["live"] or {}
        is_copying = live.get("step") in ("S5", "S6") and live["pages_sent"] >= pages
        return row if is_copying else None

    return await until(f"attempt {number} did not start copying", probe, every_s=INTERVAL_S)
