import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.report.time_line import RED, Bar, place_callouts, round_ticks


@pytest.mark.parametrize(
    ("duration_s", "ticks_s"),
    [
        (14.3, [0, 2, 4, 6, 8, 10, 12]),
        (0.7, [0, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6]),
        (301, [0, 50, 100, 150, 200, 250]),
    ],
)
def test_ticks_are_round(duration_s, ticks_s):
    assert round_ticks(duration_s) == ticks_s


def test_only_an_important_label_that_does_not_fit_is_written_below_its_bar():
    wide = Bar(0.0, 5.0, RED, "down", is_important=True)
    narrow = Bar(5.0, 0.1, RED, "fault: migration-fails", is_important=True)
    repeated = Bar(5.2, 0.1, RED, narrow.text, is_important=True)
    ordinary = Bar(6.0, 0.1, RED, "on node2")

    callouts = place_callouts([wide, narrow, repeated, ordinary], 10.0)

    assert [callout.text for callout in callouts] == ["fault: migration-fails"]


@given(st.lists(st.tuples(st.floats(0, 10), st.text("ab", min_size=1, max_size=60)), max_size=12))
def test_callouts_stay_on_the_axis_and_cover_no_other(labels):
    bars = [Bar(at_s, 0.0, RED, text, is_important=True) for at_s, text in labels]

    callouts = place_callouts(bars, 10.0)

    assert bool(callouts) == bool(bars)
    for index, callout in enumerate(callouts):
        assert callout.left >= 0
        assert callout.right <= 1 + 1e-9
        for other in callouts[:index]:
            is_apart = other.right <= callout.left or callout.right <= other.left
            assert other.row != callout.row or is_apart
