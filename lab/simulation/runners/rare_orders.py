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
from coordinator.requests import (
    Accepted,
    JoinNode,
    MigrateVm,
    Response,
    SetProperties,
    StartVm,
    StopVm,
)
from coordinator.store.interface import Txn
from lab.simulation.cluster import Setting, SimCluster
from lab.simulation.faults.catalog import (
    Cut,
    cut_between,
    cut_from_coordinators,
    cut_off,
    drop_outbound,
    ways_of,
)
from lab.simulation.store import Fate
from lab.simulation.witness import way_to
from protocol.names import AttemptId, NodeName, QuorumMode, Step, Timing, Verify, VmName

VM = VmName("vm1")
SHORT, LONG = Timing(2.0, 3, grace_s=200.0), Timing(2.0, 12, grace_s=200.0)
SHORTEST = SHORT.threshold


@dataclass
class Scene:
    """The cluster that a sequence acts on. The VM is on `node`; `others` are in random order."""

    cluster: SimCluster
    random: Random
    node: NodeName
    others: list[NodeName]
    cuts: list[Cut] = field(default_factory=list)

    def cut(self, *cuts: Cut) -> None:
        for cut in cuts:
            cut.begin()
        self.cuts += cuts

    def heal(self, *cuts: Cut) -> None:
        for cut in cuts or tuple(self.cuts):
            cut.end()
            self.cuts.remove(cut)

    def kill(self, nodes: Iterable[NodeName], *, with_state: bool = False) -> None:
        for node in nodes:
            self.cluster.machines[node].kill()
            if with_state:
                self.cluster.machines[node].disk = NodeRecord()

    def start(self, nodes: Iterable[NodeName]) -> None:
        for node in nodes:
            self.cluster.machines[node].start()

    def lean(self) -> float:
        """Cut `node` off from the coordinator and from all nodes but `others[0]`.

        Return a wait after which its lease depends on that peer alone and no regroup has finished.
        """
        away = [*self.others[1:], *self.cluster.unjoined()]
        ways = (cut_between(self.cluster, self.node, other) for other in away)
        self.cut(cut_from_coordinators(self.cluster, self.node), *ways)
        return self.cluster.setting.timing.support_s + self.random.uniform(1.0, 4.0)


Order = Callable[[Scene], Iterator[float]]


def promiser_returns(scene: Scene) -> Iterator[float]:
    """The only peer that grants the node's lease restarts at once, possibly without its state, and
    is cut off from the node. The grants that the peer received are older than those that it gave.
    """
    random, (peer, *others) = scene.random, scene.others
    yield scene.lean()
    unheard = Cut(scene.cluster, ways_of(scene.cluster, [peer], others))
    scene.cut(unheard)
    yield random.uniform(2.0, 5.0)
    scene.heal(unheard)
    scene.kill([peer], with_state=random.random() < 0.5)
    scene.cut(cut_between(scene.cluster, scene.node, peer))
    yield random.uniform(0.1, 0.6)
    scene.start([peer])
    yield 50.0


def promiser_dies_as_others_join(scene: Scene) -> Iterator[float]:
    """Two nodes join and the only granting peer dies, so the new votes have a quorum without that
    peer.
    """
    cluster, peer = scene.cluster, scene.others[0]
    yield scene.lean()

    def joined(response: Response) -> None:
        if isinstance(response, Accepted) and not cluster.unjoined():
            scene.kill([peer])

    every_s = scene.random.choice([0.05, 0.2])
    for _ in range(round(30.0 / every_s)):
        if spares := cluster.unjoined():
            cluster.ask(JoinNode(spares[0]), joined)
        yield every_s
    scene.kill([peer])
    scene.start([peer])


def promises_become_shorter(scene: Scene) -> Iterator[float]:
    """An operator shortens leases while the node depends on a longer grant.

    Then all other nodes and the coordinator restart.
    """
    cluster, others = scene.cluster, scene.others
    yield scene.lean()
    cluster.ask(SetProperties((("SameSubnetThreshold", SHORTEST),)))
    while any(cluster.machines[one].disk.timing.threshold != SHORTEST for one in others):
        yield 0.05
    yield scene.random.uniform(0.0, 5.0)
    scene.cut(cut_between(cluster, scene.node, others[0]))
    scene.kill(others)
    leader = cluster.leader
    cluster.coordinators[leader].kill()
    yield scene.random.uniform(0.1, 0.5)
    cluster.coordinators[leader].start()
    scene.start(others)
    yield 40.0


