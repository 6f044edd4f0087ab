"""The query for the map of a migrating VM's memory, and its reply.

The query is a special form of `SampleWrites`.
"""

from dataclasses import dataclass

from protocol.messages.forecasts import PathEstimate, SampleWrites, Spread
from protocol.messages.header import Header
from protocol.names import ClusterId, Epoch, Incarnation, Term, VmName

FULL_SHARE = 100
"""The share of a cell whose pages are all in the same state."""

_NOTHING = Spread(0.0, 0.0, 0.0)
_NO_PATH = PathEstimate(_NOTHING, _NOTHING, _NOTHING, _NOTHING, "")


def map_query(
    cluster: ClusterId, term: Term, incarnation: Incarnation, number: int, vm: VmName, epoch: Epoch
) -> SampleWrites:
    """Return query `number` (from 1): a `SampleWrites` with a negative `request` and no window."""
    return SampleWrites(cluster, term, incarnation, -number, vm, epoch, (), _NO_PATH, 0.0)


def is_map_query(request: int) -> bool:
    """Return whether the `request` field of a query or reply belongs to a `map_query`."""
    return request < 0


@dataclass(frozen=True, slots=True)
class PageStates:
    """The transfer state of a VM's pages, in cells of `cell_pages` consecutive pages.

    `not_sent` and `dirty` have one byte per cell: the percentage of its pages in that state, and at
    least 1 if there is any. The other pages are up to date on the target. `round` is the round in
    progress, and `cost_s` the time that the node spent on the map.

    A pre-copy round has sent `round_sent_pages` in `round_s` so far, while the guest has written
    `round_written_pages` distinct pages. All three are 0 unless such a round is being sent.
    """

    round: int
    is_postcopy: bool
    pages: int
    cell_pages: int
    not_sent: bytes
    dirty: bytes
    not_sent_pages: int
    dirty_pages: int
    cost_s: float = 0.0
    round_s: float = 0.0
    round_sent_pages: int = 0
    round_written_pages: int = 0
    unused: bytes = b""
    """Like `dirty`, for the pages that are not in use and need no transfer. Empty for none."""

    unused_pages: int = 0


@dataclass(frozen=True, slots=True)
class MemoryMap(Header):
    """The reply to a `map_query`.

    `states` is None unless the node is sending the VM's pages and none of its guests is in a
    blackout.
    """

    request: int
    states: PageStates | None
