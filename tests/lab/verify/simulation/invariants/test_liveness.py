"""The simulated cluster recovers from single failures; each liveness check catches its mutant."""

import math

import pytest

from agent.storage.csv.silence import SilenceDetector
from agent.storage.iscsi.multipath import Paths
from agent.storage.machine import Storage
from coordinator.groups import ownership, placement, placement_rules
from coordinator.groups.placement_rules import Obstacle, Rule
from coordinator.membership.pauses import PauseNode
from coordinator.requests import Declined
from coordinator.vms.group_operations import MoveGroup, MoveType
from lab.verify.simulation.net import NetworkNoise
from lab.verify.simulation.violation import Violation
from protocol.error_codes import ErrorCode
from tests.mutants import instead
from tests.rigs.sim.faults.storage import LosePath, PreemptKey
from tests.rigs.sim.invariants import liveness
from tests.rigs.sim.seeds.probes import PROBES
from tests.rigs.sim.seeds.storage_seeds import PROFILE
from tests.support.lab.invariants_liveness import ask, create, with_volume


def csv_network_is_cut(seed):
    """TCP never times out, as behind the lab's relay."""
    noise = NetworkNoise(timeout_s=math.inf)
    cluster, (owner, node, _) = with_volume(seed, networks=("lan", "csv"), network_noise=noise)
    create(cluster, "vm1", node)
    LosePath(cluster, node).inject()
    cluster.run(5.0)
    (client,) = cluster.machines[node].agent.disks.clients.values()
    network = client.network
    cluster.net.cut((network, owner, node))
    cluster.net.cut((network, node, owner))
    liveness.check_io_continues(cluster, "vm1")
    return cluster


def volume_owner_dies(seed):
    """The preferred node does not take the volume over, so it reconnects later."""
    cluster, (owner, _, last) = with_volume(seed)
    create(cluster, "vm1", owner, PreferredOwners=(owner, last))
    cluster.machines[owner].kill()
    liveness.check_failover(cluster, "vm1", last)
    cluster.machines[owner].start()
    return cluster


def volume_owner_dies_with_anti_affinity(seed):
    cluster, (owner, heir, last) = with_volume(seed)
    create(cluster, "vm1", owner, AntiAffinityClassNames=("db",))
    create(cluster, "vm2", heir, AntiAffinityClassNames=("db",))
    cluster.machines[owner].kill()
    liveness.check_failover(cluster, "vm1", last)
    cluster.machines[owner].start()
    return cluster


def move_to_an_anti_affinity_peer(seed):
    cluster, (first, second, _) = with_volume(seed)
    create(cluster, "vm1", first, AntiAffinityClassNames=("db",))
    create(cluster, "vm2", second, AntiAffinityClassNames=("db",))
    ask(cluster, MoveGroup("vm1", second))
    liveness.check_move(cluster, "vm1", second)
    return cluster


def key_is_preempted(seed):
    """Twice in one incarnation. The seed decides whether the node owns the volume."""
    cluster, nodes = with_volume(seed)
    node = nodes[seed % 2]
    create(cluster, "vm1", node)
    for _ in range(2):
        assert PreemptKey(cluster, node).inject()
        liveness.check_disks_regained(cluster, node)
        assert cluster.settle(30.0) == []
        if cluster.checker.vms["vm1"]["owner"] != node:
            ask(cluster, MoveGroup("vm1", node))
            liveness.check_move(cluster, "vm1", node)
        cluster.run(3.0)
        liveness.check_io_continues(cluster, "vm1")
    return cluster


def trust_a_silent_connection():
    return instead(SilenceDetector, "is_dead_after", lambda _: lambda *_, **__: False)


def place_on_the_first_node_that_reconnects():
    return instead(ownership, "awaits_best_node", lambda _: lambda *_: False)


