"""Policies run on a page-level model must match the analytic results for pre-copy."""

import math

import pytest

from agent.policies import Another, Failed, PostCopy, Seen, Stop
from agent.policies.auto_converge import AutoConverge
from agent.policies.basic import Downtime, PostCopyAfter, Windows2008R2
from agent.policies.clark import Clark
from agent.policies.ramp import Ramp
from protocol.migration_options import DirtyClearing, MigrationOptions
from protocol.names import PAGE_BYTES
from tests.agent.policies.migration_model import Guest, ModelResult, migrate

R = 118e6
"""A wire of 1 Gbit/s, in bytes of pages."""

M = 1 << 16
"""Pages of a VM of 256 MiB."""

ROUND, SENT = (
    MigrationOptions(clear_dirty=DirtyClearing.ROUND),
    MigrationOptions(clear_dirty=DirtyClearing.SENT),
)


def spread(dirty: float) -> Guest:
    """A guest that writes across all of its memory, rarely hitting a page twice."""
    return Guest(M, M, dirty * R)


def hot(dirty: float, set_bytes: float = 64e6) -> Guest:
    """A guest that rewrites a small hot set many times during the first round."""
    return Guest(M, int(set_bytes / PAGE_BYTES), dirty * R)


def lambert(x: float) -> float:
    """Lambert W0, by Newton's method."""
    w = -0.5
    for _ in range(100):
        w -= (w * math.exp(w) - x) / (math.exp(w) * (w + 1))
    return w


def plateau(ratio: float, clear_dirty: DirtyClearing) -> float:
    """Steady-state dirty fraction of the set at dirty rate / link rate = `ratio`."""
    if clear_dirty is DirtyClearing.SENT:
        return 1 - 1 / ratio
    return 1 + lambert(-ratio * math.exp(-ratio)) / ratio


def ended(result: ModelResult, kind: type) -> ModelResult:
    assert isinstance(result.end, kind), result.end
    return result


# ---- the geometric series


@pytest.mark.parametrize("ratio", [0.05, 0.1, 0.2, 0.3])
@pytest.mark.parametrize("target_s", [0.05, 0.3])
def test_rounds_shrink_by_the_ratio_until_the_target_is_met(ratio: float, target_s: float) -> None:
    guest = spread(ratio)
    result = ended(
        migrate(Downtime(), guest, R, transfer_options=ROUND, pause_max_s=target_s), Stop
    )

    threshold = R * target_s
    # Pages that are hit twice make the first rounds a little smaller than the series.
    sizes = [float(M * PAGE_BYTES)]
    while sizes[-1] > threshold or len(sizes) == 1:
        sizes.append(M * PAGE_BYTES * (1 - math.exp(-ratio * sizes[-1] / (M * PAGE_BYTES))))
    assert len(result.rounds) == len(sizes) - 1
    assert result.downtime_s == pytest.approx(sizes[-1] / R, rel=0.05)
    assert result.total_s == pytest.approx(sum(sizes) / R, rel=0.02)
    assert result.downtime_s <= target_s


@pytest.mark.parametrize("ratio", [0.05, 0.1])
def test_geometric_series_predicts_rounds_at_low_dirty_rate(ratio: float) -> None:
    result = ended(migrate(Downtime(), spread(ratio), R, transfer_options=ROUND), Stop)

    size, threshold = M * PAGE_BYTES, R * 0.05
    rounds = math.ceil(math.log(threshold / size) / math.log(ratio))
    total_s = size / R * (1 - ratio ** (rounds + 1)) / (1 - ratio)
    assert len(result.rounds) == rounds
    assert result.total_s == pytest.approx(total_s, rel=0.01)


@pytest.mark.parametrize("ratio", [0.1, 0.5, 0.9, 1.5, 3.0])
def test_2008_r2_keeps_the_bounds_that_its_ten_rounds_imply(ratio: float) -> None:
    result = ended(migrate(Windows2008R2(), hot(ratio), R, transfer_options=ROUND), Stop)

    all_s = M * PAGE_BYTES / R
    assert len(result.rounds) <= 10
    assert all_s <= result.total_s <= 11 * all_s
    assert result.downtime_s <= all_s


# ---- the plateau


