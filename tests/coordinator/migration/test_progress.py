import pytest

from coordinator.migration.progress import fraction_done
from protocol.messages import Progress
from protocol.names import Step


@pytest.mark.parametrize(
    ("step", "pages_sent", "fetched_share", "has_first_round", "fraction"),
    [
        (Step.FIRST_ROUND, 500, 0.0, False, 0.45),
        (Step.ROUND, 3000, 0.0, True, 0.9),
        (Step.COMMIT, 0, 0.0, False, 0.0),
        (Step.PULL, 500, 0.5, False, 0.495),
        (Step.PULL, 1100, 0.5, True, 0.945),
        (Step.PULL, 1000, 1.0, False, 0.99),
    ],
)
def test_fraction(step, pages_sent, fetched_share, has_first_round, fraction):
    progress = Progress(
        "lab", 1, "a-1", 1, step, "lan", 1000, pages_sent, None, fetched_share=fetched_share
    )

    assert fraction_done(progress, has_first_round) == pytest.approx(fraction)
