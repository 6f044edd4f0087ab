"""Estimates of a migration path's throughput and overheads, from earlier migrations.

Migrations between the same two nodes are preferred to others. A rate-limited migration shows how
much of a limit is achieved, but nothing about the capacity of the link.
"""

from collections.abc import Sequence
from statistics import median

from coordinator.migration import options
from coordinator.migration.records import rate_bytes_per_s
from coordinator.networks.networks import migration_networks
from coordinator.store.rows import AttemptRow
from coordinator.txn.state import CoreState
from protocol.messages import Spread, WayAhead, Window
from protocol.migration_options import Compress, Marking, MigrationOptions
from protocol.names import PAGE_BYTES, Member, NetworkName, NodeName, Outcome, VmName

LOOKED_AT = 8
TELLING_BYTES = 1 << 20
"""A round with fewer bytes is too small to measure throughput."""

HELD_DOWN = 0.9
"""A migration that reaches this fraction of its limit counts as rate-limited."""

PACED = ("clark", "post-copy")
"""Policies that pace their sending, or whose blackout has different parts."""

UNTOLD = "no comparable earlier migration"
"""The prefix of a `basis` that rests on assumptions instead of measurements."""
NO_HISTORY_PREFIXES = (UNTOLD, "no migration whose speed would tell")
"""Also the prefix that earlier versions stored in their records."""

UNKNOWN_WIRE = Spread(1e9, 1e8, 8e9)
UNKNOWN_ENCRYPTED = Spread(3e8, 5e7, 2e9)
"""The assumed encrypted throughput of two processors, if no migration has measured it."""

USED_OF_LIMIT = Spread(0.985, 0.93, 1.02)
PASS_S = Spread(0.0005, 0.0, 0.005)
SWITCH_S = Spread(0.012, 0.003, 0.08)
SETUP = Spread(1.0, 0.3, 5.0)
"""As a multiple of `typical_setup_s`: the time to reserve memory, connect and clean up."""

SETUP_S = 0.15
POPULATED_BYTES_PER_S = 3e9


def usual_setup_s(memory_bytes: int) -> float:
    return SETUP_S + memory_bytes / POPULATED_BYTES_PER_S


def way_ahead(
    state: CoreState,
    source: NodeName,
    target: NodeName | None,
    memory_bytes: int,
    travel: MigrationOptions,
) -> WayAhead:
    """Estimate throughput and overheads for migrating `memory_bytes` from `source` to `target`."""
    rows, words = known(state, source, target)
    limit = rate_limit(state, source, target, travel)
    unknown = UNKNOWN_ENCRYPTED if travel.encrypted else UNKNOWN_WIRE
    wire, basis = _wire(_alike(rows, travel), _used_shares(done(state)), limit, words, unknown)
    usual_s = usual_setup_s(memory_bytes)
    setup = spread_of([_setup(row) for row in rows], SETUP, noise=0.2)
    return WayAhead(
        wire,
        spread_of([cost for row in rows for cost in _pass_costs(row)], PASS_S),
        Spread(setup.likely * usual_s, setup.least * usual_s, setup.most * usual_s),
        spread_of([_switch_s(row) for row in rows], SWITCH_S, noise=0.3),
        basis,
    )


def written_before(state: CoreState, vm: VmName, since: int = 0) -> tuple[Window, ...]:
    """Return the guest's write samples from its last migration: its forecast and its first round.

    Attempts before `since` are ignored.
    """
    for number, row in sorted(state.cache.attempts.items(), reverse=True):
        if number < since:
            break
        if row.vm != vm or row.outcome is not Outcome.COMPLETED or not row.rounds:
            continue
        if row.predicted is None:
            continue
        first, seen = row.rounds[0], row.predicted.windows
        if row.travel.marking is Marking.SENT or first.throttle:
            return seen  # the round's dirty count is too low in these modes
        wrote = float(first.dirty_pages_at_end)
        shorter = tuple(window for window in seen if window.seconds < first.seconds)
        return (*shorter, Window(first.seconds, Spread(wrote, wrote, wrote)))
    return ()


def known(
    state: CoreState, source: NodeName, target: NodeName | None
) -> tuple[list[AttemptRow], str]:
    """Return the newest usable attempts for this pair of nodes, and a phrase that describes
    them.
    """
    rows = done(state)
    same = [row for row in rows if {row.source, row.target} == {source, target}]
    if same:
        return same[:LOOKED_AT], f"between {source} and {target}"
    return rows[:LOOKED_AT], "between other nodes"


def done(state: CoreState) -> list[AttemptRow]:
    """Return the completed attempts that were not paced by their policy, newest first."""
    return [
        row
        for _, row in sorted(state.cache.attempts.items(), reverse=True)
        if row.outcome is Outcome.COMPLETED and row.closed and len(row.rounds) > 1
        if row.blackout_s is not None
        if row.policy.partition(":")[0] not in PACED
    ]


def _held_down(row: AttemptRow) -> bool:
    limit = rate_bytes_per_s(row)
    return bool(limit) and wire_bytes_per_s(row) >= HELD_DOWN * limit


def _used_shares(rows: Sequence[AttemptRow]) -> list[float]:
    """Return the fraction of its limit that each recent rate-limited attempt achieved, on any
    path.
    """
    held = [row for row in rows if _held_down(row)]
    return [wire_bytes_per_s(row) / rate_bytes_per_s(row) for row in held[:LOOKED_AT]]


