"""The analytic round model against a page-level simulation and known steady states."""

import math

import numpy as np
import pytest

from agent.forecast.rounds import DirtyModel, Load, Speed, simulate
from agent.forecast.working_set import WorkingSetCurve
from agent.policies import BUILT_IN, Another, Seen
from protocol.migration_options import DirtyClearing
from protocol.names import PAGE_BYTES
from tests.agent.forecast.writers import SAMPLED_S, Guest, Random, Sweep, passes, windows

MEMORY_PAGES = 20_000
PAGES_PER_S = 4000.0
SPEED = Speed(PAGES_PER_S * PAGE_BYTES, 0.0)
GUESTS = {
    "uniform": Random(((4000, 4800.0),)),
    "calm": Random(((4000, 1200.0),)),
    "hot and cold": Random(((7000, 250.0), (700, 50_000.0))),
    "three": Random(((15_000, 100.0), (3000, 3000.0), (300, 30_000.0))),
    "sweep": Sweep(2000, 3000.0),
}


def predict(guest: Guest, clear_dirty: DirtyClearing, rounds: int) -> list[tuple[int, int]]:
    seen = windows(guest, (*SAMPLED_S, 3.0))
    dirt = DirtyModel(
        Load(MEMORY_PAGES, 0, 1.0, clear_dirty), WorkingSetCurve.fit(seen, MEMORY_PAGES)
    )
    prediction = [dirt.run_round(number, SPEED, Another("again")) for number in range(rounds)]
    return [(record.pages, record.dirty_pages_at_end) for record in prediction]


@pytest.mark.parametrize("clear_dirty", DirtyClearing)
@pytest.mark.parametrize("name", GUESTS)
@pytest.mark.slow
def test_modelled_rounds_match_page_level_simulation(name: str, clear_dirty: DirtyClearing) -> None:
    guest = GUESTS[name]
    runs = [passes(guest, MEMORY_PAGES, 1 / PAGES_PER_S, clear_dirty, 6, seed) for seed in range(3)]
    real = np.mean([[(sent, dirty) for sent, _, dirty in run] for run in runs], axis=0)

    prediction = np.array(predict(guest, clear_dirty, 6), float)

    # The corner of a sweep's curve lies between two windows; and it is not written at random, which
    # matters most where marks go with the sending.
    corner = {DirtyClearing.ROUND: 0.2, DirtyClearing.PEEK: 0.3, DirtyClearing.SENT: 0.5}
    near = corner[clear_dirty] if name == "sweep" else 0.13
    assert prediction[:, 0] == pytest.approx(real[:, 0], rel=near, abs=70)
    assert prediction[:, 1] == pytest.approx(real[:, 1], rel=near, abs=70)


def plateau(ratio: float, clear_dirty: DirtyClearing) -> float:
    """Dirty fraction of a random working set at steady state, for `ratio` = D / R."""
    set_pages = 4000
    guest = Random(((set_pages, ratio * PAGES_PER_S),))
    return predict(guest, clear_dirty, 60)[-1][1] / set_pages


ROUND_START = {1.2: 0.314, 1.5: 0.583, 2.0: 0.797, 3.0: 0.940, 5.0: 0.993}
WHEN_SENT = {1.2: 0.167, 1.5: 0.333, 2.0: 0.500, 3.0: 0.667, 5.0: 0.800}


@pytest.mark.parametrize("ratio", ROUND_START)
def test_round_marking_steady_state_matches_exponential_fixed_point(ratio: float) -> None:
    assert plateau(ratio, DirtyClearing.ROUND) == pytest.approx(ROUND_START[ratio], abs=0.03)


@pytest.mark.parametrize("ratio", WHEN_SENT)
def test_sent_marking_steady_state_is_one_minus_inverse_ratio(ratio: float) -> None:
    assert plateau(ratio, DirtyClearing.SENT) == pytest.approx(WHEN_SENT[ratio], abs=0.03)
    assert WHEN_SENT[ratio] == pytest.approx(1 - 1 / ratio, abs=0.001)


