"""Monitoring of ledger guests and node incarnations during a storage chaos run."""

import asyncio
import contextlib
from dataclasses import dataclass, field

from cli.errors import CliError
from lab.deploy.cluster import Cluster
from lab.deploy.worker_probe import WorkerProbe, all_workers
from lab.process.clock import steady_time
from lab.process.procfs import stat

POLL_INTERVAL_S = 0.1


@dataclass
class LedgerMonitor:
    """Polls the workers for their acknowledged entries and the API for node incarnations."""

    cluster: Cluster
    seeds: dict[str, int]
    acknowledged: dict[int, int] = field(default_factory=dict)
    """For each ledger, the highest number of acknowledged entries observed."""

    incarnations: dict[str, list[tuple[float, str]]] = field(default_factory=dict)
    """For each node, its incarnations with the wall-clock time at which each was first seen."""

    _probes: dict[tuple[str, int], WorkerProbe] = field(default_factory=dict)

    def sample_workers(self) -> None:
        """Read each worker's count.

        Its shared memory outlives it, so the final count is not missed.
        """
        for vm, copies in all_workers(self.cluster.lab).items():
            for probe in copies:
                key = (vm, probe.process.pid)
                if key in self._probes:
                    probe.close()
                else:
                    self._probes[key] = probe
        for (vm, pid), probe in list(self._probes.items()):
            runs = probe.runs
            ledger = self.seeds[vm]
            self.acknowledged[ledger] = max(self.acknowledged.get(ledger, 0), probe.steps)
            if not runs and stat(probe.process.pid) is None:
                probe.close()
                del self._probes[vm, pid]

    async def sample_incarnations(self) -> None:
        with contextlib.suppress(CliError):
            for row in await self.cluster.api.nodes():
                incarnation, known = (
                    row.get("incarnation"),
                    self.incarnations.setdefault(row["name"], []),
                )
                if incarnation and all(incarnation != seen for _, seen in known):
                    known.append((steady_time(), incarnation))

    async def run(self) -> None:
        while True:
            self.sample_workers()
            await self.sample_incarnations()
            await asyncio.sleep(POLL_INTERVAL_S)

    def incarnation_at(self, node: str, steady_s: float) -> str | None:
        """Return the node's incarnation at that time, or its first one for a time before the first
        poll.
        """
        incarnations = self.incarnations.get(node, [])
        known = [incarnation for at, incarnation in incarnations if at <= steady_s + 1.0]
        return known[-1] if known else incarnations[0][1] if incarnations else None
