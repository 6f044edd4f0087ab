import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.ranks import distinct, quantiles


@given(st.lists(st.integers(0, 20)))
def test_distinct_values_are_those_that_numpy_finds(values: list[int]) -> None:
    row = np.array(values, np.int64)

    assert distinct(row).tolist() == np.unique(row).tolist()


@given(st.lists(st.floats(0, 1000), min_size=1), st.lists(st.floats(0, 1), min_size=1))
def test_quantiles_are_those_that_numpy_finds(values: list[float], shares: list[float]) -> None:
    assert quantiles(values, shares) == pytest.approx(np.quantile(values, shares), abs=1e-6)
