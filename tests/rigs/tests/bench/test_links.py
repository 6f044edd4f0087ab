"""The figures and verdicts of the benchmark over links."""

import json
from dataclasses import replace

import pytest

from lab.bench.experiment.testbed import Measurement
from protocol.workload import parse_workload
from tests.rigs.bench.links import slow_links as links
from tests.rigs.bench.links.slow_links import Link, LinkResult

LINK = Link("netns", 100, 0)
RUN = Measurement(
    total_s=2.0,
    copy_s=2.0,
    blackout_s=0.04,
    cpu_s=0.1,
    wire_bytes=900,
    memory_bytes=1 << 20,
    rounds=[
        {"wire_bytes": 12e6, "seconds": 1.0},
        {"wire_bytes": 25e6, "seconds": 1.0, "faulted_pages": 9, "median_wait_s": 0.02},
    ],
    predicted={"copy_s": 2.5},
    observed_gap_s=0.05,
)


def test_figures_are_relative_to_the_link_the_forecast_and_qemu():
    result = LinkResult(LINK)
    result.add_precopy(RUN)
    result.add_qemu(replace(RUN, total_s=4.0, wire_bytes=1000, observed_gap_s=0.2))

    assert result.figures == {
        links.ROUND_RATE: [2.0],
        links.COPY_TIME: [pytest.approx(2.0 * 11.955e6 / 900, rel=0.001)],
        links.BLACKOUT: [40.0],
        links.ESTIMATE: [0.2],
        links.QEMU_BYTES: [0.9],
        links.QEMU_TIME: [0.5],
        links.QEMU_BLACKOUT: [0.25],
    }


def test_copy_time_leaves_out_three_round_trips():
    result = LinkResult(replace(LINK, delay_ms=25))
    result.add_precopy(replace(RUN, copy_s=2.15, wire_bytes=11_955_000))

    assert result.figures[links.COPY_TIME] == [pytest.approx(2.0, rel=0.001)]


@pytest.mark.parametrize(("fabric", "is_met"), [("loopback", True), ("netns", False)])
def test_fault_limit_depends_on_the_fabric_and_a_failure_has_no_verdict(fabric, is_met):
    result = LinkResult(replace(LINK, fabric=fabric), failures=["no QEMU"])
    result.add_postcopy(RUN)
    summary = links.summarize([result])

    assert summary.goals[f"{result.link}: {links.FAULT}"] is is_met
    assert summary.goals[f"{result.link}: no QEMU"] is None
    assert "no QEMU" in json.dumps(summary.data)


def test_limit_of_the_blackout_allows_for_the_round_trip():
    assert LINK.limit(links.BLACKOUT) == 75
    assert replace(LINK, delay_ms=25).limit(links.BLACKOUT) == 125


def test_guest_writes_at_half_the_rate_of_its_link():
    assert parse_workload(links.precopy_case(LINK).workload).rate_bytes_per_s == 6_250_000
