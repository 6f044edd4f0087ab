"""Fault sequences that random injection hardly ever produces. Each leads to a state in which an
invariant depends on a single node.

A sequence is a generator that injects faults into a healthy cluster and yields the seconds to run
before its next step. The seed chooses the victims, durations and variants.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from random import Random

from agent.actions import NodeRecord
from agent.policies import DEFAULT_POLICY
from coordinator.membership.forming import JoinNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperties
from coordinator.requests import Accepted, Response
from coordinator.store.interface import Txn
from coordinator.vms.lifecycle import StartVm, StopVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.cuts import Cut, cut_between, drop_outbound, isolate, paths_between
from lab.verify.simulation.store import Outcome
from lab.verify.simulation.witness import witness_path
from protocol.names import AttemptId, NodeName, QuorumMode, Step, Timing, Verify, VmName
from tests.rigs.sim.faults.catalog import cut_from_coordinators

VM = VmName("vm1")
SHORT_LEASES, LONG_LEASES = Timing(2.0, 3, grace_s=200.0), Timing(2.0, 12, grace_s=200.0)
SHORT_THRESHOLD = SHORT_LEASES.threshold


@dataclass
class FaultContext:
    """The cluster that a sequence acts on. The VM is on `node`; `others` are in random order."""

    cluster: SimCluster
    random: Random
    node: NodeName
    others: list[NodeName]
    cuts: list[Cut] = field(default_factory=list)

    def cut(self, *cuts: Cut) -> None:
        for cut in cuts:
            cut.inject()
        self.cuts += cuts

    def heal(self, *cuts: Cut) -> None:
        for cut in cuts or tuple(self.cuts):
            cut.heal()
            self.cuts.remove(cut)

    def kill(self, nodes: Iterable[NodeName], *, with_state: bool = False) -> None:
        for node in nodes:
            self.cluster.machines[node].kill()
            if with_state:
                self.cluster.machines[node].disk = NodeRecord()

    def start(self, nodes: Iterable[NodeName]) -> None:
        for node in nodes:
            self.cluster.machines[node].start()

    def depend_on_one_peer(self) -> float:
        """Cut `node` off from the coordinator and from all members but `others[0]`.

        Return a wait after which its lease depends on that peer alone and no regroup has finished.
        """
        paths = (cut_between(self.cluster, self.node, other) for other in self.others[1:])
        self.cut(cut_from_coordinators(self.cluster, self.node), *paths)
        return self.cluster.config.timing.grant_s + self.random.uniform(1.0, 4.0)


FaultSequence = Callable[[FaultContext], Iterator[float]]


def grantor_restarts(context: FaultContext) -> Iterator[float]:
    """The only peer that grants the node's lease restarts at once, possibly without its state, and
    is cut off from the node. The grants that the peer received are older than those that it gave.
    """
    random, (peer, *others) = context.random, context.others
    yield context.depend_on_one_peer()
    outbound_cut = Cut(context.cluster, paths_between(context.cluster, [peer], others))
    context.cut(outbound_cut)
    yield random.uniform(2.0, 5.0)
    context.heal(outbound_cut)
    context.kill([peer], with_state=random.random() < 0.5)
    context.cut(cut_between(context.cluster, context.node, peer))
    yield random.uniform(0.1, 0.6)
    context.start([peer])
    yield 50.0


def grantor_dies_as_nodes_join(context: FaultContext) -> Iterator[float]:
    """Two nodes join and the only granting peer dies, so the new votes have a quorum without that
    peer.
    """
    cluster, peer = context.cluster, context.others[0]
    yield context.depend_on_one_peer()

    def on_response(response: Response) -> None:
        if isinstance(response, Accepted) and not cluster.unjoined_nodes():
            context.kill([peer])

    every_s = context.random.choice([0.05, 0.2])
    for _ in range(round(30.0 / every_s)):
        if spares := cluster.unjoined_nodes():
            cluster.submit(JoinNode(spares[0]), on_response)
        yield every_s
    context.kill([peer])
    context.start([peer])


def leases_are_shortened(context: FaultContext) -> Iterator[float]:
    """An operator shortens leases while the node depends on a longer grant.

    Then all other nodes and the coordinator restart.
    """
    cluster, others = context.cluster, context.others
    yield context.depend_on_one_peer()
    cluster.submit(SetProperties((("SameSubnetThreshold", SHORT_THRESHOLD),)))
    while any(cluster.machines[node].disk.timing.threshold != SHORT_THRESHOLD for node in others):
        yield 0.05
    yield context.random.uniform(0.0, 5.0)
    context.cut(cut_between(cluster, context.node, others[0]))
    context.kill(others)
    leader = cluster.leader
    cluster.coordinators[leader].kill()
    yield context.random.uniform(0.1, 0.5)
    cluster.coordinators[leader].start()
    context.start(others)
    yield 40.0


def heartbeat_replies_are_delayed(context: FaultContext) -> Iterator[float]:
    """The node's inbound traffic is delayed by up to almost a lease; then its outbound traffic is
    dropped.
    """
    cluster, support_s = context.cluster, context.cluster.config.timing.grant_s
    paths = paths_between(cluster, context.others, [context.node])
    late_s = context.random.uniform(0.5, 0.95) * support_s
    cluster.net.extra_delay_s.update(dict.fromkeys(paths, late_s))
    yield context.random.uniform(15.0, 25.0)
    context.cut(drop_outbound(cluster, context.node), cut_from_coordinators(cluster, context.node))
    yield 50.0
    for path in paths:
        cluster.net.extra_delay_s.pop(path)


def minority_takes_over(context: FaultContext) -> Iterator[float]:
    """The node is isolated until its VM has failed over.

    Then all other nodes die, and it reaches the witness before it learns of their view.
    """
    cluster = context.cluster
    away, witness_cut = isolate(cluster, context.node), Cut(cluster, (witness_path(context.node),))
    context.cut(away, witness_cut)
    yield context.random.uniform(30.0, 45.0)
    context.kill(context.others)
    context.heal(witness_cut)
    yield context.random.uniform(20.0, 60.0)
    context.heal(away)
    context.start(context.others)


def target_leaves_during_commit(context: FaultContext) -> Iterator[float]:
    """The target dies during switchover.

    The source's commit request arrives while the outcome of the write that commits the view without
    the target is unknown.
    """
    cluster, target = context.cluster, context.others[0]
    coordinator_cut = cut_from_coordinators(cluster, context.node)

    def on_step(step: Step, _: AttemptId) -> None:
        if step is Step.LAST_PAGES and coordinator_cut not in context.cuts:
            context.cut(coordinator_cut)
        elif step is Step.COMMIT:
            cluster.world.after(context.random.uniform(0.0, 0.01), context.kill, [target])

    def outcome(txn: Txn) -> Outcome | None:
        is_new = any(put.key == "view" and put.value["held"] for put in txn.puts)
        if not is_new or coordinator_cut not in context.cuts:
            return None
        context.cuts.remove(coordinator_cut)
        cluster.world.after(context.random.uniform(0.0, 0.3), coordinator_cut.heal)
        return Outcome.ANSWER_LOST

    cluster.on_step.append(on_step)
    store = cluster.coordinators[cluster.leader].store
    previous, store.override = store.override, outcome
    cluster.submit(MigrateVm(VM, target, DEFAULT_POLICY, Verify.OFF))
    yield 40.0
    cluster.on_step.remove(on_step)
    store.override = previous
    context.start([target])


def restart_during_cleanup(context: FaultContext) -> Iterator[float]:
    """A worker crashes, and an operator stops and starts its VM before the clean-up has
    finished.
    """
    cluster = context.cluster
    for _ in range(15):
        owner = cluster.machines[NodeName(cluster.checker.vms[VM]["owner"])].agent
        if owner is not None and owner.vms.crash_worker(VM):
            cluster.submit(StopVm(VM))
            yield context.random.uniform(0.0, 0.06)
            cluster.submit(StartVm(VM))
        yield 3.0


THREE_NODES, FIVE_NODES = (
    tuple(f"node{number}" for number in range(1, count + 1)) for count in (3, 5)
)

SEQUENCES: dict[FaultSequence, tuple[str, SimConfig]] = {
    grantor_restarts: ("promiser_returns", SimConfig(nodes=THREE_NODES, timing=SHORT_LEASES)),
    grantor_dies_as_nodes_join: (
        "promiser_dies_as_others_join",
        SimConfig(nodes=THREE_NODES, spares=FIVE_NODES[3:], timing=SHORT_LEASES),
    ),
    leases_are_shortened: (
        "promises_become_shorter",
        SimConfig(nodes=THREE_NODES, timing=LONG_LEASES),
    ),
    heartbeat_replies_are_delayed: (
        "answers_come_late",
        SimConfig(nodes=THREE_NODES, timing=SHORT_LEASES),
    ),
    minority_takes_over: (
        "minority_takes_over",
        SimConfig(nodes=THREE_NODES[:2], mode=QuorumMode.NODE_AND_SHARE, timing=SHORT_LEASES),
    ),
    target_leaves_during_commit: (
        "target_leaves_during_the_consent",
        SimConfig(nodes=FIVE_NODES, timing=SHORT_LEASES),
    ),
    restart_during_cleanup: (
        "nobody_has_patience",
        SimConfig(nodes=THREE_NODES, timing=SHORT_LEASES),
    ),
}
"""Each sequence with its name in logs and reports, and the cluster that it needs.

Seeds pick by position, so the order must not change.
"""
