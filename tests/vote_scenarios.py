"""Directed scenarios for votes and the witness.

Each depends on one safety rule and raises `Violation` if that rule is broken.
"""

from coordinator.quorum.reconfigure import SetQuorum
from coordinator.store.interface import Row
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.cluster import DISK_WITNESS, SimCluster, SimConfig
from lab.verify.simulation.cuts import Cut
from lab.verify.simulation.net import cuts_between
from lab.verify.simulation.violation import Violation
from lab.verify.simulation.witness import witness_path
from protocol.names import NodeName, QuorumMode, Timing, VmName
from tests.directed_scenarios import ONE, SPEC, THREE, TWO, VM, assert_recovers, stop_and_start_all
from tests.rigs.sim.faults.catalog import cut_from_coordinators
from tests.rigs.sim.invariants.stability import check_stability


def split(cluster: SimCluster, *groups: list[str]) -> Cut:
    """Partition the hosts into `groups`, and return the active cut."""
    pairs = sorted(cuts_between(*groups))
    cut = Cut(cluster, tuple((net, *pair) for net in cluster.networks for pair in pairs))
    cut.inject()
    return cut


def voting_lab(nodes: int, mode: QuorumMode, grace_s: float = 200.0) -> SimCluster:
    """Return a healthy cluster in which node1 has the VM, and the witness if `mode` has one."""
    names = tuple(f"node{number}" for number in range(1, nodes + 1))
    timing = Timing(1.0, 5, grace_s=grace_s)
    cluster = SimCluster(7, SimConfig(nodes=names, mode=mode, timing=timing))
    cluster.start()
    cluster.submit(CreateVm(VM, SPEC, ONE, start=True))
    cluster.run(25.0)
    assert_recovers(cluster, 10.0)
    return cluster


def holder_on_the_other_side() -> SimCluster:
    """An even split in which both halves reach the witness.

    The holder keeps it, and the other half must wait.
    """
    return _split_evenly(voting_lab(4, QuorumMode.NODE_AND_DISK))


def holder_on_the_other_side_after_a_full_stop() -> SimCluster:
    """Only a holder from before the stop need not be waited for."""
    cluster = voting_lab(4, QuorumMode.NODE_AND_DISK)
    stop_and_start_all(cluster)
    cluster.run(25.0)
    assert_recovers(cluster)
    return _split_evenly(cluster)


def _split_evenly(cluster: SimCluster) -> SimCluster:
    cut = split(cluster, ["node1", "node2"], ["node3", "node4", "c1"])
    cluster.run(40.0)
    cut.heal()
    assert_recovers(cluster)
    return cluster


def holder_of_an_older_view() -> SimCluster:
    """Node1 misses the view in which its VM fails over to node2.

    Then it is the only node that reaches the witness.
    """
    cluster = voting_lab(2, QuorumMode.NODE_AND_SHARE)
    cuts = [split(cluster, ["node1"], ["node2", "c1"]), Cut(cluster, (witness_path(ONE),))]
    cuts[1].inject()
    cluster.run(40.0)
    assert cluster.checker.vms[VM]["owner"] == TWO, (
        "the scenario did not happen: the VM did not fail over"
    )
    cluster.machines[TWO].kill()
    cuts.pop().heal()
    cluster.run(60.0)
    for cut in cuts:
        cut.heal()
    cluster.machines[TWO].start()
    assert_recovers(cluster)
    return cluster


def holder_alone_with_the_coordinator() -> SimCluster:
    """One node and the witness have two of five votes, which is not a quorum."""
    cluster = voting_lab(4, QuorumMode.NODE_AND_DISK)
    cut = split(cluster, ["node1", "c1"], ["node2", "node3", "node4"])
    cluster.run(40.0)
    cut.heal()
    assert_recovers(cluster)
    return cluster


