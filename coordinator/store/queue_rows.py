"""Rows for queued migrations, kept separate from those in progress."""

from dataclasses import dataclass

from protocol.migration_options import MigrationOptions
from protocol.names import AttemptId, NodeName, Priority, Verify, VmName
from protocol.records import (
    Record,
)


def queued_key(attempt: AttemptId) -> str:
    return f"queued/{attempt:09d}"


@dataclass(frozen=True, slots=True)
class QueuedRow(Record):
    """A migration that starts when its nodes have a free slot. The attempt will have this id."""

    id: AttemptId
    vm: VmName
    target: NodeName | None
    policy: str
    verify: Verify
    transfer_options: MigrationOptions
    priority: Priority
    asked_at: float
    asked_clock_step_s: float = 0.0
