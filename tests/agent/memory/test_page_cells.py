"""Downsampling of page sets."""

import numpy as np
from hypothesis import given, settings
from hypothesis import strategies as st

from agent.memory.page_cells import CELLS_MAX, cell_edges, clip, count_in_cells, percentages
from agent.memory.page_runs import runs_from_map


@settings(max_examples=60, deadline=None)
@given(st.integers(1, 5000), st.sampled_from([0.0, 0.01, 0.5, 0.99, 1.0]), st.data())
def test_counts_and_clips_agree_with_a_bitmap(pages, density, data):
    marked = np.random.default_rng(pages).random(pages) < density
    runs, edges = runs_from_map(marked), cell_edges(pages)
    first = data.draw(st.integers(0, pages - 1))
    end = data.draw(st.integers(first + 1, pages))

    assert len(edges) - 1 <= CELLS_MAX
    assert count_in_cells(runs, edges).tolist() == np.add.reduceat(marked, edges[:-1]).tolist()
    assert clip(runs, first, end).numbers().tolist() == [
        page for page in range(first, end) if marked[page]
    ]


def test_a_single_page_shows_and_only_a_full_cell_is_100():
    edges = np.arange(5) * 1000
    assert list(percentages(np.array([0, 1, 999, 1000]), edges)) == [0, 1, 99, 100]
