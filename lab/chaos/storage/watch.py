"""Monitoring of ledger guests and node incarnations during a storage chaos run."""

import asyncio
import contextlib
import time
from dataclasses import dataclass, field

from cli.errors import ShellError
from lab.cluster import Cluster
from lab.process.procfs import stat
from lab.recording.worker_probe import WorkerProbe, all_workers

LOOK_EVERY_S = 0.1


@dataclass
class Watch:
    """Polls the workers for their acknowledged entries and the API for node incarnations."""

    cluster: Cluster
    seeds: dict[str, int]
    counted: dict[int, int] = field(default_factory=dict)
    """For each ledger, the highest number of acknowledged entries observed."""

    lives: dict[str, list[tuple[float, str]]] = field(default_factory=dict)
    """For each node, its incarnations with the wall-clock time at which each was first seen."""

    _open: dict[tuple[str, int], WorkerProbe] = field(default_factory=dict)

    def look(self) -> None:
        """Read each worker's count.

        Its shared memory outlives it, so the final count is not missed.
        """
        for vm, copies in all_workers(self.cluster.lab).items():
            for one in copies:
                key = (vm, one.process.pid)
                if key in self._open:
                    one.close()
                else:
                    self._open[key] = one
        for (vm, pid), one in list(self._open.items()):
            runs = one.runs
            ledger = self.seeds[vm]
            self.counted[ledger] = max(self.counted.get(ledger, 0), one.steps)
            if not runs and stat(one.process.pid) is None:
                one.close()
                del self._open[vm, pid]

    async def look_at_lives(self) -> None:
        with contextlib.suppress(ShellError):
            for row in await self.cluster.api.get("/nodes"):
                life, known = row.get("incarnation"), self.lives.setdefault(row["name"], [])
                if life and all(life != one for _, one in known):
                    known.append((time.time(), life))

    async def forever(self) -> None:
        while True:
            self.look()
            await self.look_at_lives()
            await asyncio.sleep(LOOK_EVERY_S)

    def life_at(self, node: str, wall_s: float) -> str | None:
        """Return the node's incarnation at that time, or its first one for a time before the first
        poll.
        """
        lives = self.lives.get(node, [])
        known = [life for at, life in lives if at <= wall_s + 1.0]
        return known[-1] if known else lives[0][1] if lives else None
