"""Path estimates are derived from comparable earlier migrations."""

from dataclasses import replace
from typing import Any

import pytest

from coordinator.migration.history import (
    DEFAULT_ENCRYPTED_THROUGHPUT,
    DEFAULT_LINUX_SWITCHOVER_S,
    DEFAULT_THROUGHPUT,
    SETUP_S,
    estimate_path,
    previous_write_samples,
)
from coordinator.store.rows import vm_key
from protocol.messages import PathEstimate, Spread, Window
from protocol.migration_options import Compress, DirtyClearing, MigrationOptions
from protocol.names import AttemptId, LinuxGuest, NetworkName, VmName
from tests.coordinator.migration.samples import PREDICTION, WINDOWS, completed
from tests.coordinator.plan_harness import SQL, A, B, C, PlanHarness

MEMORY = 64 << 20
LIMIT = 118_000_000


def ahead(harness: PlanHarness, transfer_options: MigrationOptions | None = None) -> PathEstimate:
    return estimate_path(harness.state, A, B, MEMORY, transfer_options or MigrationOptions())


def test_path_estimate_without_history_uses_defaults() -> None:
    way = ahead(PlanHarness())

    assert way.wire_bytes_per_s == DEFAULT_THROUGHPUT
    assert way.basis.startswith("no comparable earlier migration")
    assert way.setup_s.likely > SETUP_S


def test_throughput_is_estimated_from_migrations_between_same_nodes() -> None:
    harness = PlanHarness()
    harness.vm()
    completed(harness, 1, speed=100e6)
    completed(harness, 2, speed=120e6)
    completed(harness, 3, speed=900e6, target="c")

    way = ahead(harness)

    assert way.wire_bytes_per_s.likely == pytest.approx(110e6)
    assert way.wire_bytes_per_s.least < 100e6 < 120e6 < way.wire_bytes_per_s.most
    assert way.basis == "the last 2 migrations between a and b"
    assert way.switch_s.likely == pytest.approx(0.01)


def test_switchover_is_learnt_for_each_kind_of_guest() -> None:
    def switch_s(is_linux):
        path = estimate_path(harness.state, A, B, MEMORY, MigrationOptions(), is_linux=is_linux)
        return path.switch_s.likely

    harness = PlanHarness()
    row = harness.vm()
    completed(harness, 1)
    assert switch_s(True) == DEFAULT_LINUX_SWITCHOVER_S.likely

    linux = replace(row, name="web", spec=replace(row.spec, guest=LinuxGuest()))
    harness.put(vm_key("web"), linux.data())
    completed(harness, 2, vm="web", parts=(("pause", 0.05), ("last pages", (1 << 20) / 100e6)))

    assert (switch_s(False), switch_s(True)) == pytest.approx((0.01, 0.05))


def test_throughput_estimate_falls_back_to_other_node_pairs() -> None:
    harness = PlanHarness()
    completed(harness, 1, speed=200e6, target="c")

    way = ahead(harness)

    assert way.wire_bytes_per_s.likely == pytest.approx(200e6)
    assert way.basis == "the last migration between other nodes"


def test_rate_limit_below_link_speed_caps_throughput_estimate() -> None:
    harness = PlanHarness()
    completed(harness, 1, speed=2e9)

    way = ahead(harness, MigrationOptions(rate_bytes_per_s=LIMIT))

    assert 0.9 * LIMIT < way.wire_bytes_per_s.least < way.wire_bytes_per_s.likely <= LIMIT
    assert way.basis == "the limit of 118 MB/s"


def test_rate_limited_history_gives_only_lower_bound_on_link_speed() -> None:
    harness = PlanHarness()
    completed(
        harness, 1, speed=0.95 * LIMIT, transfer_options=MigrationOptions(rate_bytes_per_s=LIMIT)
    )

    free, held = ahead(harness), ahead(harness, MigrationOptions(rate_bytes_per_s=LIMIT))

    assert free.wire_bytes_per_s.most == DEFAULT_THROUGHPUT.most
    assert free.wire_bytes_per_s.least == pytest.approx(0.95 * LIMIT)
    assert held.wire_bytes_per_s.likely == pytest.approx(0.95 * LIMIT)


