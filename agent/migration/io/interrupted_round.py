"""Bookkeeping for a round whose connection broke: what arrived, and what must be sent again."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from agent.memory.page_runs import Runs
from agent.migration.io.dialer import StreamPosition
from agent.migration.stream.io.sender import PageSender, RoundStats
from protocol.errors import ProtocolError
from protocol.messages import RoundRecord
from protocol.units import plural

ALL_BATCHES = 2**62
_COUNTERS = (
    "pages",
    "zero_pages",
    "wire_bytes",
    "seconds",
    "compressed_pages",
    "delta_pages",
    "cached_pages",
    "deferred_pages",
    "cpu_s",
    "resent_bytes",
)


@dataclass(frozen=True, slots=True)
class InterruptedRound:
    """The closed sender of `generation`, and its oldest unacknowledged round so far."""

    number: int
    generation: int
    sender: PageSender
    seconds: float

    def split(self, positions: Sequence[StreamPosition]) -> tuple[RoundStats, Runs]:
        """Return the statistics of the partial round and the pages that still have to be sent.

        `positions` is what the target received on each stream. Positions from another generation
        count as nothing received.
        """
        received = [self._received_batches(stream) for stream in positions]
        return self.sender.split_interrupted(self.number, received, self.seconds)

    def _received_batches(self, positions: StreamPosition) -> int:
        number = self.number
        if positions.generation != self.generation:
            return 0
        if positions.rounds == number:
            return positions.batches
        if positions.rounds == number + 1:
            return ALL_BATCHES
        raise ProtocolError(
            f"the target reports {plural(positions.rounds, 'complete round')} on a stream that was "
            f"interrupted in round {number}"
        )


def with_parts(record: RoundRecord, parts: Iterable[RoundStats]) -> RoundRecord:
    """Add the counters of a round's interrupted parts to its record."""
    for part in parts:
        sums = {name: getattr(record, name) + getattr(part, name) for name in _COUNTERS}
        record = replace(record, **sums)
    return record