@pytest.mark.parametrize("ratio", [1.1, 1.2, 1.5, 2.0, 3.0, 5.0])
@pytest.mark.parametrize("transfer_options", [ROUND, SENT], ids=["round", "sent"])
@pytest.mark.slow
def test_dirty_set_settles_at_predicted_plateau_when_guest_outruns_link(
    ratio: float, transfer_options: MigrationOptions
) -> None:
    policy, guest = Downtime(patience=200), hot(ratio)
    result = migrate(
        policy, guest, R, transfer_options=transfer_options, pause_max_s=0.001, bound_rounds=80
    )
    ended(result, Stop)

    settled = [record.dirty_pages_at_end for record in result.rounds[40:]]
    expected = plateau(ratio, transfer_options.clear_dirty) * 64e6 / PAGE_BYTES
    near = 0.06 if ratio >= 1.2 else 0.15  # there it is small, and chance is not
    assert sum(settled) / len(settled) == pytest.approx(expected, rel=near)


def test_plateau_formula_matches_reference_table() -> None:
    table = {1.2: (0.314, 0.167), 2.0: (0.797, 0.5), 5.0: (0.993, 0.8)}

    for ratio, shares in table.items():
        plateaus = plateau(ratio, DirtyClearing.ROUND), plateau(ratio, DirtyClearing.SENT)
        assert plateaus == pytest.approx(shares, abs=0.001)


def test_2008_r2_runs_all_ten_rounds_without_convergence() -> None:
    stuck = ended(migrate(Windows2008R2(), hot(3.0), R, transfer_options=ROUND), Stop)
    calm = ended(migrate(Windows2008R2(), hot(0.8, 400e6), R, transfer_options=ROUND), Stop)

    assert len(stuck.rounds) == 10
    assert stuck.downtime_s == pytest.approx(plateau(3.0, DirtyClearing.ROUND) * 64e6 / R, rel=0.02)
    assert len(calm.rounds) <= 10


def test_downtime_target_below_plateau_stops_at_hard_round_limit() -> None:
    result = ended(migrate(Downtime(patience=200), hot(2.0), R, transfer_options=ROUND), Stop)

    assert len(result.rounds) == 200
    assert "hard limit of 200 rounds" in str(result.end)


@pytest.mark.parametrize("policy", [Downtime(), Ramp(steps=2), AutoConverge(most=0.2)])
def test_unreachable_target_is_given_up_soon_after_the_rounds_stop_shrinking(policy):
    result = ended(migrate(policy, hot(2.0), R, transfer_options=ROUND), Stop)

    assert len(result.rounds) < 15
    assert "no progress" in result.end.reason


# ---- what brings a fast guest across


@pytest.mark.parametrize("ratio", [1.2, 2.0, 5.0, 20.0])
def test_auto_converge_converges_without_excess_throttling(
    ratio: float,
) -> None:
    result = ended(migrate(AutoConverge(), hot(ratio), R, transfer_options=ROUND), Stop)

    most = max(asked.throttle for asked in result.asked)
    # It must pass 1 - 1/ratio, where rounds begin to shrink, and rests at the latest one step
    # after each round leaves less than half of what it sent.
    assert most > 1 - 1 / ratio
    assert most <= min(0.99, 1 - 1 / (2 * ratio) + 0.2)
    assert result.downtime_s <= 0.05
    assert "can be sent within 50.0 ms" in str(result.end)


def test_auto_converge_does_not_throttle_converging_guest() -> None:
    result = migrate(AutoConverge(), hot(0.4), R, transfer_options=ROUND)

    assert {asked.throttle for asked in result.asked} == {0.0}


@pytest.mark.parametrize("ratio", [1.05, 1.2, 1.5, 2.0])
def test_the_ramp_ends_at_the_first_step_that_is_not_below_the_plateau(ratio: float) -> None:
    start_s = 0.1
    result = ended(
        migrate(Ramp(), hot(ratio), R, transfer_options=ROUND, pause_max_s=start_s), Stop
    )

    needed = plateau(ratio, DirtyClearing.ROUND) * 64e6 / R / start_s
    steps = Ramp().step(Seen(result.rounds, M))
    # Near a ratio of 1 rounds take long to settle, and the ramp need not wait for it.
    assert math.ceil(needed) <= steps <= math.ceil(needed) + (ratio < 1.5)
    assert needed * start_s * 0.95 <= result.downtime_s <= steps * start_s


def test_ramp_meets_initial_downtime_target_for_converging_guest() -> None:
    result = ended(migrate(Ramp(), hot(0.5), R, transfer_options=ROUND), Stop)

    assert result.downtime_s <= 0.05


