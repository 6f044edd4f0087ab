"""The files of VMs on their way out of the cluster, or in, as the store keeps them."""

from dataclasses import asdict, dataclass
from typing import Any

from coordinator.store.serialization import Data, known
from protocol.names import Incarnation, NodeName, Outcome


@dataclass(frozen=True, slots=True)
class Transfer:
    """One export or import, part of the VM's row. While it is open the VM stays off.

    `number` is never used again. `folder`: as `node` has it, which copies in its life
    `incarnation`.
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
        return Transfer(**{**known(Transfer, data), "outcome": outcome and Outcome(outcome)})
