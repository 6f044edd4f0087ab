"""What the streams of a sender share of a round, and what each of them counts."""

import threading
from collections.abc import Callable
from dataclasses import dataclass

from agent.memory.page_runs import Runs
from agent.migration.stream.batches import Kind
from agent.migration.stream.io.pacer import Pace
from protocol.errors import ClusterError


class RoundStopped(ClusterError):
    """The round was ended before all its pages had left, because its owner asked for it."""


Ready = Callable[[Runs], Runs]
"""Asked just before a batch is read: which of its pages to send now. Several threads ask."""

Written = Callable[[Runs], Runs]
"""Asked about pages that did not arrive as they were summed up: which of them may have been written
since, and maybe some beside them. Several threads ask.
"""


@dataclass(frozen=True, slots=True)
class Round:
    """What all streams of a sender know of the round they share. `is_still`: so is the guest."""

    number: int
    zero_check: bool
    is_still: bool
    stop: threading.Event
    ready: Ready | None
    written: Written | None
    pace: Pace

    def refuse_if_stopped(self) -> None:
        if self.stop.is_set():
            raise RoundStopped(f"round {self.number} was stopped before all its pages had left")


@dataclass(slots=True)
class Tally:
    """What went over one stream in one round; `left_pages` did not."""

    pages: int = 0
    zero_pages: int = 0
    packed_pages: int = 0
    delta_pages: int = 0
    kept_pages: int = 0
    left_pages: int = 0
    wire_bytes: int = 0
    cpu_s: float = 0.0

    def count(self, kind: Kind, pages: int) -> None:
        self.pages += pages
        match kind:
            case Kind.ZERO:
                self.zero_pages += pages
            case Kind.ZSTD | Kind.LZ4:
                self.packed_pages += pages
            case Kind.DELTA:
                self.delta_pages += pages
            case Kind.KEPT:
                self.kept_pages += pages
