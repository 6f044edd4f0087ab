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
from tests.coordinator.migration.told import completed
from tests.coordinator.stage import A, B, Stage

PAGES = (64 << 20) // PAGE_BYTES
KEPT = MigrationOptions(kept=True)
DELTA = MigrationOptions(delta_bytes=64 << 20)
PACKED = MigrationOptions(compress=Compress.ZSTD)


def stage_with_vm(*, image_bytes: int = 64 << 20) -> Stage:
    """Return a stage with a VM on `a` and a cached memory image of it on `b`."""
    stage = Stage()
    stage.vm()
    agent = stage.state.agents.by_node(B)
    assert agent is not None
    (name,) = stage.state.cache.vms
    agent.cached_images = {name: image_bytes}
    return stage


def ahead(stage: Stage, travel: MigrationOptions) -> Savings | None:
    (vm,) = stage.state.cache.vms.values()
    assert vm.owner == A
    return estimate_savings(stage.state, vm, B, travel)


def known(stage: Stage, travel: MigrationOptions) -> Savings:
    found = ahead(stage, travel)
    assert found is not None
    return found


def rounds(
    first_share: float = 1.0, later_share: float = 1.0, kept: float = 0.0, seconds: float = 0.5
) -> tuple[RoundRecord, ...]:
    """Return a full and a partial round; `first_share` applies to the uncached pages."""
    left = round(PAGES * (1 - kept))
    wire_bytes = round(left * PAGE_BYTES * first_share)
    later_bytes = round(1000 * PAGE_BYTES * later_share)
    return (
        RoundRecord(0, PAGES, 0, wire_bytes, seconds, 1000, kept_pages=PAGES - left),
        RoundRecord(1, 1000, 0, later_bytes, seconds / 10, 0),
    )


def test_default_options_estimate_no_savings() -> None:
    assert ahead(stage_with_vm(), MigrationOptions()) is None


def test_no_savings_without_cached_image_of_matching_size() -> None:
    for image_bytes in (0, 32 << 20):
        assert ahead(stage_with_vm(image_bytes=image_bytes), KEPT) is None


def test_cached_share_uses_default_without_history() -> None:
    assert known(stage_with_vm(), KEPT).kept_share == DEFAULT_CACHED_SHARE


def test_cached_share_follows_history_with_zero_lower_bound() -> None:
    stage = stage_with_vm()
    for number, share in enumerate((0.8, 0.9, 0.95), 1):
        completed(stage, number, travel=KEPT, rounds=rounds(kept=share))

    found = known(stage, KEPT).kept_share

    assert found.likely == pytest.approx(0.9, abs=0.001)
    assert found.least == 0.0
    assert 0.95 < found.most <= 1.0


def test_migration_without_cached_image_does_not_affect_cached_share() -> None:
    stage = stage_with_vm()
    completed(stage, 1, travel=KEPT, rounds=rounds())

    assert known(stage, KEPT).kept_share == DEFAULT_CACHED_SHARE


def test_delta_share_follows_history_with_upper_bound_of_one() -> None:
    stage = stage_with_vm()
    assert known(stage, DELTA).delta_share == DEFAULT_DELTA_SHARE

    for number, share in enumerate((0.1, 0.12, 0.2), 1):
        completed(stage, number, travel=DELTA, rounds=rounds(later_share=share))

    found = known(stage, DELTA).delta_share
    assert found.likely == pytest.approx(0.12, abs=0.001)
    assert found.least < 0.1
    assert found.most == 1.0


def test_delta_share_is_relative_to_compressed_size() -> None:
    stage, both = stage_with_vm(), replace(PACKED, delta_bytes=64 << 20)
    completed(stage, 1, travel=both, rounds=rounds(0.4, 0.1))

    found = known(stage, both)

    assert found.packed_share is not None
    assert found.packed_share.likely == pytest.approx(0.4, abs=0.001)
    assert found.delta_share.likely == pytest.approx(0.25, abs=0.001)


def test_compression_share_uses_only_history_with_same_mode_and_level() -> None:
    stage = stage_with_vm()
    completed(stage, 1, travel=PACKED, rounds=rounds(0.4))

    packed = known(stage, PACKED).packed_share

    assert packed is not None
    assert packed.least < 0.4 < packed.most
    assert known(stage, replace(PACKED, level=9)).packed_share is None
    assert known(stage, MigrationOptions(compress=Compress.AUTO)).packed_share is None


def test_auto_compression_share_uses_only_history_with_similar_rate() -> None:
    stage, auto = (
        stage_with_vm(),
        MigrationOptions(compress=Compress.AUTO, rate_bytes_per_s=100_000_000),
    )
    completed(stage, 1, travel=auto, rounds=rounds(0.4))

    assert known(stage, replace(auto, rate_bytes_per_s=150_000_000)).packed_share is not None
    assert known(stage, replace(auto, rate_bytes_per_s=900_000_000)).packed_share is None
    assert known(stage, replace(auto, rate_bytes_per_s=0)).packed_share is None


def test_history_of_other_vms_is_ignored() -> None:
    stage = stage_with_vm()
    completed(stage, 1, travel=DELTA, rounds=rounds(later_share=0.1))
    stage.put("attempt/000000001", {**_data(stage), "vm": VmName("other")})

    assert known(stage, DELTA).delta_share == DEFAULT_DELTA_SHARE


def _data(stage: Stage) -> dict[str, object]:
    (row,) = stage.state.cache.attempts.values()
    return row.data()


def test_cost_per_cached_page_comes_from_history() -> None:
    stage = stage_with_vm()
    assert known(stage, KEPT).page_s == DEFAULT_PAGE_COST_S

    completed(stage, 1, travel=KEPT, rounds=rounds(kept=0.99, seconds=PAGES * 2e-6))

    assert known(stage, KEPT).page_s.likely == pytest.approx(2e-6, rel=0.01)


def test_rate_limited_history_does_not_affect_page_cost() -> None:
    stage, held = stage_with_vm(), replace(KEPT, rate_bytes_per_s=1_000_000)
    completed(stage, 1, travel=held, rounds=rounds(kept=0.99, seconds=0.7))

    assert known(stage, KEPT).page_s == DEFAULT_PAGE_COST_S
