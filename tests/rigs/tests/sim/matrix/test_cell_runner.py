"""The fault matrix over migration steps and states: every cell exists and passes."""

from typing import get_args

import pytest

from agent.migration import source_states, target_states
from tests.rigs.sim.faults.catalog import FAULTS
from tests.rigs.sim.faults.storage import STORAGE_FAULTS
from tests.rigs.sim.load import PURE_POST_COPY
from tests.rigs.sim.matrix.cell_runner import RECOVERY_TIMEOUT_S, CellResult, Verdict, run_cell
from tests.rigs.sim.matrix.cells import ALL_COMBINATIONS, CELLS, IMPOSSIBLE, Cell
from tests.rigs.sim.matrix.moments import STATE_MOMENTS, STEP_MOMENTS
from tests.rigs.sim.matrix.rows import ROWS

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
    """Return each step with the ALWAYS faults, and each state with one rotating fault."""
    cells = [cell for cell in CELLS if not cell.moment.end and cell.row in ALWAYS]
    for number, moment in enumerate(STATE_MOMENTS):
        can_be = [cell for cell in CELLS if cell.moment == moment]
        cells.append(can_be[number % len(can_be)])
    return cells


@pytest.fixture(scope="module")
def played() -> dict[Cell, CellResult]:
    return {
        cell: run_cell(cell, is_recorded=bool(cell.moment.end) or cell.row == JUDGED)
        for cell in sample()
    }


@pytest.mark.slow
def test_vm_runs_exactly_once_on_the_decided_node_under_every_fault(
    played: dict[Cell, CellResult],
) -> None:
    wrong = [f"{cell}: {came.reason}" for cell, came in played.items() if came.reason]

    assert not wrong, "\n".join(wrong)


@pytest.mark.slow
def test_pure_postcopy_survives_faults_from_its_empty_round_to_its_last_page() -> None:
    moments = ("source Landing", "source Listing", "source Digesting", "source Serving")
    rows = (*ALWAYS, "network: reset-connection")
    cells = [cell for cell in CELLS if str(cell.moment) in moments and cell.row in rows]

    results = [run_cell(cell, is_recorded=False, policy=PURE_POST_COPY) for cell in cells]

    assert [
        f"{cell_result.cell}: {cell_result.reason}" for cell_result in results if cell_result.reason
    ] == []
    assert {cell_result.decision for cell_result in results} == {"committed", "aborted"}


@pytest.mark.slow
def test_every_step_and_state_is_reached(played: dict[Cell, CellResult]) -> None:
    met = {cell.moment for cell, came in played.items() if came.verdict is Verdict.HOLDS}

    assert {*STEP_MOMENTS, *STATE_MOMENTS} - met == set()
    assert len([cell for cell in played if not cell.moment.end]) == len(STEP_MOMENTS) * len(ALWAYS)


@pytest.mark.slow
def test_matrix_has_both_committed_and_aborted_migrations(played: dict[Cell, CellResult]) -> None:
    """A matrix without commits, or without aborts, would test only one outcome."""
    decisions = {came.decision for came in played.values()}

    assert {"committed", "aborted"} <= decisions
    assert max(came.recovery_s for came in played.values()) <= RECOVERY_TIMEOUT_S


def test_every_fault_that_the_simulation_knows_has_a_row() -> None:
    rows = {injected.fault for injected in ROWS.values()}

    assert {*FAULTS, *STORAGE_FAULTS} - rows == set()


def test_every_source_and_target_state_is_an_injection_point() -> None:
    for end, states in (("source", source_states), ("target", target_states)):
        covered = {moment.state_type for moment in STATE_MOMENTS if moment.end == end}
        assert covered == set(get_args(states.State)) - {states.Done}


def test_every_combination_is_a_cell_or_has_a_reason_to_be_impossible() -> None:
    assert {cell.moment for cell in CELLS} == {*STEP_MOMENTS, *STATE_MOMENTS}
    assert {*CELLS, *IMPOSSIBLE} == set(ALL_COMBINATIONS)
    assert all(IMPOSSIBLE.values())