def apply_anti_affinity_to_moves():
    def avoids_its_class(need, node):
        candidates = placement.Candidates(need.state, need.vm, need.arrival)
        if need.group.move_to != node or not candidates._shares_a_class(node):
            return None
        refusal = Declined(ErrorCode.NO_OTHER_OWNER, "The target has a group of its class.")
        return Obstacle(refusal, "has a group of its class", "move that group")

    return instead(placement_rules, "RULES", lambda rules: (*rules, Rule(avoids_its_class)))


def never_register_after_a_loss():
    return instead(Storage, "_end_loss", lambda _: lambda *_: None)


def never_settle_through_the_other_path():
    return instead(Paths, "next_to_settle", lambda _: lambda _: None)


def give_no_reason_for_a_missed_target():
    return instead(ownership, "placement_reason", lambda _: lambda *_: "")


CASES = [
    (csv_network_is_cut, trust_a_silent_connection, "L11"),
    (volume_owner_dies, place_on_the_first_node_that_reconnects, "L12"),
    (volume_owner_dies_with_anti_affinity, place_on_the_first_node_that_reconnects, "L12"),
    (move_to_an_anti_affinity_peer, apply_anti_affinity_to_moves, "L13"),
    (key_is_preempted, never_register_after_a_loss, "L14"),
]
SEEDS = range(4)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("scenario", [case[0] for case in CASES])
def test_cluster_recovers_from_a_single_failure(scenario, seed):
    cluster = scenario(seed)

    assert cluster.settle(60.0) == []
    cluster.storage_checks.check_durability()
    cluster.disk_history.check()


@pytest.mark.parametrize(("scenario", "mutant", "invariant"), CASES)
def test_mutant_is_caught(scenario, mutant, invariant):
    with mutant(), pytest.raises(Violation) as caught:
        list(map(scenario, SEEDS))

    assert caught.value.invariant == invariant


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "invariant"),
    [
        (trust_a_silent_connection, "L11"),
        (place_on_the_first_node_that_reconnects, "L12"),
        (apply_anti_affinity_to_moves, "L13"),
        (never_register_after_a_loss, "L14"),
        (never_settle_through_the_other_path, "L15"),
    ],
)
def test_storage_seeds_catch_mutant(mutant, invariant):
    """Only the seeds that try this invariant's probe first are run, until one fails."""
    seeds = range(list(PROBES).index(invariant), 100, len(PROBES))

    with mutant():
        assert any(f"({invariant})" in PROFILE.run_seed(seed).failure for seed in seeds)


def test_path_failover_must_not_change_a_key():
    """The key is that of another node, so the guest's writes continue."""
    cluster, (_, node, other) = with_volume(0)
    create(cluster, "vm1", node)
    create(cluster, "vm2", other)
    cluster.world.after(0.5, PreemptKey(cluster, other).inject)

    with pytest.raises(Violation, match="losing one path changed"):
        liveness.check_path_failover(cluster, "vm1")


def target_is_paused_during_move():
    cluster, (_, source, target) = with_volume(0)
    create(cluster, "vm1", source)
    ask(cluster, MoveGroup("vm1", target, MoveType.TURN_OFF))
    ask(cluster, PauseNode(target, drain=False))
    assert cluster.settle(60.0) == []
    return cluster


def test_move_that_misses_its_target_must_log_a_reason():
    target_is_paused_during_move().checker.moves.check()

    with give_no_reason_for_a_missed_target(), pytest.raises(Violation, match="L13"):
        target_is_paused_during_move().checker.moves.check()


def test_failover_does_not_wait_for_a_preferred_node_that_never_reconnects():
    cluster, (owner, heir, last) = with_volume(0)
    create(cluster, "vm1", owner, PreferredOwners=(owner, last))
    (client,) = cluster.machines[last].agent.disks.clients.values()
    cluster.machines[owner].kill()

    with instead(client, "on_owner_connected", lambda _: lambda *_: None):
        liveness.check_failover(cluster, "vm1", heir)

    assert cluster.checker.vms["vm1"]["live"]
