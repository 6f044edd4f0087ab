"""Estimates of a migration path's throughput and overheads, from its links and earlier migrations.

Only migrations over equal links count, and those between the same two nodes are preferred. A
rate-limited migration shows how much of a limit is achieved, but nothing about the link's capacity.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import astuple, replace
from itertools import islice
from statistics import median

from coordinator.migration import options
from coordinator.migration.link_estimate import LinkEstimate, estimate_link
from coordinator.migration.predictions import measured_setup_s
from coordinator.migration.records import rate_bytes_per_s
from coordinator.networks.networks import migration_networks
from coordinator.store.rows import AttemptRow, VmRow
from coordinator.txn.state import CoreState
from protocol.messages import PathEstimate, Spread, Window
from protocol.migration_options import Compress, DirtyClearing, MigrationOptions
from protocol.names import PAGE_BYTES, Member, NetworkName, NodeName, Outcome, VmName

HISTORY_LENGTH = 8
CANDIDATES_MAX = 128
"""Number of the newest usable attempts among which comparable ones are sought."""

MIN_SAMPLE_BYTES = 1 << 20
"""A round with fewer bytes is too small to measure throughput."""

RATE_LIMITED_SHARE = 0.9
"""A migration that reaches this fraction of its limit counts as rate-limited."""

PACED_POLICIES = ("clark", "post-copy")
"""Policies that pace their sending, or whose blackout has different parts."""

NO_HISTORY = "no comparable earlier migration"
"""The prefix of a `basis` that rests on assumptions instead of measurements."""
NO_HISTORY_PREFIXES = (NO_HISTORY, "no migration whose speed would tell")
"""Also the prefix that earlier versions stored in their records."""

DEFAULT_THROUGHPUT = Spread(1e9, 1e8, 8e9)
DEFAULT_ENCRYPTED_THROUGHPUT = Spread(3e8, 5e7, 2e9)
"""The assumed encrypted throughput of two processors, if no migration has measured it."""

DEFAULT_LIMIT_UTILIZATION = Spread(0.985, 0.93, 1.02)
LINK_UTILIZATION = Spread(1.0, 0.8, 1.05)
LOSSY_LINK_UTILIZATION = Spread(1.0, 0.5, 2.0)
"""Mathis's formula is good to a factor of about 2."""

DEFAULT_ROUND_OVERHEAD_S = Spread(0.0005, 0.0, 0.005)
DEFAULT_SWITCHOVER_S = Spread(0.012, 0.003, 0.08)
DEFAULT_LINUX_SWITCHOVER_S = Spread(0.02, 0.008, 0.12)
DEFAULT_SETUP_FACTOR = Spread(1.0, 0.3, 5.0)
"""As a multiple of `typical_setup_s`: the time to reserve memory, connect and clean up."""

SWITCHOVER_ROUND_TRIPS_MAX = 4
"""Beyond that of the last pages, if disks are handed over and the coordinator is as far away."""

SETUP_S = 0.15
SETUP_ROUND_TRIPS = 8
POPULATED_BYTES_PER_S = 3e9


def typical_setup_s(memory_bytes: int, round_trip_s: float) -> float:
    return SETUP_S + memory_bytes / POPULATED_BYTES_PER_S + SETUP_ROUND_TRIPS * round_trip_s


