"""Every step of a migration and every state of its machines, hurt: no cell ends badly, and none is
missing.
"""

from typing import get_args

import pytest

from agent.migration import source_states, target_states
from lab.matrix.cells import CELLS, CROSSED, EMPTY, Cell
from lab.matrix.moments import MACHINES, STEPS
from lab.matrix.playing import WELL_MAX_S, Played, Verdict, play
from lab.matrix.rows import HURTS
from lab.simulation.faults.catalog import FAULTS
from lab.simulation.faults.storage import STORAGE_FAULTS

OF_NODES = ("kill, 9 s", "kill, 0.3 s", "pause-agent, 5 s", "isolate, 9 s")
OF_LEADERS = (
    "kill-coordinator, 9 s",
    "kill-coordinator, 0.3 s",
    "pause-coordinator, 5 s",
    "isolate, 9 s",
)
ALWAYS = (
    *(f"{actor}: {fault}" for actor in ("source", "target") for fault in OF_NODES),
    *(f"coordinator: {fault}" for fault in OF_LEADERS),
)
"""Rows that are played here, at every step; `make sim` plays all, and judges a record of each."""

JUDGED = "source: kill, 9 s"


def sample() -> list[Cell]:
    """Those, and each state with one of its faults, another one for each."""
    cells = [cell for cell in CELLS if not cell.moment.end and cell.hurt in ALWAYS]
    for number, moment in enumerate(MACHINES):
        can_be = [cell for cell in CELLS if cell.moment == moment]
        cells.append(can_be[number % len(can_be)])
    return cells


@pytest.fixture(scope="module")
def played() -> dict[Cell, Played]:
    return {
        cell: play(cell, is_recorded=bool(cell.moment.end) or cell.hurt == JUDGED)
        for cell in sample()
    }


@pytest.mark.slow
def test_the_vm_runs_once_and_where_the_decision_says_whatever_was_hurt(
    played: dict[Cell, Played],
) -> None:
    wrong = [f"{cell}: {came.why}" for cell, came in played.items() if came.why]

    assert not wrong, "\n".join(wrong)


@pytest.mark.slow
def test_every_step_and_every_state_was_met(played: dict[Cell, Played]) -> None:
    met = {cell.moment for cell, came in played.items() if came.verdict is Verdict.KEPT}

    assert {*STEPS, *MACHINES} - met == set()
    assert len([cell for cell in played if not cell.moment.end]) == len(STEPS) * len(ALWAYS)


@pytest.mark.slow
def test_both_ends_of_the_commit_are_reached(played: dict[Cell, Played]) -> None:
    """A matrix in which nothing was ever committed, or aborted, would prove half of nothing."""
    decisions = {came.decision for came in played.values()}

    assert {"committed", "aborted"} <= decisions
    assert max(came.well_s for came in played.values()) <= WELL_MAX_S


def test_every_fault_that_the_simulation_knows_has_a_row() -> None:
    rows = {hurt.fault for hurt in HURTS.values()}

    assert {*FAULTS, *STORAGE_FAULTS} - rows == set()


def test_every_state_of_both_machines_has_a_migration_that_comes_by() -> None:
    for end, states in (("source", source_states), ("target", target_states)):
        covered = {moment.state_type for moment in MACHINES if moment.end == end}
        assert covered == set(get_args(states.State)) - {states.Done}


def test_no_step_and_no_state_is_without_a_cell_and_what_cannot_be_says_why() -> None:
    assert {cell.moment for cell in CELLS} == {*STEPS, *MACHINES}
    assert {*CELLS, *EMPTY} == set(CROSSED)
    assert all(EMPTY.values())
