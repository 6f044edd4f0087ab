"""When a migration's record blames the machine for a link that was not full."""

from dataclasses import replace

import pytest

from coordinator.migration.machine_limit import unreached_rate
from protocol.links import LinkSettings, NetworkLinks
from protocol.messages import RoundRecord
from protocol.thread_load import ThreadLoad
from tests.coordinator.plan_harness import A, B, PlanHarness

LINK_BYTES_PER_S = 1.25e9 * 1448 / 1514
"""TCP's payload at 10 Gbit/s."""


def first_round(share, busy=0.9, waiting=0.0, size_bytes=1 << 30, zero_pages=0):
    seconds = size_bytes / (share * LINK_BYTES_PER_S)
    pages = size_bytes // 4096 + zero_pages
    return RoundRecord(0, pages, zero_pages, size_bytes, seconds, 0, load=ThreadLoad(busy, waiting))


def judge(record, rate_bytes_per_s=1_250_000_000, limit_bytes_per_s=0, other=None):
    harness = PlanHarness()
    config = harness.state.config
    links = NetworkLinks(LinkSettings(rate_bytes_per_s))
    networks = tuple(replace(network, links=links) for network in config.networks)
    harness.state.config = replace(config, networks=networks)
    facts = {"source": A, "target": B, "network": "migration", "rounds": (record,)}
    if other is not None:
        harness.attempt(1, **(facts | other))
    harness.attempt(2, **facts)
    return unreached_rate(harness.state, harness.state.cache.attempts[2], limit_bytes_per_s)


def test_slow_round_with_a_saturated_thread_names_the_links_rate():
    assert judge(first_round(0.6)) == pytest.approx(LINK_BYTES_PER_S)


def test_waits_for_a_processor_that_are_as_long_as_the_delay_explain_it():
    assert judge(first_round(0.7, busy=0.6, waiting=0.4)) == pytest.approx(LINK_BYTES_PER_S)


@pytest.mark.parametrize(
    "record",
    [
        pytest.param(first_round(0.97), id="link is full"),
        pytest.param(first_round(0.3, busy=0.6, waiting=0.5), id="fault or other traffic"),
        pytest.param(first_round(0.5, size_bytes=8 << 20), id="short round"),
        pytest.param(first_round(0.5, zero_pages=1 << 20), id="mostly zero pages"),
    ],
)
def test_machine_is_not_blamed(record):
    assert judge(record) == 0


def test_link_without_a_rate_has_none_to_miss():
    assert judge(first_round(0.1), rate_bytes_per_s=0) == 0


def test_migration_that_reaches_its_own_limit_is_not_limited_by_the_machine():
    assert judge(first_round(0.5), limit_bytes_per_s=int(0.5 * LINK_BYTES_PER_S)) == 0


def test_missed_rate_is_at_most_the_migrations_own_limit():
    limit_bytes_per_s = int(0.5 * LINK_BYTES_PER_S)

    assert judge(first_round(0.2), limit_bytes_per_s=limit_bytes_per_s) == limit_bytes_per_s


@pytest.mark.parametrize("other", [{}, {"ended_at": 100.0}, {"source": "c"}])
def test_concurrent_migration_takes_half_of_the_link(other):
    assert judge(first_round(0.49), other=other) == 0
    assert judge(first_round(0.3), other=other) == pytest.approx(LINK_BYTES_PER_S / 2)


@pytest.mark.parametrize(
    "other", [{"ended_at": 98.0}, {"network": "csv"}, {"source": "c", "target": "d"}]
)
def test_migration_at_another_time_or_place_takes_nothing(other):
    assert judge(first_round(0.49), other=other) == pytest.approx(LINK_BYTES_PER_S)


@pytest.mark.parametrize(("round_trip_s", "is_blamed"), [(0.002, True), (0.05, False)])
def test_slow_start_of_a_long_link_is_not_the_machines_fault(round_trip_s, is_blamed):
    size_bytes = 32 << 20
    seconds = size_bytes / 11.95e6 + 0.3
    record = replace(
        first_round(1, size_bytes=size_bytes), seconds=seconds, round_trip_s=round_trip_s
    )

    assert bool(judge(record, rate_bytes_per_s=12_500_000)) == is_blamed
