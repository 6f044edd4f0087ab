"""Predicts rounds, bytes, total time and blackout of a migration under one policy, with bounds.

It simulates the corner cases of the two uncertain inputs, write rate and network speed. The hard
limits follow from the policy's stop rules alone (Akoush et al., MASCOTS 2010).
"""

from collections.abc import Sequence
from dataclasses import dataclass

from agent.forecast.rounds import EVERYWHERE, GAP_S, Load, Played, Speed, play
from agent.forecast.working_set import Curve
from agent.policies import Policy, Seen
from agent.policies.basic import PostCopyAfter, Windows2008R2
from protocol.messages import Figure, Forecast, Savings, Spread, WayAhead, Window
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import PAGE_BYTES

HEADERS = 0.005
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

    `packed_bytes_per_s` is the compression throughput of one thread on its pages. `places` gives
    the positions of its writes in memory, as quantiles.
    """

    windows: tuple[Window, ...]
    pages: int
    zero_share: float = 0.0
    packed_share: float = 1.0
    packed_bytes_per_s: float = 0.0
    places: tuple[float, ...] = EVERYWHERE


@dataclass(frozen=True, slots=True)
class Outcome:
    """The totals of one simulated migration."""

    rounds: float
    wire_bytes: float
    total_s: float
    blackout_s: float


def predict(sample: Sample, way: WayAhead, name: str, policy: Policy, seen: Seen) -> Forecast:
    """Return the likely outcome, with the minimum and maximum over all corner cases.

    `seen` is the policy's input before the first round. Raises `Refused` if the policy fails.
    """
    curves = {which: Curve.of(sample.windows, sample.pages, which) for which in _WHICH}
    travel = seen.travel
    plays: list[Played] = []
    found: list[Outcome] = []
    for written, fast in CORNERS:
        speed = Speed(wire_speed(sample, way, travel, fast), _of(way.pass_s, _SLOW[fast]))
        load = load_of(sample, travel, way.savings, fast)
        plays.append(play(load, speed, curves[written], policy, seen))
        found.append(_outcome(plays[-1], way, _SLOW[fast]))
    limit = _limit(
        load_of(sample, travel, way.savings, "least"),
        sample,
        way,
        _passes_max(policy, seen),
        travel,
    )
    names = ("rounds", "wire_bytes", "total_s", "blackout_s")
    rounds, wire, total, blackout = (_figure(name, found, limit) for name in names)
    likely = plays[0]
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


def _passes_max(policy: Policy, seen: Seen) -> int:
    """Return the maximum number of pre-copy rounds under `policy`, for any guest."""
    match policy:
        case Windows2008R2():
            return seen.rounds_max
        case PostCopyAfter(rounds=rounds):
            return rounds
    return seen.bound_rounds


_WHICH = ("likely", "least", "most")
_SLOW = {"likely": "likely", "least": "most", "most": "least"}
"""Maps a bound on speed to the matching bound on durations: fastest goes with shortest."""


def load_of(sample: Sample, travel: MigrationOptions, savings: Savings | None, fast: str) -> Load:
    """Return the data to transfer. The slowest network is paired with the smallest savings."""
    packs, slow = travel.compress is not Compress.OFF, _SLOW[fast]
    packed = min(sample.packed_share, 1.0) if packs else 1.0
    kept, changed, page_s = 0.0, 1.0, 0.0
    if savings is not None:
        if packs and savings.packed_share is not None:
            packed = _of(savings.packed_share, slow)
        kept, changed = _of(savings.kept_share, fast), _of(savings.delta_share, slow)
        page_s = _of(savings.page_s, slow)
    zeros = round(sample.pages * sample.zero_share)
    first, later = packed * (1 - kept), packed * changed
    return Load(sample.pages, zeros, first, travel.marking, sample.places, later, page_s)


def wire_speed(sample: Sample, way: WayAhead, travel: MigrationOptions, fast: str) -> float:
    """Return the wire throughput in bytes/s, limited by network, rate limit and compression."""
    speed = _of(way.wire_bytes_per_s, fast)
    if travel.rate_bytes_per_s:
        speed = min(speed, float(travel.rate_bytes_per_s))
    if travel.compress is not Compress.OFF and sample.packed_bytes_per_s:
        fed = sample.packed_bytes_per_s * sample.packed_share * travel.streams
        speed = min(speed, fed)
    return max(speed, 1.0)


def _of(spread: Spread, which: str) -> float:
    return float(getattr(spread, which))


def _outcome(played: Played, way: WayAhead, slow: str) -> Outcome:
    switch_s = _of(way.switch_s, slow)
    blackout_s = switch_s if played.pulls else switch_s + played.last_s
    total_s = _of(way.setup_s, slow) + played.copying_s + played.last_s + switch_s
    return Outcome(float(len(played.rounds)), float(played.wire_bytes), total_s, blackout_s)


def _limit(
    load: Load, sample: Sample, way: WayAhead, passes_max: int, travel: MigrationOptions
) -> Outcome:
    """Return the worst case under the stop rules: every round sends every page at minimum speed."""
    passes = passes_max + 1
    all_bytes = load.pages * PAGE_BYTES * load.later_share
    first = (load.pages - load.zero_pages) * PAGE_BYTES * load.share
    speed = wire_speed(sample, way, travel, "least")
    wire_bytes = first + (passes - 1) * all_bytes
    switch_s = way.switch_s.most
    walk_s = way.pass_s.most + load.pages * load.page_s
    last_s = walk_s + all_bytes / speed
    total_s = way.setup_s.most + passes * (walk_s + GAP_S) + wire_bytes / speed
    return Outcome(float(passes), wire_bytes, total_s + switch_s, switch_s + last_s)


def _figure(name: str, found: Sequence[Outcome], limit: Outcome) -> Figure:
    values = [float(getattr(outcome, name)) for outcome in found]
    least, most = min(values), max(values)
    if name == "wire_bytes":  # each batch of pages has a header
        most *= 1 + HEADERS
    return Figure(values[0], least, most, max(float(getattr(limit, name)), most))
