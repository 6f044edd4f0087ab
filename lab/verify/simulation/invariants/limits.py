"""Checks of what migrations and VMs may use: slots, throttles and memory."""

from collections.abc import Iterable, Mapping
from typing import Any

from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.store import MemoryStore
from lab.verify.simulation.violation import Violation
from protocol.windows.personalities import Feature, Personality


class SlotChecker:
    """I12: no node takes part in more migrations at once than its stored limit allows."""

    def __init__(self, store: MemoryStore) -> None:
        self._store = store
        self._nodes: dict[int, tuple[str, ...]] = {}

    def on_opened(self, attempt: int, *nodes: str) -> None:
        self._nodes[attempt] = nodes
        for node in nodes:
            active = [str(number) for number, ends in self._nodes.items() if node in ends]
            if len(active) > self._limit(node):
                text = f"{node} is in attempts {' and '.join(active)} at the same time"
                raise Violation("I12", text)

    def on_ended(self, attempt: int) -> None:
        self._nodes.pop(attempt, None)

    def _limit(self, node: str) -> int:
        cluster, row = (self._store.get(key).value or {} for key in ("cluster", f"node/{node}"))
        limit = int(cluster.get("properties", {}).get("MigrationsPerNode", 1))
        personality = Personality(cluster.get("personality", Personality.R2008))
        if personality.supports(Feature.CLUSTER_MIGRATION_LIMIT):
            return limit
        return int(row.get("settings", {}).get("migrations_max", limit))


def check_throttle(
    attempt: int, copies: Iterable[SimWorker], vms: Mapping[str, Mapping[str, Any]]
) -> None:
    """I10: no copy of the VM is throttled after both ends have closed `attempt`.

    A VM that is already in a later attempt is skipped.
    """
    for worker in copies:
        row = vms.get(worker.vm)
        if worker.throttle and worker.is_running() and row and row["attempt"] in (None, attempt):
            raise Violation(
                "I10",
                f"attempt {attempt} has ended, but {worker.vm} is still throttled by "
                f"{worker.throttle:.0%} on {worker.incarnation}",
            )


def check_assigned(vms: Mapping[str, Mapping[str, Any]], node: str, node_bytes: int) -> None:
    """I33: the VMs that are live on `node` are never assigned more memory than the node has."""
    live = [row for row in vms.values() if row["live"] and row["owner"] == node]
    total = sum(row.get("assigned_bytes") or row["spec"]["memory_bytes"] for row in live)
    if total > node_bytes:
        raise Violation("I33", f"{node} has {node_bytes} bytes of memory, but assigned {total}")
