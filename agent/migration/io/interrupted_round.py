"""A round whose connection broke: how much of it the source need not send again."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from agent.memory.page_runs import Runs
from agent.migration.io.dialer import Landed
from agent.migration.stream.io.sender import PageSender, RoundSent
from protocol.errors import ProtocolError
from protocol.messages import RoundRecord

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
    """The closed sender of turn `turn`, and how long it had sent its last round."""

    turn: int
    sender: PageSender
    seconds: float

    def judged(self, landed: Sequence[Landed]) -> tuple[RoundSent, Runs]:
        """What it had sent, and what of that round is to be sent again or at all, if the target has
        `landed` of each stream. Of what it tells of another turn nothing counts.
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
            f"the target says that it has {landed.rounds} rounds on a stream that broke off in "
            f"round {number}"
        )


def with_parts(record: RoundRecord, parts: Iterable[RoundSent]) -> RoundRecord:
    """The record of a round, with what was sent of it over connections that broke."""
    for part in parts:
        sums = {name: getattr(record, name) + getattr(part, name) for name in _COUNTS}
        record = replace(record, **sums)
    return record
