from hypothesis import given
from hypothesis import strategies as st

from lab.verify.checker.copies import check_single_copy
from lab.verify.checker.online import SingleCopyMonitor
from lab.verify.checker.record import Line
from tests.lab.verify.checker.lines import record, runs, violations

TIMES = st.lists(
    st.tuples(st.integers(0, 30), st.integers(1, 10)),
    min_size=1,
    max_size=5,
    unique_by=lambda t: t[0],
)


@given(TIMES)
def test_online_monitor_agrees_with_the_offline_check(times: list[tuple[int, int]]) -> None:
    copies = [runs(f"node{began}", began, began + lasts) for began, lasts in times]
    lines: list[Line] = sorted((line for copy in copies for line in copy), key=lambda line: line.at)

    watching = SingleCopyMonitor()
    seen = [violation for line in lines if (violation := watching.on_line(line))]

    assert bool(seen) == bool(violations(check_single_copy(record(*lines))))


def test_monitor_detects_overlap_when_a_long_paused_instance_resumes() -> None:
    begins, wakes, _ = runs("node1", 1.0, 200.0)
    other, goes_on, _ = runs("node2", 100.0, 150.0)
    watching = SingleCopyMonitor()

    assert [watching.on_line(line) for line in (begins, other, goes_on)] == [None] * 3
    assert watching.on_line(wakes) is not None
