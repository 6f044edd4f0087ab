import os
from pathlib import Path

import pytest

from lab.bench.experiment.host_load import busy_loops


@pytest.mark.live
def test_busy_loops_are_pinned_to_one_cpu_and_stopped_on_exit() -> None:
    processor = min(os.sched_getaffinity(0))
    before = children()

    with busy_loops(processor, 2):
        started = children() - before
        assert len(started) == 2
        assert all(os.sched_getaffinity(pid) == {processor} for pid in started)
    assert children() == before


def children() -> set[int]:
    listed = Path(f"/proc/self/task/{os.getpid()}/children").read_text()
    return {int(pid) for pid in listed.split()}