def quorum_changes_during_partition() -> SimCluster:
    """Three of four nodes are cut from the coordinator while the quorum mode changes to
    disk-only.
    """
    cluster = voting_lab(4, QuorumMode.NODE_AND_DISK)
    cuts = [cut_from_coordinators(cluster, node) for node in (TWO, THREE, NodeName("node4"))]

    def proposed(row: Row) -> None:
        if row.value is not None and not row.value["held"] and not cuts[0].before:
            for cut in cuts:
                cut.inject()
                cut.before += 1
            unsubscribe()

    unsubscribe = cluster.store.on_change("view", proposed)
    cluster.submit(SetQuorum(QuorumMode.DISK_ONLY, DISK_WITNESS))
    cluster.run(30.0)
    for cut in cuts:
        cut.heal()
    assert_recovers(cluster)
    return cluster


def grace_period_expires() -> SimCluster:
    """A node without a lease must have ended its guests when the grace period expires."""
    cluster = voting_lab(3, QuorumMode.NODE_MAJORITY, grace_s=10.0)
    cut = split(cluster, ["node1"], ["node2", "node3", "c1"])
    cluster.run(5.0 + 10.0 + 5.0)
    left = [worker.vm for worker in cluster.machines[ONE].workers]
    if left:
        raise Violation("L9", f"{left} are still on node1 after the grace period")
    cut.heal()
    assert_recovers(cluster)
    return cluster


def guest_of(cluster: SimCluster):
    (worker,) = cluster.machines[ONE].workers
    return worker


def stall_machine(cluster: SimCluster, stall_s: float, apart_s: float) -> None:
    """Freeze every process, and resume them `apart_s` after each other."""
    for machine in cluster.machines.values():
        machine.freeze(with_workers=True)
    for coordinator in cluster.coordinators.values():
        coordinator.freeze()
    cluster.run(stall_s)
    for part in (*cluster.machines.values(), *cluster.coordinators.values()):
        part.thaw()
        cluster.run(apart_s)


def whole_machine_stalls(
    nodes: int = 2, mode: QuorumMode = QuorumMode.NODE_MAJORITY, apart_s: float = 1.5
) -> SimCluster:
    """Stalls that end before, at and after the end of the lease and of the wait for a witness."""
    cluster = voting_lab(nodes, mode, grace_s=0.0)
    guest = guest_of(cluster)
    for stall_s in (2.0, 4.0, 5.0, 5.5, 6.0, 6.5, 7.0, 30.0, 31.0, 32.0, 600.0):
        stall_machine(cluster, stall_s, apart_s)
        cluster.run(15.3)
        if not guest.alive:
            raise Violation("I41", f"a stall of the whole machine for {stall_s} s ended the guest")
    assert_recovers(cluster)
    return cluster


def one_of_two_nodes_hangs(hang_s: float = 8.0, has_other_guest: bool = False) -> SimCluster:
    """Both nodes lose quorum, although the one that hung could get a lease as soon as it runs."""
    cluster = voting_lab(2, QuorumMode.NODE_MAJORITY, grace_s=0.0)
    if has_other_guest:
        cluster.submit(CreateVm(VmName("other"), SPEC, TWO, start=True))
        cluster.run(5.0)
    guest = guest_of(cluster)
    cluster.machines[ONE].freeze(with_workers=True)
    cluster.run(hang_s)
    cluster.machines[ONE].thaw()
    assert_recovers(cluster)
    if guest.alive:
        raise Violation("L9", "the guest of the node that hung outlived the loss of quorum")
    return cluster


def lasting_split() -> SimCluster:
    """Two nodes reach the coordinator and the witness, but not each other, for minutes."""
    cluster = voting_lab(2, QuorumMode.NODE_AND_SHARE, grace_s=0.0)
    cut = split(cluster, [ONE], [TWO])
    check_stability(cluster, watch_s=120.0)
    cut.heal()
    assert_recovers(cluster, 20.0)
    return cluster
