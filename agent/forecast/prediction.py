"""Predicts rounds, bytes, total time and blackout of a migration under one policy, with bounds.

It simulates the corner cases of the two uncertain inputs, write rate and network speed. The hard
limits follow from the policy's stop rules alone (Akoush et al., MASCOTS 2010).
"""

from collections.abc import Sequence
from dataclasses import dataclass

from agent.forecast.rounds import (
    GAP_S,
    UNIFORM_POSITIONS,
    Load,
    SimulatedMigration,
    Speed,
    simulate,
)
from agent.forecast.working_set import WorkingSetCurve
from agent.policies import Policy, Seen
from agent.policies.basic import PostCopyAfter, Windows2008R2
from protocol.messages import Figure, Forecast, PathEstimate, Savings, Spread, Window
from protocol.messages.reports import LONG_ROUND_TRIP_S
from protocol.migration_options import Compress, DirtyClearing, MigrationOptions
from protocol.names import PAGE_BYTES

HEADER_OVERHEAD = 0.005
"""Protocol overhead as a fraction of the page data."""

CORNERS = (
    ("likely", "likely"),
    ("least", "most"),
    ("least", "least"),
    ("most", "most"),
    ("most", "least"),
    ("likely", "least"),
    ("likely", "most"),
)
"""The simulated combinations of write rate and network speed."""


@dataclass(frozen=True, slots=True)
class Sample:
    """The measurements of a guest.

    `packed_bytes_per_s` is the compression throughput of one thread on its pages. `write_positions`
    gives the positions of its writes in memory, as quantiles. `pages` are in use, and the guest may
    come to use `usable_pages`. `compare_s` is the duration of a scan, if pages are compared.
    """

    windows: tuple[Window, ...]
    pages: int
    zero_share: float = 0.0
    compressed_share: float = 1.0
    packed_bytes_per_s: float = 0.0
    write_positions: tuple[float, ...] = UNIFORM_POSITIONS
    usable_pages: int = 0
    compare_s: float = 0.0


@dataclass(frozen=True, slots=True)
class Outcome:
    """The totals of one simulated migration."""

    rounds: float
    wire_bytes: float
    total_s: float
    blackout_s: float


def predict(sample: Sample, path: PathEstimate, name: str, policy: Policy, seen: Seen) -> Forecast:
    """Return the likely outcome, with the minimum and maximum over all corner cases.

    `seen` is the policy's input before the first round. Raises `Refused` if the policy fails.
    """
    curves = {bound: WorkingSetCurve.fit(sample.windows, sample.pages, bound) for bound in _BOUNDS}
    options = seen.transfer_options
    simulations: list[SimulatedMigration] = []
    outcomes: list[Outcome] = []
    for write_bound, speed_bound in CORNERS:
        speed = Speed(
            wire_speed(sample, path, options, speed_bound),
            _bound(path.pass_s, _INVERSE_BOUND[speed_bound]),
            sample.compare_s,
            is_long=path.pass_s.least >= LONG_ROUND_TRIP_S,
        )
        load = estimate_load(sample, options, path.savings, speed_bound)
        simulations.append(simulate(load, speed, curves[write_bound], policy, seen))
        outcomes.append(_summarize(simulations[-1], path, _INVERSE_BOUND[speed_bound]))
    limit = _worst_case(
        estimate_load(sample, options, path.savings, "least"),
        sample,
        path,
        _max_rounds(policy, seen),
        options,
    )
    names = ("rounds", "wire_bytes", "total_s", "blackout_s")
    rounds, wire, total, blackout = (_figure(name, outcomes, limit) for name in names)
    likely = simulations[0]
    return Forecast(
        name,
        rounds,
        wire,
        total,
        blackout,
        likely.reason,
        ends_by_itself=not likely.bounded,
        first_dirty_pages=float(likely.rounds[0].dirty_pages_at_end),
    )


def _max_rounds(policy: Policy, seen: Seen) -> int:
    """Return the maximum number of pre-copy rounds under `policy`, for any guest."""
    match policy:
        case Windows2008R2(rounds=rounds):
            return rounds or seen.rounds_max
        case PostCopyAfter(rounds=rounds):
            return max(rounds, 1)  # a pure post-copy has an empty round
    return seen.bound_rounds


