"""Cached memory images of departed VMs: page hashes and the cache budget."""

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from agent.memory.image_cache import (
    ImageCacheBudget,
    find_cached,
    hash_pages,
    parse_hash_table,
    table_bytes,
)
from protocol.messages import CachedImage
from protocol.names import PAGE_BYTES, VmName
from tests.agent.migration.stream.contents import random_pages

A, B, C = VmName("a"), VmName("b"), VmName("c")
GIB = 1 << 30
NODE = 64 * GIB


def test_hash_table_round_trips() -> None:
    table = hash_pages(random_pages(10))
    travelled = table.tobytes()
    assert len(travelled) == table_bytes(10)
    assert np.array_equal(parse_hash_table(travelled), table)


@given(st.sets(st.integers(0, 19)), st.sets(st.integers(0, 19), min_size=1))
def test_only_unchanged_pages_are_cache_hits(changed: set[int], asked: set[int]) -> None:
    content = random_pages(20)
    table = hash_pages(content)
    for page in changed:
        content[page, page] ^= np.uint64(1)
    numbers = np.array(sorted(asked))
    kept = numbers[find_cached(numbers, content[numbers], table)]
    assert kept.tolist() == sorted(asked - changed)


def test_same_content_at_other_page_number_is_not_a_cache_hit() -> None:
    content = random_pages(2)
    table = hash_pages(content)
    assert len(find_cached(np.array([0, 1]), content[::-1].copy(), table)) == 0


def test_zero_budget_admits_nothing() -> None:
    assert ImageCacheBudget(0, NODE).admit(A, GIB, 0) == (False, ())


def test_oldest_image_is_evicted_first() -> None:
    budget = ImageCacheBudget(3 * GIB, NODE)
    assert budget.admit(A, GIB, 0) == (True, ())
    assert budget.admit(B, GIB, 0) == (True, ())
    assert budget.admit(C, 2 * GIB, 0) == (True, (A,))
    assert budget.kept_bytes == 3 * GIB
    assert budget.oldest() == B


def test_oversized_image_is_rejected_without_evicting_others() -> None:
    budget = ImageCacheBudget(GIB, NODE)
    budget.admit(A, GIB, 0)
    assert budget.admit(B, 2 * GIB, 0) == (False, ())
    assert budget.oldest() == A


def test_new_image_replaces_previous_image_of_same_vm() -> None:
    budget = ImageCacheBudget(2 * GIB, NODE)
    budget.admit(A, GIB, 0)
    assert budget.admit(A, GIB, 0) == (True, (A,))
    assert budget.kept_bytes == GIB
    budget.remove(A)
    budget.remove(A)
    assert budget.kept_bytes == 0
    assert budget.oldest() is None


def test_cache_is_limited_to_memory_not_used_by_vms() -> None:
    budget = ImageCacheBudget(8 * GIB, node_bytes=4 * GIB)
    assert budget.admit(A, 2 * GIB, used_bytes=3 * GIB) == (False, ())
    assert budget.admit(A, GIB, used_bytes=3 * GIB) == (True, ())
    assert budget.admit(B, GIB, used_bytes=3 * GIB) == (True, (A,))


def test_eviction_is_required_only_when_vms_need_the_memory() -> None:
    budget = ImageCacheBudget(4 * GIB, node_bytes=4 * GIB)
    budget.admit(A, 2 * GIB, used_bytes=0)
    assert not budget.must_evict(2 * GIB)
    assert budget.must_evict(2 * GIB + PAGE_BYTES)


def test_images_are_listed_oldest_first() -> None:
    budget = ImageCacheBudget(4 * GIB, NODE)
    budget.admit(B, GIB, 0)
    budget.admit(A, 2 * GIB, 0)
    assert budget.images == (CachedImage(B, GIB), CachedImage(A, 2 * GIB))
