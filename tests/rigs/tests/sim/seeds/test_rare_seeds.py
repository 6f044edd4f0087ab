"""Rare fault sequences: the cluster survives each, and each exercises one safety rule."""

from collections.abc import Callable
from contextlib import AbstractContextManager

import pytest

from tests import mutants
from tests.rigs.sim.seeds import rare_sequences
from tests.rigs.sim.seeds.rare_seeds import PROFILE
from tests.rigs.sim.seeds.rare_sequences import SEQUENCES, FaultSequence

SEEDS = range(2 * len(SEQUENCES))
TRIES = 12
SHOWN: dict[Callable[[], AbstractContextManager[None]], FaultSequence] = {
    mutants.take_a_lost_state_for_a_first_life: rare_sequences.grantor_restarts,
    mutants.decide_on_after_changed_votes: rare_sequences.grantor_dies_as_nodes_join,
    mutants.forget_longer_promises: rare_sequences.leases_are_shortened,
    mutants.count_the_lease_from_the_answer: rare_sequences.heartbeat_replies_are_delayed,
    mutants.forget_what_the_witness_remembers: rare_sequences.minority_takes_over,
    mutants.commit_without_comparing_the_view: rare_sequences.target_leaves_during_commit,
    mutants.tell_of_a_death_after_the_end: rare_sequences.restart_during_cleanup,
}


@pytest.mark.parametrize("seed", SEEDS)
def test_every_rare_fault_sequence_passes(seed: int) -> None:
    assert PROFILE.run_seed(seed).failure == ""


def test_every_rare_fault_sequence_has_a_mutant() -> None:
    assert set(SHOWN.values()) == set(SEQUENCES)


@pytest.mark.parametrize(
    ("mutant", "order"), SHOWN.items(), ids=lambda value: getattr(value, "__name__", value)
)
def test_rare_fault_sequence_catches_its_mutant(
    mutant: Callable[[], AbstractContextManager[None]], order: FaultSequence
) -> None:
    first = list(SEQUENCES).index(order)
    with mutant():
        failures = (
            PROFILE.run_seed(first + turn * len(SEQUENCES)).failure for turn in range(TRIES)
        )

        assert "Violation" in next(filter(None, failures), "")
