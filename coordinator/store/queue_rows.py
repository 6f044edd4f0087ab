"""Rows for queued migrations, kept separate from those in progress."""

from dataclasses import dataclass
from typing import Any

from coordinator.store.serialization import Data, migration_options_data, read_migration_options
from protocol.migration_options import MigrationOptions
from protocol.names import AttemptId, NodeName, Priority, Verify, VmName


def queued_key(attempt: AttemptId) -> str:
    return f"queued/{attempt:09d}"


@dataclass(frozen=True, slots=True)
class QueuedRow:
    """A migration that starts when its nodes have a free slot. The attempt will have this id."""

    id: AttemptId
    vm: VmName
    target: NodeName | None
    policy: str
    verify: Verify
    travel: MigrationOptions
    priority: Priority
    asked_at: float

    def data(self) -> dict[str, Any]:
        return {
            "id": self.id,
            "vm": self.vm,
            "target": self.target,
            "policy": self.policy,
            "verify": self.verify.value,
            "travel": migration_options_data(self.travel),
            "priority": self.priority.value,
            "asked_at": self.asked_at,
        }

    @staticmethod
    def read(data: Data) -> "QueuedRow":
        return QueuedRow(
            data["id"],
            data["vm"],
            data["target"],
            data["policy"],
            Verify(data["verify"]),
            read_migration_options(data["travel"]),
            Priority(data["priority"]),
            data["asked_at"],
        )
