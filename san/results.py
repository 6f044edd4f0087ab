"""Command outcomes: an immediate result, or operations that must run first."""

from dataclasses import dataclass

from protocol.iscsi.digests import Buffer
from protocol.scsi.sense import IllegalRequest, Sense
from protocol.scsi.status import Status
from san.medium import MediumOperation


@dataclass(frozen=True, slots=True)
class CommandResult:
    """The result of a command. `sense` is set only with CHECK CONDITION."""

    status: Status
    data: Buffer = b""
    sense: Sense | None = None


@dataclass(frozen=True, slots=True)
class Work:
    """Operations to run in order. `answer` is sent when all have succeeded."""

    operations: tuple[MediumOperation, ...]
    answer: CommandResult


def check_condition(sense: Sense) -> CommandResult:
    return CommandResult(Status.CHECK_CONDITION, sense=sense)


def illegal_request_result(error: IllegalRequest) -> CommandResult:
    """Return the CHECK CONDITION result for an invalid CDB."""
    return check_condition(error.sense)