def estimate_path(
    state: CoreState,
    source: NodeName,
    target: NodeName | None,
    memory_bytes: int,
    migration_options: MigrationOptions,
    *,
    is_linux: bool = False,
    vm: VmName | None = None,
) -> PathEstimate:
    """Estimate throughput and overheads for migrating `memory_bytes` from `source` to `target`.

    The switchover is learnt from the same kind of guest, because a Linux guest's includes QEMU's.
    """
    newest = list(islice(usable_attempts(state.cache.attempts.newest_first()), CANDIDATES_MAX))
    networks = _candidate_networks(state, source, target, vm)
    link = estimate_link(state.config, networks, source, target, memory_bytes, migration_options)
    comparable = [row for row in newest if _link_of(state, row, networks) == link or target is None]
    rows, scope = _relevant_attempts(comparable, source, target)
    limit = _rate_limit(state, networks, source, target, migration_options)
    wire, basis = _estimate_throughput(
        _similar_attempts(rows, migration_options),
        _limit_utilizations(newest),
        limit if limit < link.bytes_per_s else 0,
        scope,
        _unmeasured_throughput(link, migration_options),
    )
    same_kind = [row for row in comparable if _is_linux(state, row) == is_linux]
    switchovers = [_switchover_s(row) for row in _relevant_attempts(same_kind, source, target)[0]]
    switchover = DEFAULT_LINUX_SWITCHOVER_S if is_linux else DEFAULT_SWITCHOVER_S
    slowest_s = switchover.most + SWITCHOVER_ROUND_TRIPS_MAX * link.round_trip_s
    overheads = [cost for row in rows for cost in _round_overheads(row)]
    overhead = Spread(*(cost + link.round_trip_s for cost in astuple(DEFAULT_ROUND_OVERHEAD_S)))
    setup_factors = [_setup_factor(row, link.round_trip_s) for row in rows]
    setup = estimate_spread(setup_factors, DEFAULT_SETUP_FACTOR, noise=0.2)
    return PathEstimate(
        # Agents before 0.5.0 time a round by the socket's buffer, and report more than arrived.
        wire_bytes_per_s=_capped(wire, _link_throughput(link).most),
        pass_s=estimate_spread(overheads, overhead),
        setup_s=_scaled(setup, typical_setup_s(memory_bytes, link.round_trip_s)),
        switch_s=estimate_spread(switchovers, replace(switchover, most=slowest_s), noise=0.3),
        basis=basis,
    )


def _link_of(state: CoreState, row: AttemptRow, networks: Sequence[NetworkName]) -> LinkEstimate:
    """Return what the links allowed an attempt. If it was striped, it also used `networks`."""
    if row.network is not None:
        networks = [row.network, *(name for name in networks if name != row.network)]
    memory_bytes = _memory_bytes(row)
    return estimate_link(
        state.config, networks, row.source, row.target, memory_bytes, row.transfer_options
    )


def _memory_bytes(row: AttemptRow) -> int:
    return (row.rounds[0].pages + row.rounds[0].deferred_pages) * PAGE_BYTES


def _link_throughput(link: LinkEstimate) -> Spread:
    utilization = LOSSY_LINK_UTILIZATION if link.is_limited_by_loss else LINK_UTILIZATION
    return _scaled(utilization, link.bytes_per_s)


def _unmeasured_throughput(
    link: LinkEstimate, migration_options: MigrationOptions
) -> tuple[Spread, str]:
    """Return the throughput to expect without history or a limit, and its basis."""
    machine = DEFAULT_ENCRYPTED_THROUGHPUT if migration_options.encrypted else DEFAULT_THROUGHPUT
    allowed = _link_throughput(link)
    if allowed.likely < machine.likely:
        settings = "loss and delay" if link.is_limited_by_loss else "rate"
        least = min(allowed.least, machine.least)
        return replace(allowed, least=least), f"the link's {settings} in the topology"
    wire = _capped(machine, allowed.most)
    return wire, f"{NO_HISTORY}: assuming {wire.least / 1e6:g} MB/s to {wire.most / 1e9:.3g} GB/s"


def _scaled(spread: Spread, factor: float) -> Spread:
    return Spread(spread.likely * factor, spread.least * factor, spread.most * factor)


def _capped(spread: Spread, most: float) -> Spread:
    return Spread(min(spread.likely, most), min(spread.least, most), min(spread.most, most))


def _is_linux(state: CoreState, row: AttemptRow) -> bool | None:
    """Return None if the attempt's VM no longer exists."""
    vm = state.cache.vms.get(row.vm)
    return None if vm is None else vm.spec.guest is not None


