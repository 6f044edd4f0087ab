"""Mutation tests: each scenario must fail with its mutant and pass without it."""

from collections.abc import Callable
from contextlib import AbstractContextManager

import pytest

from lab.verify.matrix.cells import Cell
from lab.verify.matrix.moments import Moment
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.invariants.votes import Violation
from tests import drills, hunting, mutants, vote_drills

Drill = Callable[[], SimCluster]
Mutant = Callable[[], AbstractContextManager[None]]

PAIRS: list[tuple[Mutant, Drill]] = [
    (mutants.drop_a_dirty_page, drills.migration),
    (mutants.copy_before_protecting, drills.migration),
    (mutants.resume_the_source_after_the_commit, drills.migration),
    (mutants.forget_processors, drills.migration_to_an_older_processor),
    (mutants.keep_the_throttle, drills.throttled_and_cancelled),
    (mutants.skip_the_epoch_check, drills.stale_start),
    (mutants.count_the_lease_from_the_answer, drills.delayed_heartbeat_replies),
    (mutants.let_a_worker_outlive_its_lease, drills.owner_cut_off),
    (mutants.let_a_restarted_peer_support_at_once, drills.grantor_restarts),
    (mutants.take_a_lost_state_for_a_first_life, drills.grantor_loses_its_state),
    (mutants.acknowledge_a_view_before_promises_ran_out, drills.grantor_loses_the_route),
    (mutants.abort_by_a_read, drills.commit_gets_lost),
    (mutants.skip_the_term_guard, drills.old_leader_wakes),
    (mutants.commit_without_comparing_the_view, drills.target_leaves_during_commit),
    (mutants.admit_two_migrations, drills.two_migrations_of_one_node),
    (mutants.tell_of_a_death_after_the_end, drills.restart_during_cleanup),
    (mutants.leave_a_fork_to_itself, drills.stop_during_fork),
    (mutants.decide_on_after_changed_votes, drills.grantor_dies_as_nodes_join),
    (mutants.take_a_witness_at_once, vote_drills.holder_on_the_other_side),
    (mutants.forget_what_the_witness_remembers, vote_drills.holder_of_an_older_view),
    (mutants.count_the_witness_twice, vote_drills.holder_alone_with_the_coordinator),
    (mutants.ask_the_new_votes_only, vote_drills.quorum_changes_during_partition),
    (mutants.forget_longer_promises, drills.leases_are_shortened),
    (mutants.keep_guests_without_quorum_for_good, vote_drills.grace_period_expires),
]


@pytest.mark.parametrize(("mutant", "drill"), PAIRS, ids=lambda call: call.__name__)
def test_scenario_catches_its_mutant(mutant: Mutant, drill: Drill) -> None:
    with mutant(), pytest.raises(Violation):
        drill()


@pytest.mark.parametrize(
    "drill", dict.fromkeys(drill for _, drill in PAIRS), ids=lambda call: call.__name__
)
def test_scenario_passes_without_its_mutant(drill: Drill) -> None:
    assert drill().checker.problems() == []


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
def test_undirected_search_detects_the_mutant(mutant: Mutant) -> None:
    found = hunting.hunt(mutant)

    assert found is not None
    assert found.message


def test_matrix_catches_a_source_that_resumes_after_requesting_commit() -> None:
    moment = Moment("Deciding", "source")
    story = hunting.cell(Cell(moment, "coordinator: kill-coordinator, 9 s"))

    assert not story.run()
    with mutants.guess_what_was_decided():
        assert "has requested the commit" in story.run()
