import pytest

from lab.bench.experiment.theory import rounds_s
from protocol.workload import parse_workload

BYTES_PER_S = 100_000_000
MEMORY_BYTES = 1 << 41


def test_theoretical_time_of_idle_guest_is_memory_over_link_rate() -> None:
    total_s = rounds_s(MEMORY_BYTES, parse_workload("idle"), BYTES_PER_S)

    assert total_s == pytest.approx(MEMORY_BYTES / BYTES_PER_S)


def test_theoretical_time_at_low_dirty_rate_is_a_geometric_series() -> None:
    """Few pages are dirtied twice in a round, so each round shrinks by the same factor."""
    workload = parse_workload(f"uniform:rate={BYTES_PER_S // 10}B/s,set={MEMORY_BYTES // 2}")

    total_s = rounds_s(MEMORY_BYTES, workload, BYTES_PER_S)

    assert total_s == pytest.approx(MEMORY_BYTES / BYTES_PER_S / 0.9, rel=0.02)
