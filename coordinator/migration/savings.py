"""Estimates of the bytes saved by compression, deltas and cached images, from a VM's earlier
migrations.

Only migrations with the same options are compared. Automatic compression depends on the rate, so it
also requires a similar rate limit. Without history, the estimate has the widest possible range.
"""

from collections.abc import Iterator, Sequence

from coordinator.migration import options
from coordinator.migration.history import LOOKED_AT, done, spread_of
from coordinator.migration.records import rate_bytes_per_s
from coordinator.store.rows import AttemptRow, VmRow
from coordinator.txn.state import CoreState
from protocol.messages import RoundRecord, Savings, Spread
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import PAGE_BYTES, NodeName

TELLING_PAGES = 256
"""A round with fewer non-zero pages is too small a sample."""

CHEAP_BYTES = PAGE_BYTES // 8
"""A page that takes at most this many bytes on the wire is limited by processing, not by the
link.
"""

SAME_RATE = 2.0
NOTHING, ALL = Spread(0.0, 0.0, 0.0), Spread(1.0, 1.0, 1.0)
SOME_KEPT, SOME_CHANGED = Spread(0.5, 0.0, 1.0), Spread(0.5, 0.02, 1.0)
LOOKED_AT_PAGE_S = Spread(4e-6, 1e-6, 2e-5)


def savings(
    state: CoreState, vm: VmRow, target: NodeName | None, travel: MigrationOptions
) -> Savings | None:
    """Estimate the savings, or return None if every page is sent in full."""
    packs, keeps = travel.compress is not Compress.OFF, has_image(state, vm, target, travel)
    if not (packs or keeps or travel.delta_bytes):
        return None
    rows = [row for row in done(state) if row.vm == vm.name and row.travel.level == travel.level]
    alike = [row for row in rows if _packs_alike(row, travel)][:LOOKED_AT]
    return Savings(
        _share(_kept_shares(rows), SOME_KEPT, may_be=0.0) if keeps else NOTHING,
        _seen(_packed_shares(alike)) if packs else None,
        _share(_delta_shares(alike), SOME_CHANGED, may_be=1.0) if travel.delta_bytes else ALL,
        spread_of(_page_costs(rows), LOOKED_AT_PAGE_S) if keeps or travel.delta_bytes else NOTHING,
    )


def has_image(
    state: CoreState, vm: VmRow, target: NodeName | None, travel: MigrationOptions
) -> bool:
    """Return whether the target has reported a cached image of this VM's memory."""
    agent = state.agents.at(target)
    return travel.kept and agent is not None and agent.kept.get(vm.name) == vm.spec.memory_bytes


def _packs_alike(row: AttemptRow, travel: MigrationOptions) -> bool:
    if row.travel.compress is not travel.compress:
        return False
    if travel.compress is not Compress.AUTO:
        return True
    was, will = rate_bytes_per_s(row), travel.rate_bytes_per_s
    return was == will or (bool(was and will) and max(was, will) <= SAME_RATE * min(was, will))


def _seen(shares: Sequence[float]) -> Spread | None:
    if not shares:
        return None
    spread = spread_of(shares, ALL, noise=0.02)
    return Spread(min(spread.likely, 1.0), spread.least, min(spread.most, 1.0))


def _share(shares: Sequence[float], without: Spread, may_be: float) -> Spread:
    """Return the observed spread, or `default`, widened to include `worst_case`."""
    seen = _seen(shares) or without
    return Spread(seen.likely, min(seen.least, may_be), max(seen.most, may_be))


def _full(record: RoundRecord) -> int:
    """Count the non-zero pages of a round."""
    return record.pages - record.zero_pages


def _kept_shares(rows: Sequence[AttemptRow]) -> list[float]:
    firsts = [row.rounds[0] for row in rows if row.travel.kept]
    told = [first for first in firsts if first.kept_pages and _full(first) >= TELLING_PAGES]
    return [first.kept_pages / _full(first) for first in told[:LOOKED_AT]]


def _packed_shares(rows: Sequence[AttemptRow]) -> list[float]:
    return [share for row in rows if (share := _packed_share(row)) is not None]


def _packed_share(row: AttemptRow) -> float | None:
    """Return the compression ratio of the pages sent in the first round, or None if there were too
    few.
    """
    first = row.rounds[0]
    pages = _full(first) - first.kept_pages
    return first.wire_bytes / (pages * PAGE_BYTES) if pages >= TELLING_PAGES else None


def _delta_shares(rows: Sequence[AttemptRow]) -> list[float]:
    """Return the bytes per page in later rounds, relative to pages that are sent without a
    delta.
    """
    shares = []
    for row in rows:
        later = [record for record in row.rounds[1:] if not record.throttle]
        pages, packed = sum(map(_full, later)), _packed_share(row) or 1.0
        if row.travel.delta_bytes and pages >= TELLING_PAGES:
            wire_bytes = sum(record.wire_bytes for record in later)
            shares.append(wire_bytes / (pages * PAGE_BYTES * packed))
    return shares


def _page_costs(rows: Sequence[AttemptRow]) -> list[float]:
    return [cost for row in rows[:LOOKED_AT] for cost in _page_costs_of(row)]


def _page_costs_of(row: AttemptRow) -> Iterator[float]:
    """Yield the processing time per page in rounds that sent almost no bytes and were not
    rate-limited.
    """
    limit = options.least(rate_bytes_per_s(row))
    for record in row.rounds:
        pages = _full(record)
        if pages < TELLING_PAGES or record.wire_bytes > pages * CHEAP_BYTES:
            continue
        if not limit or record.wire_bytes < 0.5 * limit * record.seconds:
            yield record.seconds / pages
