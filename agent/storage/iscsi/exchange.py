"""Sequences of SCSI commands, written as generators that perform no I/O.

A generator yields a command and is sent the disk's response. The disk witness and the validation
disk tests are written this way; `io.single_session` runs them against a disk.
"""

import enum
from collections.abc import Generator
from dataclasses import dataclass
from typing import TypeVar

from agent.storage.errors import DiskError, MediumError
from agent.storage.iscsi.tasks import Task, Verdict, ending
from protocol.scsi.sense import SenseKey
from protocol.scsi.status import Status

TRIES = 8
"""Attempts per command. A disk may report several unit attentions before it runs one."""


class Outcome(enum.Enum):
    """The outcome of one command."""

    DONE = "executed"
    CONFLICT = "not executed: another node holds the reservation, or the key is gone"
    NEWS = "not executed: the disk reported a unit attention first"
    ABORTED = "aborted, and possibly executed"
    FAILED = "failed, and possibly executed in part"


@dataclass(frozen=True, slots=True)
class Ask:
    """One SCSI command: its CDB, the data to send and the maximum response size."""

    cdb: bytes
    out: bytes = b""
    in_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Told:
    """The response to a `Command`."""

    outcome: Outcome
    data: bytes | bytearray = b""
    error: DiskError | None = None


Got = TypeVar("Got")

Talk = Generator[Ask, Told, Got]


def told(task: Task) -> Told:
    """Convert a completed task into a response. A broken session ends the exchange instead."""
    found = ending(task)
    data = bytes(task.target[: task.got_bytes])
    match found.verdict:
        case Verdict.FINE:
            return Told(Outcome.DONE, data)
        case Verdict.PREEMPTED:
            outcome = Outcome.NEWS if found.is_attention else Outcome.CONFLICT
            return Told(outcome, b"", found.error)
        case Verdict.AGAIN:
            aborted = task.status == Status.TASK_ABORTED or (
                found.sense is not None and found.sense.key is SenseKey.ABORTED_COMMAND
            )
            return Told(Outcome.ABORTED if aborted else Outcome.NEWS, b"", found.error)
    return Told(Outcome.FAILED, b"", found.error)


def asked(ask: Ask) -> Talk[bytes | None]:
    """Run an idempotent command with retries. Return its data, or None on a conflict."""
    answer = Told(Outcome.FAILED)
    for _ in range(TRIES):
        answer = yield ask
        if answer.outcome is Outcome.DONE:
            return bytes(answer.data)
        if answer.outcome is Outcome.CONFLICT:
            return None
        if answer.outcome is Outcome.FAILED:
            break
    raise answer.error or MediumError("the disk did not execute the command and gave no reason")
