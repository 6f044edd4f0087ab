import pytest

from lab.bench.experiment.testbed import Measurement
from lab.bench.migration.growth import Series, goodput_rows, lag_rows, large_bytes
from lab.common.errors import LabError

GIB = 1 << 30


def series(memory_bytes: int, *totals_s: float) -> Series:
    over = {"source": 50 << 20, "target": 70 << 20}
    runs = [
        Measurement(total_s, 0.0, 0.0, 0, memory_bytes, over_bytes=over) for total_s in totals_s
    ]
    return Series(memory_bytes, runs, [[[0.001], [0.03]] for _ in runs])


@pytest.mark.parametrize(("free_gib", "gib"), [(100, 8), (19, 8), (18, 7), (7, 2)])
def test_large_vm_is_sized_to_fit_twice_beside_the_small_vm(free_gib: int, gib: int) -> None:
    assert large_bytes(GIB, free_gib * GIB) == gib * GIB


def test_too_little_host_memory_for_a_larger_vm_is_an_error() -> None:
    with pytest.raises(LabError, match="memory for two VMs of 2GiB"):
        large_bytes(GIB, 6 * GIB)


def test_slowdown_that_affects_both_sizes_cancels_out() -> None:
    goodput, _ = goodput_rows(series(GIB, 1.0, 2.0), series(8 * GIB, 8.0, 16.0))

    assert goodput.figures == [1.0, 1.0]
    assert goodput.goal.name.endswith("8GiB")


def test_lag_rows_use_the_worse_of_the_two_agents() -> None:
    rows = lag_rows(series(GIB, 1.0), series(8 * GIB, 8.0))

    assert [row.figures for row in rows] == [[30.0], [30.0], [70.0]]
