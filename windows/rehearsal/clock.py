"""The file in which a lab's PowerShell processes share the script's clock.

`windows/pwsh/base/Clock/` is the other side. Each field is a double, and only one side writes it.
"""

import contextlib
import enum
import mmap
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from protocol.client.io.journal import SCRIPT_CLOCK
from windows.rehearsal.pacing import Blocked, Wait

FIELD_BYTES = 8


class Field(enum.IntEnum):
    """The script writes the first two fields and the last, and the rehearsal the others."""

    SKIPPED_S = 0
    SLEEPS = 1
    ADDED_S = 2
    """The time that was added while the script waited without sleeping."""

    REST_SINCE = 3
    REST_SEEN_AT = 4
    """When the latest look at the cluster began, or 0 if the cluster was not at rest."""

    SKIPPED_MAX_S = 5
    SLEPT_S = 6
    """The sum of the sleeps that have ended, whether they were skipped or not."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """The clock at one moment."""

    at: float
    """Unix time."""

    skipped_s: float = 0.0
    added_s: float = 0.0
    slept_s: float = 0.0
    sleeps: int = 0

    @classmethod
    def of(cls, clock: "memoryview[float]") -> Self:
        return cls(
            at=time.time(),
            skipped_s=clock[Field.SKIPPED_S],
            added_s=clock[Field.ADDED_S],
            slept_s=clock[Field.SLEPT_S],
            sleeps=int(clock[Field.SLEEPS]),
        )

    def since(self, start: "Reading", blocked: Blocked | None) -> Wait:
        """Return how the script has waited. `blocked` must be newer than the latest added time."""
        skipped_s = self.skipped_s - start.skipped_s
        added_s = self.added_s - start.added_s
        ahead_s = skipped_s + added_s
        return Wait(
            blocked_s=blocked.checked_at - start.at + ahead_s if blocked else 0.0,
            # The sleeps of several processes add up to more than the time that has passed.
            slept_s=min(self.slept_s - start.slept_s + added_s, self.at - start.at + ahead_s),
            sleeps=self.sleeps - start.sleeps,
            has_skipped=skipped_s > 0,
        )


@contextlib.contextmanager
def shared_clock(journal: Path) -> Iterator["memoryview[float]"]:
    """Create the clock in a lab's journal folder, and yield its values, indexed by `Field`."""
    with (journal / SCRIPT_CLOCK).open("w+b") as file:
        file.truncate(len(Field) * FIELD_BYTES)
        with mmap.mmap(file.fileno(), 0) as memory, memoryview(memory).cast("d") as values:
            yield values
