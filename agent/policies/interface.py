"""The policy interface: its input (`Seen`), its decisions, and the `Policy` base class."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from protocol.messages import RoundRecord
from protocol.migration_options import (
    DEFAULT_DOWNTIME_S,
    DEFAULT_MIGRATION_OPTIONS,
    MigrationOptions,
)
from protocol.names import PAGE_BYTES

THROTTLE_MAX = 0.99
"""Throttling a guest more than this would amount to pausing it."""


SCATTERED_PAGES_PER_S = 400_000
"""Assumed CPU limit on copying scattered pages, until a round has measured it."""

COPYING_SHARE_MIN = 0.25

SHORT_ROUND_TRIPS = 1.5
"""No round is shorter than a round trip, and one of this many leaves little to gain."""


@dataclass(frozen=True, slots=True)
class Another:
    """Copy another round.

    `rate_bytes_per_s`: the round's rate limit; 0 leaves only the migration's own limit. `throttle`:
    the fraction of CPU time taken from the guest during the round.
    """

    reason: str
    rate_bytes_per_s: float = 0
    throttle: float = 0.0


@dataclass(frozen=True, slots=True)
class Stop:
    """Pause the guest, send the remaining pages and switch over.

    `at_limit`: pre-copy has not converged, but has reached a limit or made no more progress.
    """

    reason: str
    at_limit: bool = False


@dataclass(frozen=True, slots=True)
class PostCopy:
    """Switch over now. The target fetches the remaining pages while the guest runs there."""

    reason: str


Decision = Another | Stop | PostCopy


@dataclass(frozen=True, slots=True)
class Seen:
    """Everything that a policy knows about a migration.

    `rounds`: the rounds so far, oldest first; on a long link, the last one's time is an estimate.
    `pages`: the VM's size. `transfer_options`: the migration's options. `pause_max_s`: the
    node's default downtime target.
    `rounds_max`: the round limit of Windows Server 2008 R2. `bound_rounds` and
    `bound_s`: hard limits for every policy. `lag_s`: the time since the last round's dirty pages
    were counted.
    """

    rounds: Sequence[RoundRecord]
    pages: int
    transfer_options: MigrationOptions = DEFAULT_MIGRATION_OPTIONS
    pause_max_s: float = DEFAULT_DOWNTIME_S
    rounds_max: int = 10
    bound_rounds: int = 200
    bound_s: float = 3600.0
    lag_s: float = 0.0
    switch_s: float = 0.0
    """The duration of a switchover, excluding its last pages and their round trip."""

    @property
    def downtime_s(self) -> float:
        """The downtime target: the migration's if it has one, otherwise the node's default."""
        return self.transfer_options.downtime_s or self.pause_max_s

    @property
    def last(self) -> RoundRecord:
        return self.rounds[-1]

    @property
    def round_trip_s(self) -> float:
        """The round trip to the target. It is 0 before the first round."""
        return (self.last.round_trip_s or 0.0) if self.rounds else 0.0

    @property
    def left_pages(self) -> int:
        """The pages dirtied during the last round, which remain to be sent."""
        return self.last.dirty_pages_at_end

    @property
    def left_bytes(self) -> int:
        return self.left_pages * PAGE_BYTES

    @property
    def dirty_bytes_per_s(self) -> float:
        """The dirty rate in the last round, counting each page once."""
        return self.left_bytes / max(self.last.seconds + self.last.compare_s, 1e-6)

    @property
    def goodput_bytes_per_s(self) -> float:
        """The bandwidth estimate, taken from the last round that sent any pages."""
        return self.pages_in(1.0) * PAGE_BYTES

    @property
    def copied_s(self) -> float:
        """The total duration of all rounds after the first, which is not subject to a time
        limit.
        """
        return sum(record.seconds for record in self.rounds[1:])

    def pages_in(self, seconds: float) -> int:
        """Return how many pages can be sent in `seconds`.

        The result is capped by the rate limit, since a short round may have gone out in one burst.
        An estimate from round 0 is capped too, because its pages are contiguous and dirty ones are
        scattered.
        """
        measures = (record for record in reversed(self.rounds) if not is_shortest_round(record))
        busy = next((record for record in measures if record.pages > 0), None)
        if busy is None:
            return 0
        pages = pages_per_s(busy)
        if busy.round == 0:
            pages = min(pages, SCATTERED_PAGES_PER_S)
        if limit := self.transfer_options.rate_bytes_per_s:
            pages = min(pages, limit * transferred_pages(busy) / max(busy.wire_bytes, 1))
        return int(pages * seconds)

    def copying_s(self, pause_s: float) -> float:
        """Return the part of a pause that is available for pages: at least `COPYING_SHARE_MIN` of
        it. If dirty pages are found by comparison, the pause needs one more scan too.
        """
        compare_s = self.last.compare_s if self.rounds else 0.0
        overhead_s = self.switch_s + self.round_trip_s + compare_s
        return max(pause_s - overhead_s, COPYING_SHARE_MIN * pause_s)

    def fits(self, pause_s: float) -> bool:
        """Return whether the remaining pages can be sent within a pause of `pause_s`.

        This includes an estimate of the pages dirtied during `lag_s`. It uses at least the average
        dirty rate, because a busy target may lag much longer than a short round in which the guest
        happened to be quiet.
        """
        written = sum(record.dirty_pages_at_end for record in self.rounds)
        elapsed_s = sum(record.seconds + record.compare_s for record in self.rounds)
        usual_per_s = written / max(elapsed_s, 1e-6)
        uncounted = max(self.dirty_bytes_per_s / PAGE_BYTES, usual_per_s) * self.lag_s
        return self.left_pages + uncounted <= self.pages_in(self.copying_s(pause_s))


class Policy(ABC):
    """Decides after every round how a migration continues.

    Subclasses are frozen dataclasses whose fields are the policy's numeric parameters. A new
    instance is created for each decision, so a policy cannot keep state.
    """

    name: ClassVar[str]

    def first(self, seen: Seen) -> Another | PostCopy:
        """Return the rate and throttle for the first round. `seen.rounds` is empty.

        `PostCopy` selects pure post-copy: no page is copied first, and `decide` is never called.
        """
        return Another("Copying all pages.")

    @abstractmethod
    def decide(self, seen: Seen) -> Decision:
        """Return what to do after the round that has just been sent."""


def transferred_pages(record: RoundRecord) -> int:
    """Return the round's pages that took transfer time.

    Zero and cached pages cost almost nothing, and count only if the round had no others.
    """
    return record.pages - record.zero_pages - record.cached_pages or record.pages


def pages_per_s(record: RoundRecord) -> float:
    """Return the rate at which the round's pages arrived, leaving out its round trip."""
    return transferred_pages(record) / max(record.sending_s, 1e-6)


def is_shortest_round(record: RoundRecord) -> bool:
    """Return whether the round trip of a long link, and not its rate, set the round's time.

    A round cannot end before the previous one is acknowledged.
    """
    is_short = record.seconds + record.compare_s < SHORT_ROUND_TRIPS * (record.round_trip_s or 0.0)
    return record.round > 0 and record.overlap_s > 0 and is_short
