"""The table of faults that can be ordered by name."""

from lab.faults.live import FAULTS
from lab.matrix.rows import HURTS


def test_every_fault_says_what_happens_in_a_sentence_or_two() -> None:
    off = [name for name, one in FAULTS.items() if not one.does.endswith(".")]

    assert not off
    assert len({one.does for one in FAULTS.values()}) == len(FAULTS)


def test_what_is_said_to_be_simulated_is_a_row_of_the_matrix() -> None:
    rows = {hurt.fault for hurt in HURTS.values()}

    assert {one.simulated for one in FAULTS.values() if one.simulated} <= rows
