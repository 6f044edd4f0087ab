"""Directed scenarios for what an administrator does to quorum. Each depends on one rule."""

from coordinator.membership.evicting import EvictNode
from coordinator.membership.forming import JoinNode
from coordinator.membership.pauses import PauseNode
from coordinator.membership.shutdown import StartCluster, StopCluster
from coordinator.membership.stopping import StartNode, StopNode
from coordinator.properties import SetProperty
from coordinator.quorum.force import ForceQuorum
from coordinator.quorum.reconfigure import SetQuorum, SetWeight
from coordinator.requests import Accepted
from coordinator.resources.core_groups import CLUSTER_GROUP
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup
from lab.verify.simulation.cluster import SHARE_WITNESS, WITNESS_BY_MODE, SimCluster, SimConfig
from lab.verify.simulation.cuts import Cut
from lab.verify.simulation.violation import Violation
from lab.verify.simulation.witness import witness_path
from protocol.names import QuorumMode, Timing
from protocol.windows.personalities import Personality
from tests.directed_scenarios import ONE, SPEC, THREE, TWO, VM, assert_recovers
from tests.rigs.sim.administrator import node_rows
from tests.rigs.sim.invariants import quorum
from tests.rigs.sim.invariants.stability import check_stability
from tests.rigs.sim.invariants.status import check_status, watch_vote_counts
from tests.vote_scenarios import split

TIMING = Timing(1.0, 5)
SPARE = "spare"


def lab(
    nodes,
    mode=QuorumMode.NODE_MAJORITY,
    *,
    personality="2008r2",
    vm_on=ONE,
    timing=TIMING,
    spares=(),
):
    """Return a healthy cluster with one VM. If a witness has a vote, node1 holds it."""
    names = tuple(f"node{number}" for number in range(1, nodes + 1))
    config = SimConfig(
        names, spares, mode=mode, personality=Personality(personality), timing=timing
    )
    cluster = SimCluster(7, config)
    others_cut = Cut(cluster, tuple(map(witness_path, names[1:])))
    others_cut.inject()
    cluster.start()
    cluster.run(5.0)
    others_cut.heal()
    ask(cluster, CreateVm(VM, SPEC, vm_on, start=True))
    cluster.run(15.0)
    if cluster.checker.view["votes"]["witness_votes"]:
        assert cluster.witness_holder(WITNESS_BY_MODE[mode]) == ONE
    return cluster


def ask(cluster, request):
    """Submit a request that must be accepted, and wait for that."""
    answers = []
    cluster.submit(request, answers.append)
    cluster.world.run_while(lambda: not answers, cluster.world.now + 60.0, 0.1)
    assert isinstance(answers[0], Accepted), answers
    quorum.check_response(cluster, request, answers[0])


def start_all(cluster):
    for machine in cluster.machines.values():
        machine.thaw()
        machine.start()
    cluster.run(30.0)
    ask(cluster, StartCluster())
    assert_recovers(cluster)
    return cluster


def holder_leaves(request=StopNode, mode=QuorumMode.NODE_AND_SHARE, **options):
    cluster = lab(2, mode, vm_on=TWO, **options)
    cluster.submit(request(ONE))
    quorum.check_no_guest_pauses(cluster, 60.0)
    assert not cluster.checker.is_member("node1-1")
    assert cluster.store.term == 1
    cluster.checker.expected_members.remove(ONE)
    return cluster


def former_holder_is_cut_off_in_a_handover(request=None):
    """Node1 counts the witness's vote until its hold ends, for longer than node2's grants last."""
    cluster = lab(2, QuorumMode.DISK_ONLY, vm_on=TWO)
    cuts = [split(cluster, ["node1"], ["node2"])]
    cluster.run(2.0)

    def cut_off(_before, record):
        if record.node == TWO and len(cuts) == 1:
            cuts.append(split(cluster, ["node1"], ["c1"]))
            cuts.append(Cut(cluster, (witness_path(ONE),)))
            cuts[-1].inject()

    cluster.witnesses["/disk"].on_write.append(cut_off)
    cluster.submit(request or StopNode(ONE))
    cluster.run(30.0)
    for cut in cuts:
        cut.heal()
    return start_all(cluster)


def former_holder_is_cut_off_in_a_move():
    return former_holder_is_cut_off_in_a_handover(MoveGroup(CLUSTER_GROUP, TWO))


def drain(cluster, node):
    ask(cluster, PauseNode(node, drain=True))
    world = cluster.world
    world.run_while(lambda: node_rows(cluster)[node]["draining"], world.now + 60.0, 0.001)
    assert not node_rows(cluster)[node]["draining"]


def drained_holder_is_cut_off():
    cluster = lab(2, QuorumMode.NODE_AND_SHARE, vm_on=TWO)
    drain(cluster, ONE)
    cut = split(cluster, ["node1"], ["node2", "c1"])
    quorum.check_no_guest_pauses(cluster, 30.0)
    cut.heal()
    return start_all(cluster)