@pytest.mark.parametrize("ratio", [0.01, 0.2, 0.6, 1.0, 3.0])
def test_clark_ends_whatever_the_guest_does(ratio: float) -> None:
    result = ended(migrate(Clark(), hot(ratio), R, transfer_options=ROUND), Stop)

    assert len(result.rounds) <= 30
    high, delta = Clark().high_bytes_per_s, Clark().delta_bytes_per_s
    for before, asked in zip(result.rounds, result.asked[1:], strict=False):
        wrote = before.dirty_pages_at_end * PAGE_BYTES / before.seconds
        assert asked.rate_bytes_per_s == pytest.approx(max(wrote + delta, Clark().low_bytes_per_s))
        assert asked.rate_bytes_per_s <= high


def test_clark_stops_when_it_stalls_on_link_slower_than_its_high_rate() -> None:
    result = ended(migrate(Clark(), hot(1.0, 16e6), 20e6, transfer_options=ROUND), Stop)

    assert result.end.reason.startswith("Stalled")
    assert len(result.rounds) <= 10


@pytest.mark.parametrize("ratio", [0.2, 0.4, 1.0, 3.0])
def test_clark_does_not_stall_while_rounds_shrink_or_rate_rises(ratio: float) -> None:
    result = migrate(Clark(), hot(ratio), R, transfer_options=ROUND)

    assert (
        result.rounds == migrate(Clark(patience=200), hot(ratio), R, transfer_options=ROUND).rounds
    )


@pytest.mark.parametrize("rounds", [1, 4, 12])
def test_2008r2_stops_after_its_rounds_parameter(rounds: int) -> None:
    result = ended(migrate(Windows2008R2(rounds), hot(2.0), R, transfer_options=ROUND), Stop)

    assert len(result.rounds) == rounds


def test_clark_uses_low_rate_and_leaves_few_pages_for_slow_writer() -> None:
    calm = Guest(M, M, 1e6)

    result = ended(migrate(Clark(), calm, R, transfer_options=ROUND), Stop)

    assert max(asked.rate_bytes_per_s for asked in result.asked) <= 12.5e6
    assert result.left_pages <= 64
    assert result.rounds[0].seconds == pytest.approx(M * PAGE_BYTES / 12.5e6)


def test_post_copy_leaves_what_was_written_in_its_rounds() -> None:
    result = ended(migrate(PostCopyAfter(), hot(2.0), R, transfer_options=ROUND), PostCopy)

    (first,) = result.rounds
    set_pages = 64e6 / PAGE_BYTES
    expected = set_pages * (1 - math.exp(-2.0 * R * first.seconds / 64e6))
    assert result.left_pages == pytest.approx(expected, rel=0.01)


def test_every_builtin_policy_terminates_without_failure() -> None:
    for policy in (Windows2008R2(), Downtime(), Clark(), AutoConverge(), Ramp(), PostCopyAfter()):
        for ratio in (0.0, 0.7, 4.0):
            result = migrate(policy, hot(ratio, 16e6), R, transfer_options=ROUND, bound_rounds=30)
            assert not isinstance(result.end, Failed | Another)


WORKED_OUT = {
    # MB/s that the guest writes to 200 MB: rounds, total s, downtime s.
    1: (1, 37.0, 0.31),
    10: (2, 38.3, 0.14),
    30: (3, 38.9, 0.12),
    60: (4, 39.6, 0.18),
    90: (5, 40.6, 0.30),
    130: (30, 52.0, 0.36),
    200: (30, 73.3, 1.21),
    400: (30, 86.2, 1.67),
}
RESUME_S = 0.02


@pytest.mark.parametrize("dirty", WORKED_OUT)
@pytest.mark.slow
def test_4_gib_vm_on_gigabit_link_matches_reference_table(dirty: int) -> None:
    wire = 117e6
    guest = Guest(1 << 20, int(200e6 / PAGE_BYTES), dirty * 1e6)

    result = migrate(
        Downtime(patience=200),
        guest,
        wire,
        transfer_options=ROUND,
        pause_max_s=0.3,
        bound_rounds=30,
    )

    rounds, total_s, downtime_s = WORKED_OUT[dirty]
    assert len(result.rounds) == rounds
    assert result.total_s + RESUME_S == pytest.approx(total_s, rel=0.01)
    assert result.downtime_s + RESUME_S == pytest.approx(downtime_s, rel=0.05)