def test_rate_limit_above_link_speed_leaves_likely_throughput_unchanged() -> None:
    harness = PlanHarness()
    completed(harness, 1, speed=50e6)

    way = ahead(harness, MigrationOptions(rate_bytes_per_s=LIMIT))

    assert way.wire_bytes_per_s.likely == pytest.approx(50e6)


def test_compressed_and_uncompressed_history_are_kept_apart() -> None:
    harness = PlanHarness()
    completed(harness, 1, speed=100e6)
    completed(harness, 2, speed=30e6, transfer_options=MigrationOptions(compress=Compress.ZSTD))

    assert ahead(harness).wire_bytes_per_s.likely == pytest.approx(100e6)
    packed = ahead(harness, MigrationOptions(compress=Compress.ZSTD))
    assert packed.wire_bytes_per_s.likely == pytest.approx(30e6)


def test_encrypted_and_unencrypted_history_are_kept_apart() -> None:
    harness = PlanHarness()
    completed(harness, 1, speed=900e6)
    encrypted = MigrationOptions(encrypted=True)
    assert ahead(harness, encrypted).wire_bytes_per_s == DEFAULT_ENCRYPTED_THROUGHPUT

    completed(harness, 2, speed=200e6, transfer_options=encrypted)

    assert ahead(harness, encrypted).wire_bytes_per_s.likely == pytest.approx(200e6)
    assert ahead(harness).wire_bytes_per_s.likely == pytest.approx(900e6)


@pytest.mark.parametrize("fields", [{"policy": "clark"}, {"ended_at": None}, {"rounds": ()}])
def test_paced_unfinished_or_empty_migrations_are_excluded_from_history(
    fields: dict[str, Any],
) -> None:
    harness = PlanHarness()
    policy = fields.pop("policy", None)
    completed(harness, 1, **fields)
    if policy:
        row = harness.state.cache.attempts[1]  # type: ignore[index]
        harness.put("attempt/000000001", {**row.data(), "policy": policy})

    assert ahead(harness).wire_bytes_per_s == DEFAULT_THROUGHPUT


def test_setup_time_comes_from_history_and_grows_with_memory() -> None:
    harness = PlanHarness()
    completed(harness, 1)

    way = ahead(harness)

    assert way.setup_s.likely == pytest.approx(0.2, rel=0.05)
    twice = estimate_path(harness.state, A, C, 64 * MEMORY, MigrationOptions())
    assert twice.setup_s.likely > 3 * way.setup_s.likely, "more memory takes longer to make"


def test_rate_limit_of_first_migration_network_caps_estimate() -> None:
    harness = PlanHarness()
    harness.put(
        "network/migration",
        {
            "name": NetworkName("migration"),
            "role": 1,
            "metric": 1100,
            "auto_metric": False,
            "migration_rate_bytes_per_s": 50_000_000,
        },
    )

    assert ahead(harness).wire_bytes_per_s.most <= 52_000_000


def test_first_round_of_last_migration_becomes_a_write_sample() -> None:
    harness = PlanHarness()
    harness.vm()
    completed(harness, 1, predicted=PREDICTION)
    first = harness.state.cache.attempts[AttemptId(1)].rounds[0]

    known = previous_write_samples(harness.state, SQL)

    assert known[:-1] == WINDOWS[:1], "the windows that are shorter, as they were seen"
    assert known[-1] == Window(first.seconds, Spread(100.0, 100.0, 100.0))
    assert previous_write_samples(harness.state, VmName("other")) == ()


def test_first_round_is_no_write_sample_if_dirty_bits_clear_on_send() -> None:
    harness = PlanHarness()
    completed(
        harness,
        1,
        predicted=PREDICTION,
        transfer_options=MigrationOptions(clear_dirty=DirtyClearing.SENT),
    )

    assert previous_write_samples(harness.state, SQL) == WINDOWS


def test_one_slow_rate_limited_migration_lowers_only_the_lower_bound() -> None:
    harness = PlanHarness()
    for number, share in enumerate((0.99, 0.7, 0.98), start=1):
        completed(
            harness,
            number,
            speed=share * LIMIT,
            transfer_options=MigrationOptions(rate_bytes_per_s=LIMIT),
        )

    way = ahead(harness, MigrationOptions(rate_bytes_per_s=LIMIT))

    assert way.wire_bytes_per_s.likely == pytest.approx(0.98 * LIMIT)
    assert way.wire_bytes_per_s.least < 0.7 * LIMIT
