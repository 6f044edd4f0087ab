"""The stored state of VM exports and imports."""

from dataclasses import asdict, dataclass
from typing import Any

from coordinator.store.serialization import Data, known_fields
from protocol.names import Incarnation, NodeName, Outcome


@dataclass(frozen=True, slots=True)
class Transfer:
    """An export or import, stored inside the VM's row. The VM stays off while it is open.

    `number` is never reused. `folder` is a path on `node`, whose `incarnation` does the copying.
    `inwards` is true for an import.
    """

    number: int
    folder: str
    inwards: bool
    node: NodeName
    incarnation: Incarnation
    asked_at: float
    outcome: Outcome | None = None
    reason: str = ""
    ended_at: float | None = None

    @property
    def is_open(self) -> bool:
        return self.outcome is None

    def data(self) -> dict[str, Any]:
        return {**asdict(self), "outcome": self.outcome and self.outcome.value}

    @staticmethod
    def read(data: Data) -> "Transfer":
        outcome = data["outcome"]
        return Transfer(**{**known_fields(Transfer, data), "outcome": outcome and Outcome(outcome)})