_BOUNDS = ("likely", "least", "most")
_INVERSE_BOUND = {"likely": "likely", "least": "most", "most": "least"}
"""Maps a bound on speed to the matching bound on durations: fastest goes with shortest."""


def estimate_load(
    sample: Sample, options: MigrationOptions, savings: Savings | None, speed_bound: str
) -> Load:
    """Return the data to transfer. The slowest network is paired with the smallest savings."""
    compresses, time_bound = options.compress is not Compress.OFF, _INVERSE_BOUND[speed_bound]
    packed = min(sample.compressed_share, 1.0) if compresses else 1.0
    kept, changed, page_s = 0.0, 1.0, 0.0
    if savings is not None:
        if compresses and savings.compressed_share is not None:
            packed = _bound(savings.compressed_share, time_bound)
        kept, changed = (
            _bound(savings.cached_share, speed_bound),
            _bound(savings.delta_share, time_bound),
        )
        page_s = _bound(savings.page_s, time_bound)
    zeros = round(sample.pages * sample.zero_share)
    first, later = packed * (1 - kept), packed * changed
    clear_dirty = (
        DirtyClearing.SENT if sample.compare_s else options.clear_dirty
    )  # copied as it is sent
    return Load(sample.pages, zeros, first, clear_dirty, sample.write_positions, later, page_s)


def wire_speed(
    sample: Sample, path: PathEstimate, options: MigrationOptions, speed_bound: str
) -> float:
    """Return the wire throughput in bytes/s, limited by network, rate limit and compression."""
    speed = _bound(path.wire_bytes_per_s, speed_bound)
    if options.rate_bytes_per_s:
        speed = min(speed, float(options.rate_bytes_per_s))
    if options.compress is not Compress.OFF and sample.packed_bytes_per_s:
        compressor_rate = sample.packed_bytes_per_s * sample.compressed_share * options.streams
        speed = min(speed, compressor_rate)
    return max(speed, 1.0)


def _bound(spread: Spread, bound: str) -> float:
    return float(getattr(spread, bound))


def _summarize(simulation: SimulatedMigration, path: PathEstimate, time_bound: str) -> Outcome:
    switch_s = _bound(path.switch_s, time_bound) + simulation.rounds[-1].compare_s
    blackout_s = switch_s if simulation.is_postcopy else switch_s + simulation.last_s
    total_s = _bound(path.setup_s, time_bound) + simulation.copying_s + simulation.last_s + switch_s
    return Outcome(float(len(simulation.rounds)), float(simulation.wire_bytes), total_s, blackout_s)


def _worst_case(
    load: Load, sample: Sample, path: PathEstimate, max_rounds: int, options: MigrationOptions
) -> Outcome:
    """Return the worst case under the stop rules: every round sends every page at minimum speed."""
    rounds = max_rounds + 1
    all_bytes = max(load.pages, sample.usable_pages) * PAGE_BYTES * load.later_share
    first = (load.pages - load.zero_pages) * PAGE_BYTES * load.share
    speed = wire_speed(sample, path, options, "least")
    wire_bytes = first + (rounds - 1) * all_bytes
    switch_s = path.switch_s.most
    walk_s = path.pass_s.most + load.pages * load.page_s + sample.compare_s
    last_s = walk_s + all_bytes / speed
    total_s = path.setup_s.most + rounds * (walk_s + GAP_S) + wire_bytes / speed
    return Outcome(float(rounds), wire_bytes, total_s + switch_s, switch_s + last_s)


def _figure(name: str, outcomes: Sequence[Outcome], limit: Outcome) -> Figure:
    values = [float(getattr(outcome, name)) for outcome in outcomes]
    least, most = min(values), max(values)
    if name == "wire_bytes":  # each batch of pages has a header
        most *= 1 + HEADER_OVERHEAD
    return Figure(values[0], least, most, max(float(getattr(limit, name)), most))