@pytest.mark.parametrize("ratio", [1.5, 2.0, 3.0, 5.0])
def test_peek_marking_steady_state_matches_round_marking_at_sqrt_ratio(
    ratio: float,
) -> None:
    """Of x pages (1 - exp(-rT)) / rT travel, so rT = sqrt(ratio) x where all travel otherwise."""
    x = 0.5
    for _ in range(500):
        x = 1 - math.exp(-math.sqrt(ratio) * x)

    assert plateau(ratio, DirtyClearing.PEEK) == pytest.approx(x, abs=0.03)


def test_zero_pages_are_free_in_first_round_only() -> None:
    curve = WorkingSetCurve.fit(windows(GUESTS["calm"]), MEMORY_PAGES)
    half = Load(MEMORY_PAGES, MEMORY_PAGES // 2, 1.0, DirtyClearing.ROUND)
    dirt = DirtyModel(half, curve)

    first, second = (dirt.run_round(number, SPEED, Another("again")) for number in range(2))

    assert first.seconds == pytest.approx(MEMORY_PAGES / 2 / PAGES_PER_S)
    assert (first.zero_pages, second.zero_pages) == (MEMORY_PAGES // 2, 0)


def test_throttle_scales_dirty_rate() -> None:
    curve = WorkingSetCurve.fit(windows(GUESTS["uniform"]), MEMORY_PAGES)
    free = DirtyModel(Load(MEMORY_PAGES, 0, 1.0, DirtyClearing.ROUND), curve)
    slow = DirtyModel(Load(MEMORY_PAGES, 0, 1.0, DirtyClearing.ROUND), curve)

    freely = free.run_round(0, SPEED, Another("again"))
    slowly = slow.run_round(0, SPEED, Another("again", throttle=0.9))

    assert slowly.dirty_pages_at_end == pytest.approx(curve.pages_in(freely.seconds / 10), abs=1)
    assert slowly.throttle == 0.9


def test_simulation_stops_at_policy_round_limit() -> None:
    curve = WorkingSetCurve.fit(windows(GUESTS["hot and cold"]), MEMORY_PAGES)
    load = Load(MEMORY_PAGES, 0, 1.0, DirtyClearing.ROUND)

    played = simulate(load, SPEED, curve, BUILT_IN.find("2008r2"), Seen((), MEMORY_PAGES))

    assert len(played.rounds) == 11
    assert played.reason.startswith("Reached the limit of 10 rounds")
    assert played.rounds[-1].dirty_pages_at_end == 0


def test_non_converging_policy_is_stopped_at_round_bound() -> None:
    curve = WorkingSetCurve.fit(windows(Random(((4000, 20_000.0),))), MEMORY_PAGES)
    load = Load(MEMORY_PAGES, 0, 1.0, DirtyClearing.ROUND)

    played = simulate(
        load,
        SPEED,
        curve,
        BUILT_IN.find("downtime:patience=200"),
        Seen((), MEMORY_PAGES, bound_rounds=20),
    )

    assert played.bounded
    assert len(played.rounds) == 21


def test_round_duration_follows_policy_rate_limit() -> None:
    curve = WorkingSetCurve.fit(windows(GUESTS["calm"]), MEMORY_PAGES)
    dirt = DirtyModel(Load(MEMORY_PAGES, 0, 1.0, DirtyClearing.ROUND), curve)

    record = dirt.run_round(0, SPEED, Another("slowly", rate_bytes_per_s=PAGE_BYTES * 1000.0))

    assert record.seconds == pytest.approx(MEMORY_PAGES / 1000)


@pytest.mark.parametrize("clear_dirty", [DirtyClearing.PEEK, DirtyClearing.SENT])
def test_working_set_position_affects_skipped_and_redirtied_pages(
    clear_dirty: DirtyClearing,
) -> None:
    """A working set at low addresses is sent before it is written, a high one after."""
    curve = WorkingSetCurve.fit(windows(GUESTS["uniform"]), MEMORY_PAGES)
    low, high = (0.01, 0.05, 0.1), (0.9, 0.95, 0.99)
    early, late = (
        DirtyModel(Load(MEMORY_PAGES, 0, 1.0, clear_dirty, places), curve).run_round(
            0, SPEED, Another("all")
        )
        for places in (low, high)
    )

    if clear_dirty is DirtyClearing.PEEK:
        assert early.deferred_pages < late.deferred_pages
        assert early.pages > late.pages
    else:
        assert early.dirty_pages_at_end > late.dirty_pages_at_end
