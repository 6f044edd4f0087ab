"""Sequences of SCSI commands, written as generators that perform no I/O.

A generator yields a command and is sent the disk's response. The disk witness and the validation
disk tests are written this way; `io.single_session` runs them against a disk.
"""

import enum
from collections.abc import Generator
from dataclasses import dataclass
from typing import TypeVar

from agent.storage.errors import DiskError, MediumError
from agent.storage.iscsi.tasks import Task, Verdict, interpret_status
from protocol.scsi.sense import SenseKey
from protocol.scsi.status import Status

ATTEMPTS_MAX = 8
"""Attempts per command. A disk may report several unit attentions before it runs one."""


class Outcome(enum.Enum):
    """The outcome of one command."""

    DONE = "executed"
    CONFLICT = "not executed: another node holds the reservation, or the key is gone"
    NEWS = "not executed: the disk reported a unit attention first"
    ABORTED = "aborted, and possibly executed"
    FAILED = "failed, and possibly executed in part"


@dataclass(frozen=True, slots=True)
class Command:
    """One SCSI command: its CDB, the data to send and the maximum response size."""

    cdb: bytes
    out: bytes = b""
    in_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Response:
    """The response to a `Command`."""

    outcome: Outcome
    data: bytes | bytearray = b""
    error: DiskError | None = None


T = TypeVar("T")

Exchange = Generator[Command, Response, T]


def to_response(task: Task) -> Response:
    """Convert a completed task into a response. A broken session ends the exchange instead."""
    completion = interpret_status(task)
    data = bytes(task.target[: task.received_bytes])
    match completion.verdict:
        case Verdict.FINE:
            return Response(Outcome.DONE, data)
        case Verdict.PREEMPTED:
            outcome = Outcome.NEWS if completion.is_unit_attention else Outcome.CONFLICT
            return Response(outcome, b"", completion.error)
        case Verdict.AGAIN:
            aborted = task.status == Status.TASK_ABORTED or (
                completion.sense is not None and completion.sense.key is SenseKey.ABORTED_COMMAND
            )
            return Response(Outcome.ABORTED if aborted else Outcome.NEWS, b"", completion.error)
    return Response(Outcome.FAILED, b"", completion.error)


def run_command(command: Command) -> Exchange[bytes | None]:
    """Run an idempotent command with retries. Return its data, or None on a conflict."""
    response = Response(Outcome.FAILED)
    for _ in range(ATTEMPTS_MAX):
        response = yield command
        if response.outcome is Outcome.DONE:
            return bytes(response.data)
        if response.outcome is Outcome.CONFLICT:
            return None
        if response.outcome is Outcome.FAILED:
            break
    raise response.error or MediumError("the disk did not execute the command and gave no reason")
