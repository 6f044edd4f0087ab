import os
from pathlib import Path

import pytest

from lab.bench.experiment.host_load import busy_loops
from lab.bench.migration.curves import (
    MEMORY_SHARES,
    PROGRAMS,
    Curves,
    factors,
    section,
)

VM_BYTES = 256 << 20


def found() -> Curves:
    """Return times that double at each step and slightly exceed the link transfer time."""
    curves = Curves(VM_BYTES, factors(VM_BYTES))
    for cause in curves.causes:
        curves.totals_s[cause.name] = {
            value: [2.0**step, 2.0**step * 1.1] for step, value in enumerate(cause.values)
        }
    return curves


@pytest.mark.live
def test_expected_time_grows_with_memory_and_falls_with_link_rate() -> None:
    curves = found()
    rate, memory, *busy = curves.causes

    assert curves.expected_s(rate, 118.0) == pytest.approx(VM_BYTES / 118e6)
    expected = [curves.expected_s(memory, value) or 0.0 for value in memory.values]
    assert [seconds / expected[0] for seconds in expected] == pytest.approx(
        [share / MEMORY_SHARES[0] for share in MEMORY_SHARES]
    )
    assert {curves.expected_s(factor, value) for factor in busy for value in factor.values} == {
        None
    }


def test_each_factor_has_table_rows_and_a_plot() -> None:
    rendered = section(found())

    (table,) = rendered.tables
    assert len(table.rows) == sum(len(cause.values) for cause in factors(VM_BYTES))
    assert table.rows[1][-1] == "2.00 (2.00 to 2.00)"
    assert len(rendered.pictures) == 4
    assert all(svg.startswith("<svg") for svg, _ in rendered.pictures)


@pytest.mark.live
def test_busy_loops_are_pinned_to_one_cpu_and_stopped_on_exit() -> None:
    processor = min(os.sched_getaffinity(0))
    before = children()

    with busy_loops(processor, int(PROGRAMS[2])):
        started = children() - before
        assert len(started) == 2
        assert all(os.sched_getaffinity(pid) == {processor} for pid in started)
    assert children() == before


def children() -> set[int]:
    listed = Path(f"/proc/self/task/{os.getpid()}/children").read_text()
    return {int(pid) for pid in listed.split()}
