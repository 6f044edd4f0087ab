"""Estimates of the bytes saved by compression, deltas and cached images, from a VM's earlier
migrations.

Only migrations with the same options are compared. Automatic compression depends on the rate, so it
also requires a similar rate limit. Without history, the estimate has the widest possible range.
"""

from collections.abc import Iterator, Sequence

from coordinator.migration import options
from coordinator.migration.history import HISTORY_LENGTH, estimate_spread, usable_attempts
from coordinator.migration.records import rate_bytes_per_s
from coordinator.store.rows import AttemptRow, VmRow
from coordinator.txn.state import CoreState
from protocol.messages import RoundRecord, Savings, Spread
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import PAGE_BYTES, NodeName

MIN_SAMPLE_PAGES = 256
"""A round with fewer non-zero pages is too small a sample."""

CHEAP_BYTES = PAGE_BYTES // 8
"""A page that takes at most this many bytes on the wire is limited by processing, not by the
link.
"""

SIMILAR_RATE_FACTOR = 2.0
NOTHING, ALL = Spread(0.0, 0.0, 0.0), Spread(1.0, 1.0, 1.0)
DEFAULT_CACHED_SHARE, DEFAULT_DELTA_SHARE = Spread(0.5, 0.0, 1.0), Spread(0.5, 0.02, 1.0)
DEFAULT_PAGE_COST_S = Spread(4e-6, 1e-6, 2e-5)


def estimate_savings(
    state: CoreState, vm: VmRow, target: NodeName | None, migration_options: MigrationOptions
) -> Savings | None:
    """Estimate the savings, or return None if every page is sent in full."""
    compresses, is_cached = (
        migration_options.compress is not Compress.OFF,
        has_image(state, vm, target, migration_options),
    )
    if not (compresses or is_cached or migration_options.delta_bytes):
        return None
    rows = [
        row
        for row in usable_attempts(state.cache.attempts.of_vm(vm.name))
        if row.transfer_options.level == migration_options.level
    ]
    similar = [row for row in rows if _has_similar_compression(row, migration_options)][
        :HISTORY_LENGTH
    ]
    return Savings(
        _share(_cached_shares(rows), DEFAULT_CACHED_SHARE, worst_case=0.0)
        if is_cached
        else NOTHING,
        _observed_spread(_compression_ratios(similar)) if compresses else None,
        _share(_delta_shares(similar), DEFAULT_DELTA_SHARE, worst_case=1.0)
        if migration_options.delta_bytes
        else ALL,
        estimate_spread(_page_costs(rows), DEFAULT_PAGE_COST_S)
        if is_cached or migration_options.delta_bytes
        else NOTHING,
    )


def has_image(
    state: CoreState, vm: VmRow, target: NodeName | None, migration_options: MigrationOptions
) -> bool:
    """Return whether the target has reported a cached image of this VM's memory."""
    agent = state.agents.by_node(target)
    return (
        migration_options.reuse
        and agent is not None
        and agent.cached_images.get(vm.name) == vm.spec.memory_bytes
    )


def _has_similar_compression(row: AttemptRow, migration_options: MigrationOptions) -> bool:
    if row.transfer_options.compress is not migration_options.compress:
        return False
    if migration_options.compress is not Compress.AUTO:
        return True
    earlier_rate, planned_rate = rate_bytes_per_s(row), migration_options.rate_bytes_per_s
    return earlier_rate == planned_rate or (
        bool(earlier_rate and planned_rate)
        and max(earlier_rate, planned_rate) <= SIMILAR_RATE_FACTOR * min(earlier_rate, planned_rate)
    )


def _observed_spread(shares: Sequence[float]) -> Spread | None:
    if not shares:
        return None
    spread = estimate_spread(shares, ALL, noise=0.02)
    return Spread(min(spread.likely, 1.0), spread.least, min(spread.most, 1.0))


def _share(shares: Sequence[float], default: Spread, worst_case: float) -> Spread:
    """Return the observed spread, or `default`, widened to include `worst_case`."""
    seen = _observed_spread(shares) or default
    return Spread(seen.likely, min(seen.least, worst_case), max(seen.most, worst_case))


def _nonzero_pages(record: RoundRecord) -> int:
    """Count the non-zero pages of a round."""
    return record.pages - record.zero_pages


def _cached_shares(rows: Sequence[AttemptRow]) -> list[float]:
    firsts = [row.rounds[0] for row in rows if row.transfer_options.reuse]
    usable = [
        first
        for first in firsts
        if first.cached_pages and _nonzero_pages(first) >= MIN_SAMPLE_PAGES
    ]
    return [first.cached_pages / _nonzero_pages(first) for first in usable[:HISTORY_LENGTH]]


def _compression_ratios(rows: Sequence[AttemptRow]) -> list[float]:
    return [share for row in rows if (share := _compression_ratio(row)) is not None]


def _compression_ratio(row: AttemptRow) -> float | None:
    """Return the compression ratio of the pages sent in the first round, or None if there were too
    few.
    """
    first = row.rounds[0]
    pages = _nonzero_pages(first) - first.cached_pages
    return first.wire_bytes / (pages * PAGE_BYTES) if pages >= MIN_SAMPLE_PAGES else None


def _delta_shares(rows: Sequence[AttemptRow]) -> list[float]:
    """Return the bytes per page in later rounds, relative to pages that are sent without a
    delta.
    """
    shares = []
    for row in rows:
        later = [record for record in row.rounds[1:] if not record.throttle]
        pages, packed = sum(map(_nonzero_pages, later)), _compression_ratio(row) or 1.0
        if row.transfer_options.delta_bytes and pages >= MIN_SAMPLE_PAGES:
            wire_bytes = sum(record.wire_bytes for record in later)
            shares.append(wire_bytes / (pages * PAGE_BYTES * packed))
    return shares


def _page_costs(rows: Sequence[AttemptRow]) -> list[float]:
    return [cost for row in rows[:HISTORY_LENGTH] for cost in _attempt_page_costs(row)]


def _attempt_page_costs(row: AttemptRow) -> Iterator[float]:
    """Yield the processing time per page in rounds that sent almost no bytes and were not
    rate-limited.
    """
    limit = options.lowest_limit(rate_bytes_per_s(row))
    for record in row.rounds:
        pages = _nonzero_pages(record)
        if pages < MIN_SAMPLE_PAGES or record.wire_bytes > pages * CHEAP_BYTES:
            continue
        if not limit or record.wire_bytes < 0.5 * limit * record.seconds:
            yield record.sending_s / pages