def previous_write_samples(state: CoreState, vm: VmName, since: int = 0) -> tuple[Window, ...]:
    """Return the guest's write samples from its last migration: its forecast and its first round.

    Attempts before `since` are ignored.
    """
    for row in state.cache.attempts.of_vm(vm):
        if row.id < since:
            break
        if row.outcome is not Outcome.COMPLETED or not row.rounds:
            continue
        if row.predicted is None:
            continue
        first, seen = row.rounds[0], row.predicted.windows
        if row.transfer_options.clear_dirty is DirtyClearing.SENT or first.throttle:
            return seen  # the round's dirty count is too low in these modes
        dirtied = float(first.dirty_pages_at_end)
        shorter = tuple(window for window in seen if window.seconds < first.seconds)
        return (*shorter, Window(first.seconds, Spread(dirtied, dirtied, dirtied)))
    return ()


def _relevant_attempts(
    rows: list[AttemptRow], source: NodeName, target: NodeName | None
) -> tuple[list[AttemptRow], str]:
    """Return the newest usable attempts for this pair of nodes, and a phrase that describes
    them.
    """
    same = [row for row in rows if {row.source, row.target} == {source, target}]
    if same:
        return same[:HISTORY_LENGTH], f"between {source} and {target}"
    return rows[:HISTORY_LENGTH], "between other nodes"


def usable_attempts(rows: Iterable[AttemptRow]) -> Iterator[AttemptRow]:
    """Yield the completed attempts that were not paced by their policy."""
    return (
        row
        for row in rows
        if row.outcome is Outcome.COMPLETED and row.closed and len(row.rounds) > 1
        if row.blackout_s is not None
        if row.policy.partition(":")[0] not in PACED_POLICIES
    )


def _is_rate_limited(row: AttemptRow) -> bool:
    limit = rate_bytes_per_s(row)
    return bool(limit) and wire_bytes_per_s(row) >= RATE_LIMITED_SHARE * limit


def _limit_utilizations(rows: Sequence[AttemptRow]) -> list[float]:
    """Return the fraction of its limit that each recent rate-limited attempt achieved, on any
    path.
    """
    limited = [row for row in rows if _is_rate_limited(row)]
    return [wire_bytes_per_s(row) / rate_bytes_per_s(row) for row in limited[:HISTORY_LENGTH]]


def _similar_attempts(
    rows: Sequence[AttemptRow], migration_options: MigrationOptions
) -> list[AttemptRow]:
    """Return the attempts with the same streams and compression, or all if there are none.

    Encrypted and unencrypted attempts are never mixed, because encryption is several times slower.
    """
    compresses = migration_options.compress is not Compress.OFF
    comparable = [
        row for row in rows if row.transfer_options.encrypted == migration_options.encrypted
    ]
    similar = [
        row
        for row in comparable
        if row.transfer_options.streams == migration_options.streams
        and (row.transfer_options.compress is not Compress.OFF) == compresses
    ]
    return similar or comparable


def wire_bytes_per_s(row: AttemptRow) -> float:
    """Return the throughput of the largest round, or 0 if it sent too little to be a measure."""
    largest = max(row.rounds, key=lambda record: record.wire_bytes)
    if 2 * (largest.cached_pages + largest.delta_pages) > largest.pages:
        return 0.0
    if largest.wire_bytes < MIN_SAMPLE_BYTES or largest.seconds <= 0:
        return 0.0
    return largest.wire_bytes / largest.sending_s


