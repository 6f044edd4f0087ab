"""The seeds that hold their faults, and the invariant that they check."""

import pytest

from coordinator.resources.control import FailResource
from lab.verify.simulation.violation import Violation
from protocol.names import QuorumMode, WitnessKind
from protocol.windows.personalities import Personality
from tests import mutants
from tests.directed_scenarios import VM
from tests.rigs.sim.invariants.stability import check_stability
from tests.rigs.sim.seed_pool import has_passed
from tests.rigs.sim.seeds.lasting_seeds import PROFILE, SETUPS, WATCH_S, random_config
from tests.vote_scenarios import voting_lab

ONE_CYCLE = range(len(SETUPS))


def test_one_cycle_has_every_personality_with_every_mode_and_all_kinds_of_witness():
    configs = [random_config(seed) for seed in ONE_CYCLE]

    pairs = {(config.personality, config.mode) for config in configs}
    assert len(pairs) == len(Personality) * len(QuorumMode)
    assert {config.witness.kind for config in configs if config.witness} == set(WitnessKind)


def test_late_restart_of_a_vm_is_a_violation():
    cluster = voting_lab(2, QuorumMode.NODE_MAJORITY, grace_s=0.0)
    cluster.world.after(60.0, cluster.submit, FailResource(f"Virtual Machine {VM}"))

    with pytest.raises(Violation, match=f"boots of {VM} went from 1 to 2"):
        check_stability(cluster, watch_s=60.0)


@pytest.mark.slow
def test_seeds_pass_and_reach_preemption_and_balancing():
    reports = [PROFILE.run_seed(seed) for seed in ONE_CYCLE]

    assert {report.seed: report.failure for report in reports if not has_passed(report)} == {}
    assert min(report.stats.held_s for report in reports) > WATCH_S
    assert sum(report.stats.preemptions > 0 for report in reports) >= 5
    assert sum(report.stats.balanced_nodes > 0 for report in reports) >= 5


@pytest.mark.slow
def test_seeds_catch_admission_without_a_probe():
    with mutants.admit_a_node_without_a_probe():
        assert any("(L16)" in PROFILE.run_seed(seed).failure for seed in ONE_CYCLE)
