"""Open matplotlib's fonts before any test is checked for leaks."""

import pytest


@pytest.fixture(scope="session")
def _fonts() -> None:
    """matplotlib keeps fonts open after drawing text; that is not a test's leak."""
    from lab.report import plots

    rows = [{"seconds": 10.0**at, "dirty_pages_at_end": 10**at} for at in range(3)]
    line = plots.Line("λ", {"rounds": rows, "predicted": None})
    plots.dirty_curve([line])
    plots.rounds([line])
