"""Migration options: cluster defaults, overrides for one request, and rate limits."""

from dataclasses import replace

import pytest

from coordinator.events import RequestId
from coordinator.groups.migration_slots import slots_per_node
from coordinator.migration import options
from coordinator.migration.attempts import MigrateVmPlan
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperties, SetPropertiesPlan
from coordinator.requests import Declined
from coordinator.store.network_rows import NetworkRow, network_key
from coordinator.store.rows import CLUSTER
from protocol.migration_options import (
    DEFAULT_MIGRATION_OPTIONS,
    Compress,
    DirtyClearing,
    MigrationOptions,
)
from protocol.names import AttemptId, NetworkName, NodeName, Outcome, Verify
from protocol.windows.personalities import Personality
from tests.coordinator.plan_harness import SQL, A, B, PlanHarness

ASKER = RequestId(1)
FIRST = AttemptId(1)
MB = 10**6


def with_places(harness: PlanHarness, places: int) -> PlanHarness:
    cluster = harness.state.cache.cluster
    assert cluster is not None
    harness.put(CLUSTER, replace(cluster, personality=Personality.R2012).data())
    harness.write(SetPropertiesPlan(ASKER, SetProperties((("MigrationsPerNode", places),))))
    return harness


def limited(harness: PlanHarness, network: str, rate_bytes_per_s: int) -> None:
    name = NetworkName(network)
    row = NetworkRow(name, migration_rate_bytes_per_s=rate_bytes_per_s)
    harness.put(network_key(name), row.data())


def test_unconfigured_cluster_uses_default_migration_options() -> None:
    harness = PlanHarness()

    assert options.defaults(harness.state.cache) == DEFAULT_MIGRATION_OPTIONS
    assert slots_per_node(harness.state.cache, A) == 1


def test_cluster_properties_set_default_migration_options() -> None:
    harness = PlanHarness()
    settings = (
        *(("MigrationStreams", 4), ("MigrationCompression", "Auto")),
        *(("MigrationCompressionLevel", 3), ("MigrationDeltaCache", 64)),
        *(("MigrationKeptPages", 1), ("MigrationRate", 118), ("MigrationDowntime", 20)),
        ("MigrationEncryption", 1),
    )
    harness.write(SetPropertiesPlan(ASKER, SetProperties(settings)))

    usual = options.defaults(harness.state.cache)
    assert usual == MigrationOptions(
        4,
        Compress.AUTO,
        3,
        64 << 20,
        True,
        rate_bytes_per_s=118 * MB,
        downtime_s=0.02,
        encrypted=True,
    )
    chosen = options.with_overrides(
        harness.state.cache, (("streams", 2), ("clear_dirty", DirtyClearing.SENT))
    )
    assert chosen == replace(usual, streams=2, clear_dirty=DirtyClearing.SENT)


@pytest.mark.parametrize(
    ("name", "value", "fragment"),
    [
        ("MigrationStreams", 17, "1 to 16"),
        ("MigrationCompression", "gzip", "off, auto or zstd"),
        ("MigrationCompressionLevel", 0, "1 to 19"),
        ("MigrationRate", -1, "0 to 100000 MB/s"),
        ("MigrationsPerNode", 2, "2012"),
    ],
)
def test_invalid_migration_property_is_refused(name: str, value: int | str, fragment: str) -> None:
    refusal = PlanHarness().declined(SetPropertiesPlan(ASKER, SetProperties(((name, value),))))

    assert fragment in refusal.message


def test_lowest_limit_ignores_zero_as_unlimited() -> None:
    assert options.lowest_limit(0, 0) == options.lowest_limit() == 0
    assert options.lowest_limit(0, 5, 0, 3) == 3


def test_migration_rate_is_lowest_of_own_source_and_target_limits() -> None:
    harness = PlanHarness()
    harness.node("a", migration_rate_bytes_per_s=80 * MB)
    harness.node("b", migration_rate_bytes_per_s=50 * MB)

    def rate(own: int, *nodes: NodeName) -> int:
        transfer_options = MigrationOptions(rate_bytes_per_s=own)
        return options.apply_node_limits(harness.state, transfer_options, *nodes).rate_bytes_per_s

    assert rate(0, A, B) == 50 * MB
    assert rate(20 * MB, A, B) == 20 * MB
    assert rate(0, A) == 80 * MB
    assert rate(0, NodeName("c")) == 0


def test_rate_limits_are_divided_among_migration_slots_with_a_floor() -> None:
    harness = with_places(PlanHarness(), 3)
    harness.node("a", migration_rate_bytes_per_s=90 * MB)
    harness.node("b", migration_rate_bytes_per_s=2 * MB)
    limited(harness, "migration", 60 * MB)
    state = harness.state

    assert (
        options.apply_node_limits(state, DEFAULT_MIGRATION_OPTIONS, A).rate_bytes_per_s == 30 * MB
    )
    assert (
        options.apply_node_limits(state, DEFAULT_MIGRATION_OPTIONS, B).rate_bytes_per_s == 1 * MB
    ), "never below the least"
    assert options.network_rates(state, A, B) == (("migration", 20 * MB),)


def test_an_attempt_keeps_the_rates_of_the_moment_when_it_began() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.node("a", migration_rate_bytes_per_s=80 * MB)
    limited(harness, "migration", 60 * MB)
    limited(harness, "csv", 0)
    harness.write(MigrateVmPlan(ASKER, MigrateVm(SQL, B, "2008r2", Verify.OFF, (("streams", 2),))))

    harness.node("a", migration_rate_bytes_per_s=1 * MB)
    row = harness.state.cache.attempts[FIRST]
    assert row.transfer_options == MigrationOptions(streams=2, rate_bytes_per_s=80 * MB)
    assert row.rates == (("migration", 60 * MB),)


@pytest.mark.parametrize(
    ("choice", "fragment"),
    [
        (("streams", 17), "streams is 17; it must be 1 to 16"),
        (("rate_bytes_per_s", 10), "at least 1 MB/s"),
        (("downtime_s", 9999.0), "0 to 3600"),
    ],
)
def test_invalid_option_is_refused_and_recorded(choice: tuple[str, object], fragment: str) -> None:
    harness = PlanHarness()
    harness.vm()

    write_set = harness.write(
        MigrateVmPlan(ASKER, MigrateVm(SQL, B, "2008r2", Verify.OFF, (choice,)))
    )

    assert isinstance(write_set.answer, Declined)
    assert (write_set.answer.status, write_set.answer.code) == (422, "bad-transfer-options")
    assert fragment in write_set.answer.message
    row = harness.state.cache.attempts[FIRST]
    assert (row.outcome, row.transfer_options) == (Outcome.REFUSED, DEFAULT_MIGRATION_OPTIONS)


def test_zero_removes_network_rate_limit() -> None:
    harness = PlanHarness()
    limited(harness, "csv", 5 * MB)
    limited(harness, "csv", 0)

    assert options.network_rates(harness.state, A, B) == ()
