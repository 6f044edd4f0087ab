"""Keep the number of tombstones bounded.

The oldest are deleted, and their epochs are merged into the counter row's `epoch_floor`. Every VM
or disk that is added later starts from that floor, so it is above any earlier one of its name.
Tombstones of clusters are never deleted, because nothing else would release an absent node.
"""

import heapq
from collections.abc import Iterator
from dataclasses import dataclass

from coordinator.store.cache import StoreCache
from coordinator.store.disk_rows import disk_tombstone_key
from coordinator.store.tombstones import deleted_key, evicted_key
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, InternalPlan, WriteSet

TOMBSTONES_MAX = 1000
"""Tombstones that are kept of each kind, besides those with a pending clean-up."""


class TombstoneLimit(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context

    def tick(self) -> None:
        cache = self._context.state.cache
        if max(len(cache.deleted), len(cache.gone_disks), len(cache.evicted)) > TOMBSTONES_MAX:
            self._context.writer.put(DeleteOldTombstones())


@dataclass(frozen=True, slots=True)
class DeleteOldTombstones(InternalPlan):
    """Delete as many tombstones beyond the limit as fit into one transaction."""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        cache = core_state.cache
        for floors in _deletable(cache):
            excess = min(len(floors) - TOMBSTONES_MAX, PART_ROWS)
            if oldest := heapq.nsmallest(excess, floors, key=cache.revision):
                floor = max(floors[key] for key in oldest)
                return WriteSet(deletes=tuple(oldest), epoch_floor=floor)
        return None


def _deletable(cache: StoreCache) -> Iterator[dict[str, int]]:
    """For each kind, yield the keys without a pending clean-up and the floor that replaces each."""
    yield {deleted_key(vm.name): vm.epoch + 1 for vm in cache.deleted.values() if not vm.files}
    yield {
        disk_tombstone_key(disk.id): disk.epoch + 1
        for disk in cache.gone_disks.values()
        if not disk.registrants
    }
    yield dict.fromkeys(map(evicted_key, cache.evicted), 0)
