"""The digest that a target keeps up to date equals that of the whole memory."""

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from agent.memory.io.running_digest import RunningDigest, digest_at_once
from agent.memory.page_runs import all_pages

PAGES = 600
WRITES = st.lists(st.tuples(st.sets(st.integers(0, PAGES - 1)), st.integers(0, 3)), max_size=8)


def digest(memory):
    return digest_at_once(memory, all_pages(len(memory)))


@given(WRITES)
def test_digest_depends_only_on_the_last_contents(writes):
    memory = np.zeros((PAGES, 512), np.uint64)
    running = RunningDigest(PAGES)
    for pages, value in writes:
        numbers = np.array(sorted(pages), np.int64)
        memory[numbers] = value
        running.read(memory, numbers)

    assert running.value == digest(memory)


def test_one_bit_changes_the_digest():
    memory = np.ones((4, 512), np.uint64)
    before = digest(memory)
    memory[3, 511] = 3

    assert digest(memory) != before


def test_swapped_pages_change_the_digest():
    memory = np.arange(4 * 512, dtype=np.uint64).reshape(4, 512)

    assert digest(memory[[1, 0, 2, 3]]) != digest(memory)
