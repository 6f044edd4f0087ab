import pytest

from lab.bench.migration.growth import Series, goodput_rows, lag_rows, large_bytes
from lab.bench.testbed import Measurement
from lab.errors import LabError

GIB = 1 << 30


def series(memory_bytes: int, *totals_s: float) -> Series:
    over = {"source": 50 << 20, "target": 70 << 20}
    runs = [
        Measurement(total_s, 0.0, 0.0, 0, memory_bytes, over_bytes=over) for total_s in totals_s
    ]
    return Series(memory_bytes, runs, [[[0.001], [0.03]] for _ in runs])


@pytest.mark.parametrize(("free_gib", "gib"), [(100, 8), (19, 8), (18, 7), (7, 2)])
def test_the_large_vm_has_room_twice_beside_the_small_one(free_gib: int, gib: int) -> None:
    assert large_bytes(GIB, free_gib * GIB) == gib * GIB


def test_a_machine_without_room_for_a_larger_vm_says_so() -> None:
    with pytest.raises(LabError, match="memory for two VMs of 2GiB"):
        large_bytes(GIB, 6 * GIB)


def test_a_slow_minute_that_both_sizes_had_is_held_against_neither() -> None:
    goodput, _ = goodput_rows(series(GIB, 1.0, 2.0), series(8 * GIB, 8.0, 16.0))

    assert goodput.figures == [1.0, 1.0]
    assert goodput.goal.name.endswith("8GiB")


def test_the_worse_of_the_two_agents_counts() -> None:
    found = lag_rows(series(GIB, 1.0), series(8 * GIB, 8.0))

    assert [row.figures for row in found] == [[30.0], [30.0], [70.0]]
