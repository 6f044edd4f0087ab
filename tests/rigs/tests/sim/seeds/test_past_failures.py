"""What random seeds once found, as scenarios.

Any change to the simulation gives a seed another run. These name their faults and wait for states,
and each runs with several sets of delays, so they do not depend on the random draws.
"""

import math

import pytest

from agent.migration.source_states import Draining
from agent.policies import DEFAULT_POLICY
from agent.storage.csv.client import Phase
from coordinator.membership.forming import JoinNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.quorum.reconfigure import SetWeight
from coordinator.storage.volumes.plans import RedirectVolume
from coordinator.vms.create_request import CreateVm
from coordinator.vms.power import PauseVm, ResumeVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.cuts import Cut, isolate
from lab.verify.simulation.guest import wave_vm
from lab.verify.simulation.net import NetworkNoise
from lab.verify.simulation.storage.san import PORTALS
from lab.verify.simulation.storage.volume_operators import SETUP_TIMEOUT_S, volume_problems
from lab.verify.simulation.witness import witness_path
from protocol.names import QuorumMode, Timing, Verify
from protocol.windows.personalities import Personality
from tests.administration_scenarios import ask
from tests.rigs.sim.faults.catalog import FaultyStore, Takeover
from tests.rigs.sim.faults.storage import LosePath, PreemptKey, StallPath
from tests.rigs.sim.invariants import liveness, quorum
from tests.rigs.sim.invariants.stability import check_stability
from tests.rigs.sim.seeds.probes import PROBES
from tests.rigs.sim.seeds.releases import FIRST_SEED
from tests.rigs.sim.seeds.storage_seeds import StorageRun
from tests.support.lab.invariants_liveness import create, with_volume
from tests.vote_scenarios import split

pytestmark = pytest.mark.parametrize("seed", range(3))


def run_until(cluster, condition, within_s=60.0):
    world = cluster.world
    assert world.run_while(lambda: not condition(), world.now + within_s, step_s=0.001)


# ---- quorum and leadership


def with_vms(seed, nodes, *, grace_s=20.0, **config):
    """Return a healthy cluster with a VM on each node. If it has a witness, node1 holds it."""
    names = tuple(f"node{number}" for number in range(1, nodes + 1))
    cluster = SimCluster(seed, SimConfig(names, timing=Timing(2.0, 3, grace_s=grace_s), **config))
    others_cut = Cut(cluster, tuple(map(witness_path, names[1:])))
    others_cut.inject()
    cluster.start()
    for node in names:
        ask(cluster, CreateVm(f"vm-{node}", wave_vm(2), node, start=True))
    cluster.run(15.0)
    others_cut.heal()
    return cluster


def test_no_vm_is_placed_on_a_member_without_a_quorum(seed):
    """Node3 and node4 reach only node2. In turns, each would get VMs, turn them off and restart."""
    cluster = with_vms(seed, 4, personality=Personality.V2012)
    split(cluster, ["node3"], ["node4"])
    run_until(cluster, lambda: cluster.machines["node4"].start_count > 1)

    cluster.machines["node1"].kill()

    check_stability(cluster, watch_s=120.0, timers_s=40.0)


def test_node_that_is_added_across_a_cut_has_no_vote(seed):
    """Node1 has a lease through the witness. With node4's vote, those two would be too few."""
    cluster = with_vms(seed, 3, spares=("node4",), mode=QuorumMode.NODE_AND_DISK)
    ask(cluster, SetWeight("node2", 0))
    cluster.run(30.0)
    quorum.ViewChecker(cluster).note_links()
    split(cluster, ["node1", "node2"], ["node3"], ["node4"])
    cluster.run(40.0)

    cluster.submit(JoinNode("node4"))
    cluster.run(60.0)

    votes = cluster.store.get("view").value["held_view"]["votes"]["votes"]
    assert not dict(votes).get("node4")


def test_no_vm_is_given_to_the_last_two_nodes_while_they_are_split(seed):
    """Each would turn its guests off for lack of quorum, and restart, for ever."""
    cluster = with_vms(seed, 4, personality=Personality.V2012)
    split(cluster, ["node1", "node4"], ["node2", "node3"])
    cluster.run(3.0)
    isolate(cluster, "node2").inject()
    cluster.run(9.0)

    cluster.machines["node1"].kill()

    check_stability(cluster, watch_s=180.0)