def successor_reaches_the_witness_after_its_removal():
    """Node2 still has the order to take the witness, on which node1's lease now rests."""
    cluster = lab(2, QuorumMode.NODE_AND_SHARE)
    witness_cut = Cut(cluster, (witness_path(TWO),))
    witness_cut.inject()
    cluster.submit(MoveGroup(CLUSTER_GROUP, TWO))
    cluster.run(0.2)
    cut = split(cluster, ["node2"], ["node1", "c1"])
    cluster.run(12.0)
    assert not cluster.checker.is_member("node2-1")
    witness_cut.heal()
    quorum.check_no_guest_pauses(cluster, 30.0)
    cut.heal()
    return start_all(cluster)


def begin_change_of_witness(cluster):
    """Return once the nodes have probed the new witness, and before they hear of its view."""
    cluster.submit(SetQuorum(QuorumMode.NODE_AND_SHARE, SHARE_WITNESS))
    world = cluster.world
    world.run_while(lambda: cluster.checker.view["held"], world.now + 5.0, 1e-5)
    assert not cluster.checker.view["held"]


def node_hangs_in_a_change_of_witness(node=ONE):
    cluster = lab(2, QuorumMode.NODE_AND_DISK, vm_on=node)
    begin_change_of_witness(cluster)
    cluster.machines[node].freeze(with_workers=True)
    cluster.run(60.0)
    quorum.check_change_ends(cluster)
    assert cluster.checker.vms[VM]["owner"] != node
    return start_all(cluster)


def holder_is_cut_off_in_a_change_of_witness():
    """Node1 never hears of the change. It keeps the old witness, and runs its guest with it."""
    cluster = lab(2, QuorumMode.NODE_AND_DISK)
    witness = cluster.witnesses["/disk"]
    begin_change_of_witness(cluster)
    cut = split(cluster, ["node1"], ["node2", "c1"])
    quorum.check_no_guest_pauses(cluster, 60.0)
    assert not cluster.checker.view["held"]
    assert witness.record.holder == "node1-1"
    cut.heal()
    return start_all(cluster)


def last_node_drops_its_witness():
    cluster = holder_leaves(EvictNode)
    ask(cluster, SetQuorum(QuorumMode.NODE_MAJORITY, None))
    return cluster


def one_node_is_stopped_and_the_other_dies():
    cluster = lab(2, QuorumMode.NODE_AND_SHARE)
    ask(cluster, StopNode(TWO))
    cluster.run(15.0)
    cluster.machines[ONE].kill()
    check_stability(cluster, 60.0)
    check_status(cluster, 0.0)
    ask(cluster, StartNode(TWO))
    cluster.run(30.0)
    assert cluster.checker.vms[VM]["owner"] == TWO
    return start_all(cluster)


def three_nodes_reach_only_the_coordinator():
    # The owner of the VM restarts only after the split has been recorded.
    cluster = lab(3, personality="2012r2", timing=Timing(1.0, 5, grace_s=30.0))
    quorum.ViewChecker(cluster).note_links()
    cut = split(cluster, ["node1"], ["node2"], ["node3"])
    cluster.run(90.0)
    assert not cluster.checker.running()[VM]
    cut.heal()
    return start_all(cluster)


def stopped_cluster_is_turned_off_node_by_node():
    cluster = lab(3, personality="2012r2")
    quorum.ViewChecker(cluster)
    ask(cluster, StopCluster())
    for node in (THREE, TWO, ONE):
        cluster.run(20.0)
        cluster.machines[node].kill()
    cluster.machines[TWO].start()
    cluster.machines[THREE].start()
    cluster.run(30.0)
    ask(cluster, StartCluster())
    return start_all(cluster)


def quorum_is_forced_on_a_stopped_node():
    cluster = lab(3)
    ask(cluster, StopNode(THREE))
    cluster.machines[ONE].kill()
    cluster.machines[TWO].kill()
    cluster.run(15.0)
    ask(cluster, ForceQuorum((THREE,), confirmed=True))
    cluster.run(40.0)
    assert cluster.checker.running()[VM]
    ask(cluster, SetWeight(TWO, 0))
    return start_all(cluster)


def dynamic_quorum_is_turned_off():
    cluster = lab(2, personality="2012r2")
    ask(cluster, SetProperty("DynamicQuorum", 0))
    cluster.run(15.0)
    for problem in quorum.vote_problems(cluster):
        raise Violation("L19", problem)
    return cluster


def unreachable_node_is_added():
    cluster = lab(3, spares=(SPARE,))
    split(cluster, [SPARE], [ONE])
    cluster.submit(JoinNode(SPARE))
    quorum.check_no_guest_pauses(cluster, 60.0)
    if SPARE not in cluster.unjoined_nodes():
        raise Violation("I39", f"{SPARE} was added, but does not reach {ONE}")
    return cluster


def new_node_is_cut_off_after_its_probe():
    cluster = lab(1, spares=(SPARE,))
    cuts = []
    cluster.store.on_change(f"node/{SPARE}", lambda _: cuts.append(split(cluster, [SPARE], [ONE])))
    cluster.submit(JoinNode(SPARE))
    quorum.check_no_guest_pauses(cluster, 60.0)
    for cut in cuts:
        cut.heal()
    cluster.checker.expected_members.add(SPARE)
    return start_all(cluster)


def witness_keeps_the_quorum():
    cluster = lab(2, QuorumMode.NODE_AND_SHARE)
    watch_vote_counts(cluster)
    cluster.machines[TWO].kill()
    cluster.run(15.0)
    return start_all(cluster)
