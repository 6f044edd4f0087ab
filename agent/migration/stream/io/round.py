"""The per-round state that a sender's streams share, and their counters."""

import threading
from collections.abc import Callable
from dataclasses import dataclass

from agent.memory.page_runs import Runs
from agent.migration.stream.batches import Kind
from agent.migration.stream.io.pacer import Pacer
from protocol.errors import ClusterError


class RoundStopped(ClusterError):
    """The round was cancelled before all its pages were sent."""


BatchFilter = Callable[[Runs], Runs]
"""Called just before a batch is read; returns the pages to send now. Must be thread-safe."""

WriteCheck = Callable[[Runs], Runs]
"""Called for pages that failed their checksum; returns those that may have been written since,
possibly with some neighbours. Must be thread-safe.
"""


@dataclass(frozen=True, slots=True)
class Round:
    """The parameters of a round, shared by all streams. `is_paused`: the guest is paused."""

    number: int
    zero_check: bool
    is_paused: bool
    stop: threading.Event
    batch_filter: BatchFilter | None
    write_check: WriteCheck | None
    pacer: Pacer
    may_end: threading.Event
    """Clear while the previous round is unacknowledged."""

    is_part: bool = False
    """More pages of this round will follow, so no END batch is sent."""

    def wait_until_may_end(self) -> None:
        """A target can resume only the latest complete round or the next, so hold the END batch.

        The paused round is never resumed.
        """
        if not self.is_paused:
            self.may_end.wait()

    def raise_if_stopped(self) -> None:
        if self.stop.is_set():
            raise RoundStopped(f"round {self.number} was stopped before all its pages were sent")


@dataclass(slots=True)
class StreamCounters:
    """Counters for one stream in one round. `deferred_pages` were deferred to the next round."""

    pages: int = 0
    zero_pages: int = 0
    compressed_pages: int = 0
    delta_pages: int = 0
    cached_pages: int = 0
    deferred_pages: int = 0
    wire_bytes: int = 0
    resent_bytes: int = 0
    cpu_s: float = 0.0

    def count(self, kind: Kind, pages: int) -> None:
        self.pages += pages
        match kind:
            case Kind.ZERO:
                self.zero_pages += pages
            case Kind.ZSTD | Kind.LZ4:
                self.compressed_pages += pages
            case Kind.DELTA:
                self.delta_pages += pages
            case Kind.KEPT:
                self.cached_pages += pages
