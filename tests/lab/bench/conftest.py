"""What drawing leaves open, opened before any test is looked at."""

import pytest

from lab.report import plots


@pytest.fixture(scope="session")
def _fonts() -> None:
    """matplotlib keeps its fonts open once it has drawn a word, which is no leak of a test."""
    rows = [{"seconds": 10.0**at, "dirty_pages_at_end": 10**at} for at in range(3)]
    line = plots.Line("λ", {"rounds": rows, "predicted": None})
    plots.dirty_curve([line])
    plots.rounds([line])
