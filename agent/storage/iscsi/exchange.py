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
"""A disk may have as much news for one session before it carries a command out."""


class Outcome(enum.Enum):
    """What became of one command."""

    DONE = "it was carried out"
    CONFLICT = "it was not, since another one holds the disk or a key is gone"
    NEWS = "it was not; the disk had something to tell first"
    ABORTED = "it has ended, and may have been carried out"
    FAILED = "the disk could not, and perhaps did a part of it"


@dataclass(frozen=True, slots=True)
class Ask:
    """One SCSI command: its block, what goes along, and how much may come back."""

    cdb: bytes
    out: bytes = b""
    in_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Told:
    """The answer to an `Ask`."""

    outcome: Outcome
    data: bytes | bytearray = b""
    error: DiskError | None = None


Got = TypeVar("Got")

Talk = Generator[Ask, Told, Got]


def told(task: Task) -> Told:
    """What an answered command says. A session that broke is not told at all: the talk ends."""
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
    """What came back; None for a conflict. For commands that may be repeated."""
    answer = Told(Outcome.FAILED)
    for _ in range(TRIES):
        answer = yield ask
        if answer.outcome is Outcome.DONE:
            return bytes(answer.data)
        if answer.outcome is Outcome.CONFLICT:
            return None
        if answer.outcome is Outcome.FAILED:
            break
    raise answer.error or MediumError("the disk does not carry a command out, for no reason given")
