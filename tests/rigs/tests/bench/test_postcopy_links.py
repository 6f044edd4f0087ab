"""The figures and verdicts of the post-copy part of the benchmark over links."""

from dataclasses import replace

import pytest

from lab.bench.experiment.testbed import Measurement
from tests.rigs.bench.links import postcopy_links
from tests.rigs.bench.links.postcopy_links import Variant, VariantResult

LONG = Variant("netns", 25, with_qemu=True)


def run(bytes_per_s, median_wait_s=0.0):
    fetch = {
        "wire_bytes": 10 * bytes_per_s,
        "seconds": 9.0,
        "stalled_s": 1.0,
        "faulted_pages": 9,
        "median_wait_s": median_wait_s,
    }
    return Measurement(10.0, 0.05, 1.0, 0, 1 << 30, rounds=[fetch])


def verdicts(result):
    goals = postcopy_links.summarize([result]).goals
    return {goal.rpartition(": ")[2]: is_met for goal, is_met in goals.items()}


@pytest.mark.parametrize(
    ("bytes_per_s", "wait_s", "is_met"), [(108e6, 0.059, True), (107e6, 0.061, False)]
)
def test_targets_allow_for_headers_and_the_round_trip(bytes_per_s, wait_s, is_met):
    result = VariantResult(LONG)
    result.add(run(bytes_per_s, wait_s))

    assert verdicts(result) == {
        postcopy_links.LINK_SHARE: is_met,
        postcopy_links.MEDIAN_WAIT: is_met,
        postcopy_links.QEMU_TIME: None,
    }


def test_time_is_relative_to_qemu():
    result = VariantResult(LONG)
    result.add(run(110e6))
    result.add_qemu(replace(run(110e6), total_s=20.0))

    assert result.figures[postcopy_links.QEMU_TIME] == [0.5]


@pytest.mark.parametrize(("share", "is_met"), [(0.94, False), (1.0, True), (1.06, False)])
def test_limited_rate_must_be_close_to_its_limit(share, is_met):
    result = VariantResult(Variant("loopback", is_limited=True))
    result.add(run(share * postcopy_links.LIMIT_BYTES_PER_S))

    assert verdicts(result) == {postcopy_links.LIMIT_SHARE: is_met}
