"""Savings from cached images, deltas and compression are estimated from the VM's history."""

from dataclasses import replace

import pytest

from coordinator.migration.savings import (
    DEFAULT_CACHED_SHARE,
    DEFAULT_DELTA_SHARE,
    DEFAULT_PAGE_COST_S,
    estimate_savings,
)
from protocol.messages import RoundRecord, Savings
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import PAGE_BYTES, VmName
from tests.coordinator.migration.samples import completed
from tests.coordinator.plan_harness import A, B, PlanHarness

PAGES = (64 << 20) // PAGE_BYTES
KEPT = MigrationOptions(reuse=True)
DELTA = MigrationOptions(delta_bytes=64 << 20)
PACKED = MigrationOptions(compress=Compress.ZSTD)


def harness_with_vm(*, image_bytes: int = 64 << 20) -> PlanHarness:
    """Return a harness with a VM on `a` and a cached memory image of it on `b`."""
    harness = PlanHarness()
    harness.vm()
    agent = harness.state.agents.by_node(B)
    assert agent is not None
    (name,) = harness.state.cache.vms
    agent.cached_images = {name: image_bytes}
    return harness


def ahead(harness: PlanHarness, transfer_options: MigrationOptions) -> Savings | None:
    (vm,) = harness.state.cache.vms.values()
    assert vm.owner == A
    return estimate_savings(harness.state, vm, B, transfer_options)


def known(harness: PlanHarness, transfer_options: MigrationOptions) -> Savings:
    estimate = ahead(harness, transfer_options)
    assert estimate is not None
    return estimate


def rounds(
    first_share: float = 1.0, later_share: float = 1.0, kept: float = 0.0, seconds: float = 0.5
) -> tuple[RoundRecord, ...]:
    """Return a full and a partial round; `first_share` applies to the uncached pages."""
    left = round(PAGES * (1 - kept))
    wire_bytes = round(left * PAGE_BYTES * first_share)
    later_bytes = round(1000 * PAGE_BYTES * later_share)
    return (
        RoundRecord(0, PAGES, 0, wire_bytes, seconds, 1000, cached_pages=PAGES - left),
        RoundRecord(1, 1000, 0, later_bytes, seconds / 10, 0),
    )


def test_default_options_estimate_no_savings() -> None:
    assert ahead(harness_with_vm(), MigrationOptions()) is None


def test_no_savings_without_cached_image_of_matching_size() -> None:
    for image_bytes in (0, 32 << 20):
        assert ahead(harness_with_vm(image_bytes=image_bytes), KEPT) is None


def test_cached_share_uses_default_without_history() -> None:
    assert known(harness_with_vm(), KEPT).cached_share == DEFAULT_CACHED_SHARE


def test_cached_share_follows_history_with_zero_lower_bound() -> None:
    harness = harness_with_vm()
    for number, share in enumerate((0.8, 0.9, 0.95), 1):
        completed(harness, number, transfer_options=KEPT, rounds=rounds(kept=share))

    estimate = known(harness, KEPT).cached_share

    assert estimate.likely == pytest.approx(0.9, abs=0.001)
    assert estimate.least == 0.0
    assert 0.95 < estimate.most <= 1.0


def test_migration_without_cached_image_does_not_affect_cached_share() -> None:
    harness = harness_with_vm()
    completed(harness, 1, transfer_options=KEPT, rounds=rounds())

    assert known(harness, KEPT).cached_share == DEFAULT_CACHED_SHARE


def test_delta_share_follows_history_with_upper_bound_of_one() -> None:
    harness = harness_with_vm()
    assert known(harness, DELTA).delta_share == DEFAULT_DELTA_SHARE

    for number, share in enumerate((0.1, 0.12, 0.2), 1):
        completed(harness, number, transfer_options=DELTA, rounds=rounds(later_share=share))

    estimate = known(harness, DELTA).delta_share
    assert estimate.likely == pytest.approx(0.12, abs=0.001)
    assert estimate.least < 0.1
    assert estimate.most == 1.0


def test_delta_share_is_relative_to_compressed_size() -> None:
    harness, both = harness_with_vm(), replace(PACKED, delta_bytes=64 << 20)
    completed(harness, 1, transfer_options=both, rounds=rounds(0.4, 0.1))

    estimate = known(harness, both)

    assert estimate.compressed_share is not None
    assert estimate.compressed_share.likely == pytest.approx(0.4, abs=0.001)
    assert estimate.delta_share.likely == pytest.approx(0.25, abs=0.001)


def test_compression_share_uses_only_history_with_same_mode_and_level() -> None:
    harness = harness_with_vm()
    completed(harness, 1, transfer_options=PACKED, rounds=rounds(0.4))

    packed = known(harness, PACKED).compressed_share

    assert packed is not None
    assert packed.least < 0.4 < packed.most
    assert known(harness, replace(PACKED, level=9)).compressed_share is None
    assert known(harness, MigrationOptions(compress=Compress.AUTO)).compressed_share is None


def test_auto_compression_share_uses_only_history_with_similar_rate() -> None:
    harness, auto = (
        harness_with_vm(),
        MigrationOptions(compress=Compress.AUTO, rate_bytes_per_s=100_000_000),
    )
    completed(harness, 1, transfer_options=auto, rounds=rounds(0.4))

    assert known(harness, replace(auto, rate_bytes_per_s=150_000_000)).compressed_share is not None
    assert known(harness, replace(auto, rate_bytes_per_s=900_000_000)).compressed_share is None
    assert known(harness, replace(auto, rate_bytes_per_s=0)).compressed_share is None


def test_history_of_other_vms_is_ignored() -> None:
    harness = harness_with_vm()
    completed(harness, 1, transfer_options=DELTA, rounds=rounds(later_share=0.1))
    harness.put("attempt/000000001", {**_data(harness), "vm": VmName("other")})

    assert known(harness, DELTA).delta_share == DEFAULT_DELTA_SHARE


def _data(harness: PlanHarness) -> dict[str, object]:
    (row,) = harness.state.cache.attempts.values()
    return row.data()


def test_cost_per_cached_page_comes_from_history() -> None:
    harness = harness_with_vm()
    assert known(harness, KEPT).page_s == DEFAULT_PAGE_COST_S

    completed(harness, 1, transfer_options=KEPT, rounds=rounds(kept=0.99, seconds=PAGES * 2e-6))

    assert known(harness, KEPT).page_s.likely == pytest.approx(2e-6, rel=0.01)


def test_rate_limited_history_does_not_affect_page_cost() -> None:
    harness, held = harness_with_vm(), replace(KEPT, rate_bytes_per_s=1_000_000)
    completed(harness, 1, transfer_options=held, rounds=rounds(kept=0.99, seconds=0.7))

    assert known(harness, KEPT).page_s == DEFAULT_PAGE_COST_S
