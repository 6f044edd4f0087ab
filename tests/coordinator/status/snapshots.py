"""Builds status snapshots without a running coordinator."""

from coordinator.leadership.leading import Phase
from coordinator.status.attempts import Active
from coordinator.status.snapshot import StatusSnapshot
from coordinator.status.vm_table import VmTable
from coordinator.txn.state import CoreState


def build_snapshot(state: CoreState, phase: Phase, active: Active) -> StatusSnapshot:
    """Build an evaluated snapshot from scratch."""
    return StatusSnapshot(state, phase, active, VmTable()).evaluate()
