"""Pages that a node still has of a VM that left it, told by their hashes."""

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from agent.memory.image_cache import KeptBudget, hashes_of, kept_among, table_bytes, table_from
from protocol.messages import KeptImage
from protocol.names import PAGE_BYTES, VmName
from tests.agent.migration.stream.contents import random_pages

A, B, C = VmName("a"), VmName("b"), VmName("c")
GIB = 1 << 30
NODE = 64 * GIB


def test_a_table_that_travelled_says_the_same() -> None:
    table = hashes_of(random_pages(10))
    travelled = table.tobytes()
    assert len(travelled) == table_bytes(10)
    assert np.array_equal(table_from(travelled), table)


@given(st.sets(st.integers(0, 19)), st.sets(st.integers(0, 19), min_size=1))
def test_just_the_pages_that_are_as_they_were_need_not_travel(
    changed: set[int], asked: set[int]
) -> None:
    content = random_pages(20)
    table = hashes_of(content)
    for page in changed:
        content[page, page] ^= np.uint64(1)
    numbers = np.array(sorted(asked))
    kept = numbers[kept_among(numbers, content[numbers], table)]
    assert kept.tolist() == sorted(asked - changed)


def test_a_page_that_lies_elsewhere_now_is_not_taken_for_it() -> None:
    content = random_pages(2)
    table = hashes_of(content)
    assert len(kept_among(np.array([0, 1]), content[::-1].copy(), table)) == 0


def test_nothing_is_kept_without_a_budget() -> None:
    assert KeptBudget(0, NODE).keep(A, GIB, 0) == (False, ())


def test_the_oldest_image_makes_room() -> None:
    budget = KeptBudget(3 * GIB, NODE)
    assert budget.keep(A, GIB, 0) == (True, ())
    assert budget.keep(B, GIB, 0) == (True, ())
    assert budget.keep(C, 2 * GIB, 0) == (True, (A,))
    assert budget.kept_bytes == 3 * GIB
    assert budget.oldest() == B


def test_an_image_that_never_fits_costs_no_other() -> None:
    budget = KeptBudget(GIB, NODE)
    budget.keep(A, GIB, 0)
    assert budget.keep(B, 2 * GIB, 0) == (False, ())
    assert budget.oldest() == A


def test_a_vm_has_one_image_and_it_is_the_newest() -> None:
    budget = KeptBudget(2 * GIB, NODE)
    budget.keep(A, GIB, 0)
    assert budget.keep(A, GIB, 0) == (True, (A,))
    assert budget.kept_bytes == GIB
    budget.let_go(A)
    budget.let_go(A)
    assert budget.kept_bytes == 0
    assert budget.oldest() is None


def test_images_lie_in_what_vms_leave_of_the_node() -> None:
    budget = KeptBudget(8 * GIB, node_bytes=4 * GIB)
    assert budget.keep(A, 2 * GIB, used_bytes=3 * GIB) == (False, ())
    assert budget.keep(A, GIB, used_bytes=3 * GIB) == (True, ())
    assert budget.keep(B, GIB, used_bytes=3 * GIB) == (True, (A,))


def test_images_are_in_the_way_of_vms_that_need_their_memory_and_of_no_others() -> None:
    budget = KeptBudget(4 * GIB, node_bytes=4 * GIB)
    budget.keep(A, 2 * GIB, used_bytes=0)
    assert not budget.is_in_the_way(2 * GIB)
    assert budget.is_in_the_way(2 * GIB + PAGE_BYTES)


def test_what_is_kept_is_told_the_oldest_first() -> None:
    budget = KeptBudget(4 * GIB, NODE)
    budget.keep(B, GIB, 0)
    budget.keep(A, 2 * GIB, 0)
    assert budget.images == (KeptImage(B, GIB), KeptImage(A, 2 * GIB))