def answers_come_late(scene: Scene) -> Iterator[float]:
    """The node's inbound traffic is delayed by up to almost a lease; then its outbound traffic is
    dropped.
    """
    cluster, support_s = scene.cluster, scene.cluster.setting.timing.support_s
    ways = ways_of(cluster, scene.others, [scene.node])
    late_s = scene.random.uniform(0.5, 0.95) * support_s
    cluster.net.longer_s.update(dict.fromkeys(ways, late_s))
    yield scene.random.uniform(15.0, 25.0)
    scene.cut(drop_outbound(cluster, scene.node), cut_from_coordinators(cluster, scene.node))
    yield 50.0
    for way in ways:
        cluster.net.longer_s.pop(way)


def minority_takes_over(scene: Scene) -> Iterator[float]:
    """The node is isolated until its VM has failed over.

    Then all other nodes die, and it reaches the witness before it learns of their view.
    """
    cluster = scene.cluster
    away, blind = cut_off(cluster, scene.node), Cut(cluster, (way_to(scene.node),))
    scene.cut(away, blind)
    yield scene.random.uniform(30.0, 45.0)
    scene.kill(scene.others)
    scene.heal(blind)
    yield scene.random.uniform(20.0, 60.0)
    scene.heal(away)
    scene.start(scene.others)


def target_leaves_during_the_consent(scene: Scene) -> Iterator[float]:
    """The target dies during switchover.

    The source's commit request arrives while the outcome of the write that commits the view without
    the target is unknown.
    """
    cluster, target = scene.cluster, scene.others[0]
    apart = cut_from_coordinators(cluster, scene.node)

    def at_step(step: Step, _: AttemptId) -> None:
        if step is Step.LAST_PAGES and apart not in scene.cuts:
            scene.cut(apart)
        elif step is Step.COMMIT:
            cluster.world.after(scene.random.uniform(0.0, 0.01), scene.kill, [target])

    def fate(txn: Txn) -> Fate | None:
        is_new = any(put.key == "view" and put.value["held"] for put in txn.puts)
        if not is_new or apart not in scene.cuts:
            return None
        scene.cuts.remove(apart)
        cluster.world.after(scene.random.uniform(0.0, 0.3), apart.end)
        return Fate.ANSWER_LOST

    cluster.on_step.append(at_step)
    store = cluster.coordinators[cluster.leader].store
    usual, store.decree = store.decree, fate
    cluster.ask(MigrateVm(VM, target, DEFAULT_POLICY, Verify.OFF))
    yield 40.0
    cluster.on_step.remove(at_step)
    store.decree = usual
    scene.start([target])


def nobody_has_patience(scene: Scene) -> Iterator[float]:
    """A worker crashes, and an operator stops and starts its VM before the clean-up has
    finished.
    """
    cluster = scene.cluster
    for _ in range(15):
        owner = cluster.machines[NodeName(cluster.checker.vms[VM]["owner"])].agent
        if owner is not None and owner.vms.lose(VM):
            cluster.ask(StopVm(VM))
            yield scene.random.uniform(0.0, 0.06)
            cluster.ask(StartVm(VM))
        yield 3.0


THREE, FIVE = (tuple(f"node{number}" for number in range(1, count + 1)) for count in (3, 5))

ORDERS: dict[Order, tuple[str, Setting]] = {
    promiser_returns: ("promiser_returns", Setting(nodes=THREE, timing=SHORT)),
    promiser_dies_as_others_join: (
        "promiser_dies_as_others_join",
        Setting(nodes=THREE, spares=FIVE[3:], timing=SHORT),
    ),
    promises_become_shorter: ("promises_become_shorter", Setting(nodes=THREE, timing=LONG)),
    answers_come_late: ("answers_come_late", Setting(nodes=THREE, timing=SHORT)),
    minority_takes_over: (
        "minority_takes_over",
        Setting(nodes=THREE[:2], mode=QuorumMode.NODE_AND_SHARE, timing=SHORT),
    ),
    target_leaves_during_the_consent: (
        "target_leaves_during_the_consent",
        Setting(nodes=FIVE, timing=SHORT),
    ),
    nobody_has_patience: ("nobody_has_patience", Setting(nodes=THREE, timing=SHORT)),
}
"""Each sequence with its name in logs and reports, and the cluster that it needs.

Seeds pick by position, so the order must not change.
"""
