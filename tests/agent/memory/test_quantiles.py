import re
from pathlib import Path

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

import agent
from agent.memory.quantiles import distinct, quantiles


@given(st.lists(st.integers(0, 20)))
def test_distinct_values_are_those_that_numpy_finds(values: list[int]) -> None:
    row = np.array(values, np.int64)

    assert distinct(row).tolist() == np.unique(row).tolist()


@given(st.lists(st.floats(0, 1000), min_size=1), st.lists(st.floats(0, 1), min_size=1))
def test_quantiles_are_those_that_numpy_finds(values: list[float], shares: list[float]) -> None:
    assert quantiles(values, shares) == pytest.approx(np.quantile(values, shares), abs=1e-6)


def test_agent_avoids_numpy_functions_that_import_masked_arrays() -> None:
    loads = re.compile(r"np\.(ma|unique\w*|(nan)?(median|quantile|percentile)|\w+1d)\b")
    files = list(Path(agent.__file__).parent.rglob("*.py"))

    assert files
    assert [file for file in files if loads.search(file.read_text())] == []