def test_no_vm_is_given_to_split_nodes_that_have_no_grace_time(seed):
    """They would restart each time before a leader has recorded the loss of quorum."""
    cluster = with_vms(seed, 3, grace_s=0.0, mode=QuorumMode.NODE_AND_DISK)
    cluster.machines["node2"].kill()
    cluster.run(2.5)

    split(cluster, ["node1"], ["node3"])

    check_stability(cluster, watch_s=180.0)


def test_coordinator_leads_on_a_store_that_loses_half_of_its_requests(seed):
    """If one lost read made it read everything again, it would hardly ever finish."""
    cluster = with_vms(seed, 3)
    FaultyStore(cluster).inject()

    cluster.coordinators["c1"].kill()
    cluster.coordinators["c1"].start()

    run_until(cluster, lambda: cluster.core.leads, within_s=120.0)


# ---- storage


def test_switch_to_direct_io_leaves_a_silent_network(seed):
    """No guest writes, so the request for the switch is the only one that goes unanswered."""
    noise = NetworkNoise(timeout_s=math.inf)
    cluster, (owner, node, _) = with_volume(seed, networks=("lan", "csv"), network_noise=noise)
    client = cluster.machines[node].agent.disks.find_client("Volume1")
    ask(cluster, RedirectVolume("Volume1", True))
    run_until(cluster, lambda: client.machine.phase is Phase.REDIRECTED)
    Cut(cluster, ((client.network, owner, node), (client.network, node, owner))).inject()

    ask(cluster, RedirectVolume("Volume1", False))
    cluster.run(liveness.NETWORK_FAILOVER_S)

    assert client.machine.phase is Phase.DIRECT


def test_failed_write_stays_pending_through_the_pause(seed):
    """It may have reached the disk, which would then be ahead of the migrated memory."""
    cluster, (_, source, target) = with_volume(seed)
    create(cluster, "vm1", source)
    agent = cluster.machines[source].agent
    stalls = [StallPath(cluster, source, portal) for portal in range(PORTALS)]
    for stall in stalls:
        stall.inject()
    run_until(cluster, lambda: agent.vms.ledger("vm1").pending_ios)
    cluster.submit(MigrateVm("vm1", target, DEFAULT_POLICY, Verify.OFF))
    sides = agent.core.attempts.sides
    run_until(cluster, lambda: 1 in sides and isinstance(sides[1].state, Draining))

    assert PreemptKey(cluster, source).inject()
    for stall in stalls:
        cluster.world.after(0.1, stall.heal)
    run_until(cluster, lambda: cluster.checker.attempts[1]["decision"] != "open", within_s=120.0)

    assert cluster.checker.attempts[1]["decision"] == "aborted"


def test_node_may_notice_an_earlier_preemption_during_a_probe(seed):
    """Its guest is paused until the probe has begun, so no write has told it."""
    cluster, (_, node, other) = with_volume(seed)
    create(cluster, "vm1", node)
    create(cluster, "vm2", other)
    ask(cluster, PauseVm("vm2"))
    cluster.run(1.0)
    (disk,) = cluster.storage_checks.disks
    assert PreemptKey(cluster, other).inject()
    run_until(cluster, lambda: not cluster.storage_checks.has_key(disk, f"{other}-1"))
    cluster.submit(ResumeVm("vm2"))

    LosePath(cluster, node, [0]).inject()
    liveness.check_path_failover(cluster, "vm1")

    assert cluster.storage_checks.has_key(disk, f"{other}-1")


def quiet_storage_run(seed):
    """Return a storage run whose cluster is a fixed one, without operators and faults."""
    run = StorageRun(FIRST_SEED + seed)
    run.cluster = SimCluster(seed, SimConfig(luns=1))
    run.cluster.start()
    return run


def test_probe_waits_for_a_change_of_leader_to_end(seed):
    """The deposed leader still has the nodes when the probe is due, so all looks healthy."""
    run = quiet_storage_run(seed)
    run.seed = list(PROBES).index("L13")  # this probe begins with a request
    run._make_volumes()
    run.require_recovery()
    run.cluster.world.after(4.9, Takeover(run.cluster).inject)

    run.after_recovery()

    assert run.cluster.leader == "c2"
    assert run.probe == "L13"


def test_setup_outlasts_a_node_that_is_out_as_long_as_in_a_quarantine(seed):
    run = quiet_storage_run(seed)
    dropout = isolate(run.cluster, "node3")
    dropout.inject()
    run.cluster.world.after(2 * SETUP_TIMEOUT_S, dropout.heal)

    run._make_volumes()

    assert volume_problems(run.cluster) == []