def _alike(rows: Sequence[AttemptRow], travel: MigrationOptions) -> list[AttemptRow]:
    """Return the attempts with the same streams and compression, or all if there are none.

    Encrypted and unencrypted attempts are never mixed, because encryption is several times slower.
    """
    packs = travel.compress is not Compress.OFF
    telling = [row for row in rows if row.travel.encrypted == travel.encrypted]
    alike = [
        row
        for row in telling
        if row.travel.streams == travel.streams
        and (row.travel.compress is not Compress.OFF) == packs
    ]
    return alike or telling


def wire_bytes_per_s(row: AttemptRow) -> float:
    """Return the throughput of the largest round, or 0 if it sent too little to be a measure."""
    largest = max(row.rounds, key=lambda record: record.wire_bytes)
    if 2 * (largest.kept_pages + largest.delta_pages) > largest.pages:
        return 0.0
    if largest.wire_bytes < TELLING_BYTES or largest.seconds <= 0:
        return 0.0
    return largest.wire_bytes / largest.seconds


def _wire(
    rows: Sequence[AttemptRow], used: Sequence[float], limit: int, words: str, unknown: Spread
) -> tuple[Spread, str]:
    share = spread_of(used, USED_OF_LIMIT, noise=0.01)
    if limit:
        held = Spread(limit * share.likely, limit * share.least, limit * share.most)
        speeds = [speed for row in rows if (speed := _speed_under(row, limit, share.likely))]
        slower = spread_of(speeds, held, noise=0.01)
        wire = Spread(slower.likely, slower.least, min(slower.most, held.most))
        if wire.likely >= HELD_DOWN * limit:
            return wire, f"the limit of {limit / 1e6:g} MB/s"
        return wire, f"{_named(len(speeds), words)}, and the limit of {limit / 1e6:g} MB/s"
    free = [speed for row in rows if (speed := wire_bytes_per_s(row)) and not _held_down(row)]
    if free:
        return spread_of(free, unknown), _named(len(free), words)
    least = max(map(wire_bytes_per_s, rows), default=0.0)
    wire = Spread(max(unknown.likely, least), max(unknown.least, least), max(unknown.most, least))
    assumed = f"assuming {unknown.least / 1e6:g} MB/s to {unknown.most / 1e9:g} GB/s"
    return wire, f"{UNTOLD}: {assumed}"


def _named(count: int, words: str) -> str:
    return f"the last {count} migrations {words}" if count > 1 else f"the last migration {words}"


def _speed_under(row: AttemptRow, limit: int, share: float) -> float:
    """Return the throughput that this attempt would have had under `limit`."""
    speed = wire_bytes_per_s(row)
    if _held_down(row):
        return limit * speed / rate_bytes_per_s(row)
    return min(speed, limit * share)


def _pass_costs(row: AttemptRow) -> list[float]:
    """Return the fixed overhead of each round after the first."""
    speed = wire_bytes_per_s(row)
    if not speed:
        return []
    return [max(0.0, record.seconds - record.wire_bytes / speed) for record in row.rounds[1:]]


def _switch_s(row: AttemptRow) -> float:
    """Return the blackout without the last pages and the verification."""
    parts = sum(seconds for name, seconds in row.parts if name != "verify")
    return max(0.0, parts - row.rounds[-1].seconds)


def _setup(row: AttemptRow) -> float:
    """Return the time outside rounds and blackout, as a multiple of `typical_setup_s`."""
    assert row.ended_at is not None, "history contains only closed attempts"
    pages = row.rounds[0].pages + row.rounds[0].left_pages
    inside = sum(record.seconds for record in row.rounds[:-1])
    inside += sum(seconds for _, seconds in row.parts)
    outside = row.ended_at - row.asked_at - row.waited_s - inside
    return max(0.01, outside / usual_setup_s(pages * PAGE_BYTES))


def spread_of(values: Sequence[float], without: Spread, noise: float = 0.1) -> Spread:
    """Return the median and the range, widened if there are few values, or `default` if there are
    none.
    """
    if not values:
        return without
    wide = 1 + noise + 3 * noise / len(values)
    return Spread(median(values), min(values) / wide, max(values) * wide)


def rate_limit(
    state: CoreState, source: NodeName, target: NodeName | None, travel: MigrationOptions
) -> int:
    """Return the lower of the migration's and the network's limit in bytes per second; 0 for
    none.
    """
    return options.least(travel.rate_bytes_per_s, _network_limit(state, source, target))


def _network_limit(state: CoreState, source: NodeName, target: NodeName | None) -> int:
    """Return the limit of the network that would be tried first; 0 for none."""
    networks = first_networks(state, source, target)
    return dict(options.network_rates(state)).get(networks[0], 0) if networks else 0


def first_networks(
    state: CoreState, source: NodeName, target: NodeName | None
) -> Sequence[NetworkName]:
    here, there = _member(state, source), _member(state, target)
    return () if here is None or there is None else migration_networks(state, here, there)


def _member(state: CoreState, node: NodeName | None) -> Member | None:
    agent = state.agents.at(node)
    return None if agent is None else agent.as_member()
