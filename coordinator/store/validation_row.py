"""A validation as a row: what was tested, and all that was found. The newest are kept."""

import enum
from dataclasses import dataclass
from typing import Any

from coordinator.store.serialization import Data
from protocol.names import NodeName

RUNNING, COMPLETED, CANCELED = "Running", "Completed", "Canceled"


VALIDATIONS = "validation/"


def validation_key(number: int) -> str:
    return f"{VALIDATIONS}{number:06d}"


@dataclass(frozen=True, slots=True)
class Judged:
    """What a validation that came to its end has said, and when."""

    nodes: frozenset[NodeName]
    report: str
    result: str
    at: float


@dataclass(frozen=True, slots=True, eq=False)
class ValidationRow:
    """`data` is what people see of it, by the names of the API; nothing is decided by it."""

    number: int
    data: dict[str, Any]

    @property
    def judged(self) -> Judged | None:
        """None while it runs, and of one that was cancelled or lost its leader."""
        data = self.data
        if data["state"] != "Completed":
            return None
        return Judged(frozenset(data["nodes"]), data["report"], data["result"], data["ended_at"])

    @staticmethod
    def read(data: Data) -> "ValidationRow":
        told = {key: value for key, value in data.items() if key != "by"}
        return ValidationRow(int(data["validation"]), told)


class Approval(enum.Enum):
    """What all tests together say, by the names of the field."""

    APPROVED = "ClusterApproved"
    CONDITIONALLY = "ClusterConditionallyApproved"
    SKIPPED = "ClusterSkippedTestsCompleted"
    NOT_APPROVED = "ClusterNotApproved"
