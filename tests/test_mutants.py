"""Mutation tests: each scenario must fail with its mutant and pass without it."""

from collections.abc import Callable
from contextlib import AbstractContextManager

import pytest

from lab.matrix.cells import Cell
from lab.matrix.moments import Moment
from lab.simulation.cluster import SimCluster
from lab.simulation.invariants.votes import Violation
from tests import drills, hunting, mutants, vote_drills

Drill = Callable[[], SimCluster]
Mutant = Callable[[], AbstractContextManager[None]]

PAIRS: list[tuple[Mutant, Drill]] = [
    (mutants.drop_a_dirty_page, drills.migration),
    (mutants.copy_before_protecting, drills.migration),
    (mutants.resume_the_source_after_the_commit, drills.migration),
    (mutants.forget_processors, drills.migration_to_an_older_processor),
    (mutants.keep_the_throttle, drills.slowed_and_cancelled),
    (mutants.skip_the_epoch_check, drills.stale_start),
    (mutants.count_the_lease_from_the_answer, drills.late_answers),
    (mutants.let_a_worker_outlive_its_lease, drills.owner_cut_off),
    (mutants.let_a_restarted_peer_support_at_once, drills.promiser_restarts),
    (mutants.take_a_lost_state_for_a_first_life, drills.promiser_loses_its_state),
    (mutants.acknowledge_a_view_before_promises_ran_out, drills.promiser_loses_the_route),
    (mutants.abort_by_a_read, drills.commit_gets_lost),
    (mutants.skip_the_term_guard, drills.old_leader_wakes),
    (mutants.commit_without_comparing_the_view, drills.target_leaves_while_the_consent_travels),
    (mutants.admit_two_migrations, drills.two_migrations_of_one_node),
    (mutants.tell_of_a_death_after_the_end, drills.restarted_while_it_is_buried),
    (mutants.leave_a_fork_to_itself, drills.stopped_while_it_is_forked),
    (mutants.decide_on_after_changed_votes, drills.two_nodes_join_and_a_promiser_dies),
    (mutants.take_a_witness_at_once, vote_drills.holder_on_the_other_side),
    (mutants.forget_what_the_witness_remembers, vote_drills.holder_of_an_older_view),
    (mutants.count_the_witness_twice, vote_drills.holder_alone_with_the_coordinator),
    (mutants.ask_the_new_votes_only, vote_drills.votes_change_before_few),
    (mutants.forget_longer_promises, drills.clocks_are_turned_down),
    (mutants.keep_guests_without_quorum_for_good, vote_drills.grace_time_is_over),
]


@pytest.mark.parametrize(("mutant", "drill"), PAIRS, ids=lambda call: call.__name__)
def test_a_broken_rule_is_caught(mutant: Mutant, drill: Drill) -> None:
    with mutant(), pytest.raises(Violation):
        drill()


@pytest.mark.parametrize(
    "drill", dict.fromkeys(drill for _, drill in PAIRS), ids=lambda call: call.__name__
)
def test_the_same_story_is_green_without_a_mutant(drill: Drill) -> None:
    assert drill().checker.complaints() == []


@pytest.mark.parametrize(
    "mutant",
    [
        mutants.take_half_for_a_quorum,
        mutants.consent_before_the_target_has_it,
        mutants.answer_before_it_is_safe,
        mutants.give_a_disk_away_without_a_fence,
    ],
    ids=lambda call: call.__name__,
)
@pytest.mark.slow
def test_who_does_not_know_what_is_broken_finds_it_soon(mutant: Mutant) -> None:
    found = hunting.hunt(mutant)

    assert found is not None
    assert found.why


def test_the_matrix_shows_a_source_that_guesses_what_was_decided() -> None:
    moment = Moment("Deciding", "source")
    story = hunting.cell(Cell(moment, "coordinator: kill-coordinator, 9 s"))

    assert not story.play()
    with mutants.guess_what_was_decided():
        assert "has requested the commit" in story.play()
