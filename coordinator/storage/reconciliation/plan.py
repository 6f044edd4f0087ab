"""The plan that applies a survey of the volumes to the database."""

from dataclasses import dataclass
from itertools import islice

from coordinator.storage.reconciliation import unowned, vms
from coordinator.storage.reconciliation.survey import Survey
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, InternalPlan, WriteSet

STEPS = (vms.changes, unowned.cancelled_removals, unowned.detached_files)
"""Each yields changes of one row, and relies on those of the steps before it being committed."""


@dataclass(frozen=True, slots=True)
class ReconcileVolumes(InternalPlan):
    """Make the rows agree with the volumes, and log each difference. No file is changed."""

    survey: Survey

    def prepare(self, core_state: CoreState) -> WriteSet:
        for step in STEPS:
            if changes := list(islice(step(core_state, self.survey), PART_ROWS)):
                return WriteSet(
                    puts=tuple(put for change in changes for put in change.puts),
                    deletes=tuple(key for change in changes for key in change.deletes),
                    log_entries=tuple(entry for change in changes for entry in change.log_entries),
                    is_partial=True,
                )
        floor = unowned.epoch_floor(core_state, self.survey)
        if floor > core_state.cache.counter.epoch_floor:
            return WriteSet(epoch_floor=floor)
        return WriteSet()
