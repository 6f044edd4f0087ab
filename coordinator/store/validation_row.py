"""Rows for validation runs and their findings. Only the most recent runs are kept."""

import enum
from dataclasses import dataclass
from typing import Any

from coordinator.store.serialization import Data
from protocol.names import NodeName
from protocol.timestamps import steady_at

RUNNING, COMPLETED, CANCELED = "Running", "Completed", "Canceled"


VALIDATIONS = "validation/"


def validation_key(number: int) -> str:
    return f"{VALIDATIONS}{number:06d}"


@dataclass(frozen=True, slots=True)
class ValidationSummary:
    """The result and end time of a completed validation."""

    nodes: frozenset[NodeName]
    report: str
    result: str
    at: float


@dataclass(frozen=True, slots=True, eq=False)
class ValidationRow:
    """A validation run. `data` is its report, with the field names of the API."""

    number: int
    data: dict[str, Any]

    @property
    def summary(self) -> ValidationSummary | None:
        """The result, or None if the run is unfinished, cancelled or inconclusive."""
        data = self.data
        if data["state"] != "Completed" or data.get("inconclusive"):
            return None
        return ValidationSummary(
            frozenset(data["nodes"]), data["report"], data["result"], steady_at(data, "ended_at")
        )

    @staticmethod
    def read(data: Data) -> "ValidationRow":
        report = {key: value for key, value in data.items() if key != "by"}
        return ValidationRow(int(data["validation"]), report)


class Approval(enum.Enum):
    """The overall result of a validation, under its Windows name."""

    APPROVED = "ClusterApproved"
    CONDITIONALLY = "ClusterConditionallyApproved"
    SKIPPED = "ClusterSkippedTestsCompleted"
    NOT_APPROVED = "ClusterNotApproved"
