"""What is reckoned not to travel is what did not travel of the same VM before."""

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
    """On `a`; `b` keeps an image of it."""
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
    """Of all pages and then of some; `first_share` is of those that the target has not."""
    left = round(PAGES * (1 - kept))
    wire_bytes = round(left * PAGE_BYTES * first_share)
    later_bytes = round(1000 * PAGE_BYTES * later_share)
    return (
        RoundRecord(0, PAGES, 0, wire_bytes, seconds, 1000, kept_pages=PAGES - left),
        RoundRecord(1, 1000, 0, later_bytes, seconds / 10, 0),
    )


def test_where_every_page_travels_nothing_is_saved() -> None:
    assert ahead(stage_with_vm(), MigrationOptions()) is None


def test_a_target_without_an_image_of_that_size_has_none_of_the_pages() -> None:
    for image_bytes in (0, 32 << 20):
        assert ahead(stage_with_vm(image_bytes=image_bytes), KEPT) is None


def test_what_an_image_saves_is_anything_before_it_was_seen_once() -> None:
    assert known(stage_with_vm(), KEPT).kept_share == DEFAULT_CACHED_SHARE


def test_what_an_image_saves_is_what_it_saved_and_may_be_nothing() -> None:
    stage = stage_with_vm()
    for number, share in enumerate((0.8, 0.9, 0.95), 1):
        completed(stage, number, travel=KEPT, rounds=rounds(kept=share))

    found = known(stage, KEPT).kept_share

    assert found.likely == pytest.approx(0.9, abs=0.001)
    assert found.least == 0.0
    assert 0.95 < found.most <= 1.0


def test_a_migration_to_a_node_without_an_image_says_nothing_of_images() -> None:
    stage = stage_with_vm()
    completed(stage, 1, travel=KEPT, rounds=rounds())

    assert known(stage, KEPT).kept_share == DEFAULT_CACHED_SHARE


def test_deltas_are_as_small_as_they_were_and_may_be_no_use() -> None:
    stage = stage_with_vm()
    assert known(stage, DELTA).delta_share == DEFAULT_DELTA_SHARE

    for number, share in enumerate((0.1, 0.12, 0.2), 1):
        completed(stage, number, travel=DELTA, rounds=rounds(later_share=share))

    found = known(stage, DELTA).delta_share
    assert found.likely == pytest.approx(0.12, abs=0.001)
    assert found.least < 0.1
    assert found.most == 1.0


def test_deltas_of_packed_pages_are_told_beside_what_packing_leaves() -> None:
    stage, both = stage_with_vm(), replace(PACKED, delta_bytes=64 << 20)
    completed(stage, 1, travel=both, rounds=rounds(0.4, 0.1))

    found = known(stage, both)

    assert found.packed_share is not None
    assert found.packed_share.likely == pytest.approx(0.4, abs=0.001)
    assert found.delta_share.likely == pytest.approx(0.25, abs=0.001)


def test_packing_is_held_against_the_same_packing_only() -> None:
    stage = stage_with_vm()
    completed(stage, 1, travel=PACKED, rounds=rounds(0.4))

    packed = known(stage, PACKED).packed_share

    assert packed is not None
    assert packed.least < 0.4 < packed.most
    assert known(stage, replace(PACKED, level=9)).packed_share is None
    assert known(stage, MigrationOptions(compress=Compress.AUTO)).packed_share is None


def test_whether_packing_pays_is_held_against_a_like_rate() -> None:
    stage, auto = (
        stage_with_vm(),
        MigrationOptions(compress=Compress.AUTO, rate_bytes_per_s=100_000_000),
    )
    completed(stage, 1, travel=auto, rounds=rounds(0.4))

    assert known(stage, replace(auto, rate_bytes_per_s=150_000_000)).packed_share is not None
    assert known(stage, replace(auto, rate_bytes_per_s=900_000_000)).packed_share is None
    assert known(stage, replace(auto, rate_bytes_per_s=0)).packed_share is None


def test_another_vm_says_nothing_of_this_one() -> None:
    stage = stage_with_vm()
    completed(stage, 1, travel=DELTA, rounds=rounds(later_share=0.1))
    stage.put("attempt/000000001", {**_data(stage), "vm": VmName("other")})

    assert known(stage, DELTA).delta_share == DEFAULT_DELTA_SHARE


def _data(stage: Stage) -> dict[str, object]:
    (row,) = stage.state.cache.attempts.values()
    return row.data()


def test_pages_that_need_not_travel_take_the_time_that_they_took() -> None:
    stage = stage_with_vm()
    assert known(stage, KEPT).page_s == DEFAULT_PAGE_COST_S

    completed(stage, 1, travel=KEPT, rounds=rounds(kept=0.99, seconds=PAGES * 2e-6))

    assert known(stage, KEPT).page_s.likely == pytest.approx(2e-6, rel=0.01)


def test_a_limit_that_made_pages_wait_says_nothing_of_their_own_time() -> None:
    stage, held = stage_with_vm(), replace(KEPT, rate_bytes_per_s=1_000_000)
    completed(stage, 1, travel=held, rounds=rounds(kept=0.99, seconds=0.7))

    assert known(stage, KEPT).page_s == DEFAULT_PAGE_COST_S
