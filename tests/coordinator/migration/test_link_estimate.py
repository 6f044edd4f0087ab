"""Estimates follow from the topology's links. The expected values are worked out by hand."""

from dataclasses import replace

import pytest
import yaml

from agent.migration.stream.io.sender import STRIPE_PAGES
from coordinator.migration.history import DEFAULT_THROUGHPUT, estimate_path, has_own_share
from coordinator.migration.link_estimate import STRIPE_BYTES
from lab.deploy.links import network_links
from lab.topology.topology import Topology
from protocol.messages import RoundRecord
from protocol.migration_options import MigrationOptions
from protocol.names import PAGE_BYTES
from tests.coordinator.migration.samples import completed
from tests.coordinator.plan_harness import A, B, PlanHarness

MBIT = 1e6 / 8 * 1448 / 1514
"""TCP's payload in bytes per second, for each Mbit/s of Ethernet."""


def cluster(link, a="", b="", shaping="all"):
    """Return a cluster with these settings of its migration network and of two nodes."""
    text = f"""
    name: test
    networks:
      csv: {{subnet: 10.0.1.0/24}}
      migration: {{subnet: 10.0.2.0/24, {link}}}
      management: {{subnet: 10.0.3.0/24, rate: 200Mbit/s}}
    sites: {{far: {{wan: {{rate: 20Mbit/s, delay: 10ms}}}}}}
    nodes: {{a: {{{a}}}, b: {{{b}}}, c: {{site: far}}}}
    """
    topology = Topology.model_validate(yaml.safe_load(text))
    harness = PlanHarness()
    networks = tuple(
        replace(network, links=network_links(topology, network.name, shaping))
        for network in harness.state.config.networks
    )
    harness.state.config = replace(harness.state.config, networks=networks)
    return harness


def estimate(harness, memory_bytes=64 << 20, **options):
    return estimate_path(harness.state, A, B, memory_bytes, MigrationOptions(**options))


def rate(harness, **options):
    return estimate(harness, **options).wire_bytes_per_s.likely


@pytest.mark.parametrize(
    ("link", "a", "b", "mbit"),
    [
        ("rate: 100Mbit/s", "", "", 100),
        ("rate: 1Gbit/s, classes: {migration: {maximum: 30%}}", "", "", 300),
        ("rate: 1Gbit/s, classes: {csv: {maximum: 30%}}", "", "", 1000),
        ("rate: 1Gbit/s", "", "networks: {csv: , migration: {rate: 50Mbit/s}}", 50),
        ("rate: 1Gbit/s", "", "site: far", 20),
        ("rate: 1Gbit/s", "site: far", "site: far", 1000),
    ],
)
def test_first_estimate_has_the_rate_of_the_slowest_link(link, a, b, mbit):
    path = estimate(cluster(link, a, b))

    assert path.wire_bytes_per_s.likely == pytest.approx(mbit * MBIT)
    assert "link's rate" in path.basis


def test_link_that_is_faster_than_the_machine_is_only_an_upper_bound():
    wire = estimate(cluster("rate: 10Gbit/s")).wire_bytes_per_s

    assert wire.likely == DEFAULT_THROUGHPUT.likely
    assert wire.most == pytest.approx(1.25e9, rel=0.01)


def test_each_round_costs_a_round_trip():
    path = estimate(cluster("delay: 5ms", b="site: far"))

    assert path.pass_s.least == pytest.approx(0.03)


def test_loss_limits_each_stream_that_the_vm_is_large_enough_for():
    harness = cluster("rate: 100Mbit/s, delay: 5ms, loss: 1%")

    assert rate(harness) == pytest.approx(1.77e6, rel=0.01)
    assert rate(harness, streams=4) == pytest.approx(4 * rate(harness))
    assert rate(harness, streams=4, memory_bytes=STRIPE_BYTES) == rate(harness)
    assert STRIPE_BYTES == STRIPE_PAGES * PAGE_BYTES


def test_streams_share_a_link_unless_they_are_striped():
    harness = cluster("rate: 100Mbit/s")

    assert rate(harness, streams=2) == pytest.approx(100 * MBIT)
    assert rate(harness, streams=2, stripe=True) == pytest.approx(200 * MBIT)


def test_lower_of_limit_and_link_applies():
    harness = cluster("rate: 100Mbit/s")

    assert rate(harness, rate_bytes_per_s=50_000_000) == pytest.approx(100 * MBIT)
    assert rate(harness, rate_bytes_per_s=5_000_000) == pytest.approx(5e6, rel=0.02)


def test_only_settings_that_take_effect_count():
    link = "rate: 100Mbit/s, delay: 5ms, loss: 1%"

    assert rate(cluster(link, shaping="none")) == DEFAULT_THROUGHPUT.likely


def test_only_migrations_over_an_equal_link_count():
    harness = cluster("rate: 100Mbit/s")
    completed(harness, 1, speed=2e9, network="csv")
    completed(harness, 2, speed=2e6, network="migration", target="c")
    assert rate(harness) == pytest.approx(100 * MBIT)

    completed(harness, 3, speed=8e6, network="migration")

    assert rate(harness) == pytest.approx(8e6)


def test_recorded_rate_above_the_links_is_capped():
    harness = cluster("rate: 100Mbit/s")
    completed(harness, 1, speed=458e6, network="migration")

    assert rate(harness) == pytest.approx(12.5e6, rel=0.01)


def test_measured_round_trip_is_overhead_and_not_a_lower_rate():
    harness = cluster("rate: 100Mbit/s, delay: 50ms")
    rounds = tuple(
        RoundRecord(number, size // PAGE_BYTES, 0, size, size / 1e7 + 0.1, 9, round_trip_s=0.1)
        for number, size in enumerate((4 << 20, 1 << 20))
    )
    completed(harness, 1, rounds=rounds, network="migration")

    assert rate(harness) == pytest.approx(1e7)
    assert estimate(harness).pass_s.likely == pytest.approx(0.1)


def test_limited_migrations_of_a_drain_are_independent_only_if_all_fit_the_link():
    harness = cluster("rate: 100Mbit/s")
    vm = harness.vm()
    limited = MigrationOptions(rate_bytes_per_s=5_000_000)

    assert has_own_share(harness.state, vm, B, limited, slots=2)
    assert not has_own_share(harness.state, vm, B, limited, slots=3)
