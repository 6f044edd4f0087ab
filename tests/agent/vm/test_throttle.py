import pytest

from agent.vm.throttle import PERIOD_S, CpuThrottle, withheld_share

SECOND_NS = 1_000_000_000


def played(
    turns: CpuThrottle, share: float, step_ns: int, rest_ns: int, seconds: int = 20
) -> float:
    """Return the fraction of time that a guest runs, given its step and sleep lengths."""
    now_ns, own_s = 0, 0.0
    while now_ns < seconds * SECOND_NS:
        now_ns += step_ns if turns.is_open else rest_ns
        own_s += turns.advance(now_ns, share)
    return own_s / (now_ns / SECOND_NS)


@pytest.mark.parametrize("share", [0.01, 0.2, 0.3, 0.5, 0.9, 0.99])
@pytest.mark.parametrize("step_ns", [100_000, 300_000, 3_000_000])
@pytest.mark.parametrize("rest_ns", [1_000_000, 10_000_000])
def test_guest_run_time_is_one_minus_throttle(share: float, step_ns: int, rest_ns: int) -> None:
    kept = played(CpuThrottle(0), share, step_ns, rest_ns)

    assert kept == pytest.approx(1 - share, rel=0.02, abs=0.001)


def test_a_guest_without_a_throttle_has_all_its_time() -> None:
    assert played(CpuThrottle(0), 0.0, 100_000, 1_000_000) == pytest.approx(1.0)


def test_duty_cycle_follows_configured_period() -> None:
    turns, changes, was = CpuThrottle(0), 0, True
    for now_ns in range(0, SECOND_NS, 100_000):
        turns.advance(now_ns, 0.4)
        changes += turns.is_open is not was
        was = turns.is_open

    assert changes / 2 == pytest.approx(1 / PERIOD_S, rel=0.05)


def test_removing_throttle_resumes_guest_immediately() -> None:
    turns = CpuThrottle(0)
    now_ns = 0
    while turns.is_open:
        turns.advance(now_ns := now_ns + 1_000_000, 0.99)
    assert turns.opens_in_s > 0.05

    assert turns.advance(now_ns + 1000, 0.0) == 0.0
    assert turns.is_open
    assert turns.opens_in_s == 0.0


def test_throttle_debt_is_bounded_after_worker_freeze() -> None:
    turns = CpuThrottle(0)
    turns.advance(1000, 0.99)

    turns.advance(60 * SECOND_NS, 0.99)

    assert turns.opens_in_s < 3.0


@pytest.mark.parametrize(
    ("throttle", "limit", "running"),
    [(0.0, 100, 1.0), (0.0, 25, 0.25), (0.3, 100, 0.7), (0.5, 40, 0.2), (0.99, 2, 0.01)],
)
def test_throttle_takes_its_share_of_what_the_limit_leaves(throttle, limit, running):
    assert 1 - withheld_share(throttle, limit) == pytest.approx(running)