def _estimate_throughput(
    rows: Sequence[AttemptRow],
    used: Sequence[float],
    limit: int,
    scope: str,
    unmeasured: tuple[Spread, str],
) -> tuple[Spread, str]:
    share = estimate_spread(used, DEFAULT_LIMIT_UTILIZATION, noise=0.01)
    if limit:
        limited = _scaled(share, limit)
        speeds = [speed for row in rows if (speed := _speed_under(row, limit, share.likely))]
        slower = estimate_spread(speeds, limited, noise=0.01)
        wire = Spread(slower.likely, slower.least, min(slower.most, limited.most))
        if wire.likely >= RATE_LIMITED_SHARE * limit:
            return wire, f"the limit of {limit / 1e6:g} MB/s"
        return wire, f"{_describe_basis(len(speeds), scope)}, and the limit of {limit / 1e6:g} MB/s"
    unknown, basis = unmeasured
    free = [speed for row in rows if (speed := wire_bytes_per_s(row)) and not _is_rate_limited(row)]
    if free:
        return estimate_spread(free, unknown), _describe_basis(len(free), scope)
    least = max(map(wire_bytes_per_s, rows), default=0.0)
    wire = Spread(max(unknown.likely, least), max(unknown.least, least), max(unknown.most, least))
    return wire, basis


def _describe_basis(count: int, scope: str) -> str:
    return f"the last {count} migrations {scope}" if count > 1 else f"the last migration {scope}"


def _speed_under(row: AttemptRow, limit: int, share: float) -> float:
    """Return the throughput that this attempt would have had under `limit`."""
    speed = wire_bytes_per_s(row)
    if _is_rate_limited(row):
        return limit * speed / rate_bytes_per_s(row)
    return min(speed, limit * share)


def _round_overheads(row: AttemptRow) -> list[float]:
    """Return the fixed overhead of each round after the first, which includes its round trip."""
    speed = wire_bytes_per_s(row)
    if not speed:
        return []
    return [
        max(0.0, record.seconds + record.overlap_s - record.wire_bytes / speed)
        for record in row.rounds[1:]
    ]


def _switchover_s(row: AttemptRow) -> float:
    """Return the blackout without the last pages, their comparison and the verification."""
    parts = sum(seconds for name, seconds in row.parts if name != "verify")
    return max(0.0, parts - row.rounds[-1].seconds - row.rounds[-1].compare_s)


def _setup_factor(row: AttemptRow, round_trip_s: float) -> float:
    """Return the measured setup time as a multiple of `typical_setup_s`."""
    return max(0.01, measured_setup_s(row) / typical_setup_s(_memory_bytes(row), round_trip_s))


def estimate_spread(values: Sequence[float], default: Spread, noise: float = 0.1) -> Spread:
    """Return the median and the range, widened if there are few values, or `default` if there are
    none.
    """
    if not values:
        return default
    wide = 1 + noise + 3 * noise / len(values)
    return Spread(median(values), min(values) / wide, max(values) * wide)


def has_own_share(
    state: CoreState, vm: VmRow, target: NodeName, migration_options: MigrationOptions, slots: int
) -> bool:
    """Return whether a limit sets a migration's rate, even if `slots` of them share the link."""
    networks = _candidate_networks(state, vm.owner, target, vm.name)
    limit = _rate_limit(state, networks, vm.owner, target, migration_options)
    link = estimate_link(
        state.config, networks, vm.owner, target, vm.spec.memory_bytes, migration_options
    )
    return 0 < limit * slots <= _link_throughput(link).most


def _rate_limit(
    state: CoreState,
    networks: Sequence[NetworkName],
    source: NodeName,
    target: NodeName | None,
    migration_options: MigrationOptions,
) -> int:
    """Return the lower of the migration's and the first network's limit in bytes/s; 0 for none."""
    rates = dict(options.network_rates(state, source, target or source))
    of_network = rates.get(networks[0], 0) if networks else 0
    return options.lowest_limit(migration_options.rate_bytes_per_s, of_network)


def _candidate_networks(
    state: CoreState, source: NodeName, target: NodeName | None, vm: VmName | None
) -> Sequence[NetworkName]:
    source_member, target_member = _member(state, source), _member(state, target)
    return (
        ()
        if source_member is None or target_member is None
        else migration_networks(state, source_member, target_member, vm)
    )


def _member(state: CoreState, node: NodeName | None) -> Member | None:
    agent = state.agents.by_node(node)
    return None if agent is None else agent.as_member()
