"""Bookkeeping for a round whose connection broke: what arrived, and what must be sent again."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from agent.memory.page_runs import Runs
from agent.migration.io.dialer import Landed
from agent.migration.stream.io.sender import PageSender, RoundSent
from protocol.errors import ProtocolError
from protocol.messages import RoundRecord
from protocol.units import plural

ALL_BATCHES = 2**62
_COUNTS = (
    "pages",
    "zero_pages",
    "wire_bytes",
    "seconds",
    "packed_pages",
    "delta_pages",
    "kept_pages",
    "left_pages",
    "cpu_s",
)


@dataclass(frozen=True, slots=True)
class BrokenOff:
    """The closed sender of `generation`, and how long it had been sending its last round."""

    turn: int
    sender: PageSender
    seconds: float

    def judged(self, landed: Sequence[Landed]) -> tuple[RoundSent, Runs]:
        """Return the statistics of the partial round and the pages that still have to be sent.

        `positions` is what the target received on each stream. Positions from another generation
        count as nothing received.
        """
        return self.sender.broken_off([self._batches(stream) for stream in landed], self.seconds)

    def _batches(self, landed: Landed) -> int:
        number = self.sender.round_no
        if landed.turn != self.turn:
            return 0
        if landed.rounds == number:
            return landed.batches
        if landed.rounds == number + 1:
            return ALL_BATCHES
        raise ProtocolError(
            f"the target reports {plural(landed.rounds, 'complete round')} on a stream that was "
            f"interrupted in round {number}"
        )


def with_parts(record: RoundRecord, parts: Iterable[RoundSent]) -> RoundRecord:
    """Add the counters of a round's interrupted parts to its record."""
    for part in parts:
        sums = {name: getattr(record, name) + getattr(part, name) for name in _COUNTS}
        record = replace(record, **sums)
    return record
