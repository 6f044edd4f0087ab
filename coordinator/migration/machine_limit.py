"""Decides whether the machine's processors, and not its link, set a migration's rate.

A low rate alone does not show that, because faults and other traffic are unknown here. It also
takes a thread on the pages' path that had no time to spare, or that waited for a processor for as
long as the round was late.
"""

import math
from itertools import islice

from coordinator.migration.downtime import round_trip_s
from coordinator.migration.link_estimate import estimate_link
from coordinator.migration.options import lowest_limit
from coordinator.store.rows import AttemptRow
from coordinator.txn.state import CoreState
from protocol.api.attempts import MachineLimit
from protocol.messages import RoundRecord
from protocol.names import PAGE_BYTES

BUSY_SHARE_MIN = 0.8
REACHED_SHARE = 0.95
"""A round that reaches this share of its link's rate has filled the link."""

LOST_S_MIN = 0.02
"""A round's start and end can cost this much on any machine."""

INITIAL_WINDOW_BYTES = 10 * 1448
"""TCP sends this much in its first round trip, and twice as much in each further one."""

CONCURRENT_CANDIDATES_MAX = 128


def machine_limit_data(row: AttemptRow) -> MachineLimit | None:
    if not row.unreached_bytes_per_s:
        return None
    record = _largest_round(row)
    return {
        "reached_bytes_per_s": record.wire_bytes / record.sending_s,
        "link_bytes_per_s": row.unreached_bytes_per_s,
    }


def _largest_round(row: AttemptRow) -> RoundRecord:
    return max(row.rounds, key=lambda record: record.wire_bytes)


def unreached_rate(state: CoreState, row: AttemptRow, limit_bytes_per_s: int) -> float:
    """Return the payload rate that the attempt was allowed, if the machine did not reach it.

    Otherwise return 0. `limit_bytes_per_s` is the attempt's own rate limit, or 0.
    """
    if not row.rounds or row.network is None:
        return 0.0
    record = _largest_round(row)
    skipped_pages = record.zero_pages + record.cached_pages + record.delta_pages
    if record.load is None or 2 * skipped_pages >= record.pages:
        return 0.0
    # Of a striped migration, this counts one network.
    link = estimate_link(
        state.config,
        [row.network],
        row.source,
        row.target,
        record.pages * PAGE_BYTES,
        row.transfer_options,
    )
    if math.isinf(link.bytes_per_s):
        return 0.0
    fair_rate = link.bytes_per_s / (1 + _count_concurrent(state, row))
    allowed_rate = lowest_limit(math.ceil(fair_rate), limit_bytes_per_s)
    needed_s = record.wire_bytes / allowed_rate + _slow_start_s(row, allowed_rate)
    if record.sending_s <= max(needed_s / REACHED_SHARE, needed_s + LOST_S_MIN):
        return 0.0
    is_saturated = record.load.busy_share >= BUSY_SHARE_MIN
    is_starved = record.load.waiting_share >= 1 - needed_s / record.sending_s
    return allowed_rate if is_saturated or is_starved else 0.0


def _slow_start_s(row: AttemptRow, rate_bytes_per_s: float) -> float:
    """Return the time that TCP takes to fill the link, and to confirm the round's last byte."""
    delay_s = round_trip_s(row)
    windows = rate_bytes_per_s * delay_s / INITIAL_WINDOW_BYTES
    return delay_s * (math.log2(max(1.0, windows)) + 1)


def _count_concurrent(state: CoreState, row: AttemptRow) -> int:
    """Count the other attempts that may have used one of this one's two adapters meanwhile."""
    return sum(
        other.id != row.id
        and other.network in (row.network, None)
        and not {other.source, other.target}.isdisjoint((row.source, row.target))
        and (other.ended_at is None or (other.ended_at > row.asked_at and bool(other.rounds)))
        for other in islice(state.cache.attempts.newest_first(), CONCURRENT_CANDIDATES_MAX)
    )
