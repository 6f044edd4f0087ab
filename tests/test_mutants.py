"""Mutation tests: each scenario must fail with its mutant and pass without it."""

from collections.abc import Callable
from contextlib import AbstractContextManager

import pytest

from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.violation import Violation
from tests import administration_scenarios as administration
from tests import (
    directed_scenarios,
    hunting,
    isolation_scenarios,
    mutants,
    postcopy_scenarios,
    vote_scenarios,
)
from tests.rigs.sim.matrix.cells import Cell
from tests.rigs.sim.matrix.moments import Moment

Scenario = Callable[[], SimCluster]
Mutant = Callable[[], AbstractContextManager[None]]

PAIRS: list[tuple[Mutant, Scenario]] = [
    (mutants.drop_a_dirty_page, directed_scenarios.migration),
    (mutants.copy_before_protecting, directed_scenarios.migration),
    (mutants.resume_the_source_after_the_commit, directed_scenarios.migration),
    (mutants.send_a_page_over_another_stream, directed_scenarios.overlapping_rounds),
    (mutants.forget_the_round_after_the_lost_one, directed_scenarios.reset_with_a_round_in_flight),
    (mutants.keep_deltas_over_a_reconnect, directed_scenarios.reset_with_a_round_in_flight),
    (mutants.forget_processors, directed_scenarios.migration_to_an_older_processor),
    (mutants.keep_the_throttle, directed_scenarios.throttled_and_cancelled),
    (mutants.skip_the_epoch_check, directed_scenarios.stale_start),
    (mutants.count_the_lease_from_the_answer, directed_scenarios.delayed_heartbeat_replies),
    (mutants.let_a_worker_outlive_its_lease, directed_scenarios.owner_cut_off),
    (mutants.let_a_restarted_peer_support_at_once, directed_scenarios.grantor_restarts),
    (mutants.take_a_lost_state_for_a_first_life, directed_scenarios.grantor_loses_its_state),
    (
        mutants.acknowledge_a_view_before_promises_ran_out,
        directed_scenarios.grantor_loses_the_route,
    ),
    (mutants.abort_by_a_read, directed_scenarios.commit_gets_lost),
    (mutants.skip_the_term_guard, directed_scenarios.old_leader_wakes),
    (mutants.commit_without_comparing_the_view, directed_scenarios.target_leaves_during_commit),
    (mutants.admit_two_migrations, directed_scenarios.two_migrations_of_one_node),
    (mutants.tell_of_a_death_after_the_end, directed_scenarios.restart_during_cleanup),
    (mutants.leave_a_fork_to_itself, directed_scenarios.stop_during_fork),
    (mutants.decide_on_after_changed_votes, directed_scenarios.grantor_dies_as_nodes_join),
    (mutants.take_a_witness_at_once, vote_scenarios.holder_on_the_other_side),
    (mutants.forget_what_the_witness_remembers, vote_scenarios.holder_of_an_older_view),
    (mutants.count_the_witness_twice, vote_scenarios.holder_alone_with_the_coordinator),
    (mutants.ask_the_new_votes_only, vote_scenarios.quorum_changes_during_partition),
    (mutants.admit_a_node_without_a_probe, vote_scenarios.lasting_split),
    (mutants.hand_no_witness_over, administration.holder_leaves),
    (
        mutants.acknowledge_at_once_after_a_handover,
        administration.former_holder_is_cut_off_in_a_handover,
    ),
    (
        mutants.acknowledge_at_once_after_a_handover,
        administration.former_holder_is_cut_off_in_a_move,
    ),
    (mutants.leave_the_witness_on_a_drained_node, administration.drained_holder_is_cut_off),
    (
        mutants.hand_the_witness_to_a_removed_node,
        administration.successor_reaches_the_witness_after_its_removal,
    ),
    (mutants.retire_a_held_witness, administration.holder_is_cut_off_in_a_change_of_witness),
    (mutants.retire_no_witness, administration.node_hangs_in_a_change_of_witness),
    (
        mutants.resign_when_the_witness_is_released,
        administration.one_node_is_stopped_and_the_other_dies,
    ),
    (mutants.count_votes_over_control_links, administration.three_nodes_reach_only_the_coordinator),
    (
        mutants.adjust_the_votes_of_a_stopped_cluster,
        administration.stopped_cluster_is_turned_off_node_by_node,
    ),
    (mutants.add_a_node_whatever_its_probe_found, administration.unreachable_node_is_added),
    (mutants.give_a_new_node_its_vote_at_once, administration.new_node_is_cut_off_after_its_probe),
    (mutants.leave_the_witness_out_of_the_verdict, administration.witness_keeps_the_quorum),
    (mutants.adjust_only_dynamic_votes, administration.dynamic_quorum_is_turned_off),
    (
        mutants.force_quorum_without_starting_the_service,
        administration.quorum_is_forced_on_a_stopped_node,
    ),
    (mutants.forget_longer_promises, directed_scenarios.leases_are_shortened),
    (mutants.keep_the_mark_of_a_full_stop, directed_scenarios.grantor_restarts_after_a_full_stop),
    (
        mutants.take_every_holder_for_ended,
        vote_scenarios.holder_on_the_other_side_after_a_full_stop,
    ),
    (mutants.take_some_nodes_for_all, directed_scenarios.grantor_is_taken_for_the_whole_cluster),
    (mutants.keep_guests_without_quorum_for_good, vote_scenarios.grace_period_expires),
    (mutants.take_a_stall_for_the_silence_of_peers, vote_scenarios.whole_machine_stalls),
    (mutants.take_a_hang_for_a_stall_of_the_machine, vote_scenarios.one_of_two_nodes_hangs),
    (mutants.resume_kept_guests_with_the_next_lease, isolation_scenarios.node_returns_in_time),
    (mutants.resume_a_stale_kept_guest, isolation_scenarios.node_returns_too_late),
    (
        mutants.keep_a_guest_that_lacks_pages,
        isolation_scenarios.target_drops_out_with_pages_missing,
    ),
    (mutants.trust_an_open_post_copy_connection, postcopy_scenarios.source_freezes_for_good),
    (mutants.serve_a_silent_target, postcopy_scenarios.target_freezes_for_good),
]


@pytest.mark.parametrize(("mutant", "scenario"), PAIRS, ids=lambda call: call.__name__)
def test_scenario_catches_its_mutant(mutant: Mutant, scenario: Scenario) -> None:
    with mutant(), pytest.raises(Violation):
        scenario()


@pytest.mark.parametrize(
    "scenario", dict.fromkeys(scenario for _, scenario in PAIRS), ids=lambda call: call.__name__
)
def test_scenario_passes_without_its_mutant(scenario: Scenario) -> None:
    assert scenario().checker.problems() == []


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
    outcome = hunting.hunt(mutant)

    assert outcome is not None
    assert outcome.message


def test_matrix_catches_a_source_that_resumes_after_requesting_commit() -> None:
    moment = Moment("Deciding", "source")
    case = hunting.cell(Cell(moment, "coordinator: kill-coordinator, 9 s"))

    assert not case.run()
    with mutants.guess_what_was_decided():
        assert "has requested the commit" in case.run()
