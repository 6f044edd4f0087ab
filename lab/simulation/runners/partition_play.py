"""Run one network partition: start a VM on each node, apply the cuts, check the expected outcome
and its time bound, heal, and check recovery.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from coordinator.requests import CreateVm
from lab.simulation.cluster import WITNESS_OF, Setting, SimCluster
from lab.simulation.faults.catalog import Cut
from lab.simulation.operators import wave_vm
from lab.simulation.runners.partitions import (
    Promise,
    Shape,
    failover_max_s,
    heal_max_s,
    is_whole,
    needs_pruning,
    promise,
    shapes,
)
from lab.simulation.witness import way_to
from protocol.names import NodeName, QuorumMode, Timing, VmName

TIMING = Timing(1.0, 3, grace_s=12.0)
SIZES = (3, 4, 5, 7)
NOBODY_S = 17.0
"""Duration of a partition for which only safety is guaranteed."""

LOOK_S = 0.5


@dataclass(frozen=True, slots=True)
class Played:
    """The result of one partition. `failure` is empty if all expectations were met in time."""

    name: str
    events: int
    is_promised: bool
    failed_over_s: float
    healed_s: float
    trouble: str = ""


def all_shapes(sizes: tuple[int, ...] = SIZES) -> Iterator[tuple[Shape, QuorumMode]]:
    for count in sizes:
        for mode in QuorumMode:
            for shape in shapes(count, mode, TIMING):
                yield shape, mode


def play(shape: Shape, mode: QuorumMode) -> Played:
    return _Play(shape, mode).play()


class _Play:
    """One run, from a healthy cluster through the partition to recovery."""

    def __init__(self, shape: Shape, mode: QuorumMode) -> None:
        self.shape, self.mode = shape, mode
        networks = ("lan", "migration") if shape.one_network_only else ("lan",)
        self.cluster = SimCluster(
            len(shape.nodes),
            Setting(
                nodes=shape.nodes,
                networks=networks,
                timing=TIMING,
                mode=mode,
                homes=(shape.home, "c2"),
            ),
        )
        self.count = len(shape.nodes)
        cut_on = networks[:1]
        ways = [(network, *pair) for network in cut_on for pair in sorted(shape.cuts)]
        ways += [way_to(node) for node in sorted(shape.blind)]
        self.cut = Cut(self.cluster, tuple(ways))
        self.is_cut = False

    def play(self) -> Played:
        cluster, shape = self.cluster, self.shape
        name = f"{self.count} nodes, {self.mode.value}: {shape.name}"
        cluster.start()
        for node in shape.nodes:
            vm = VmName(f"vm-{node}")
            cluster.ask(CreateVm(vm, wave_vm(5), NodeName(node), start=True))
        cluster.run(2.0)
        if complaints := cluster.settle(15.0):
            return Played(
                name, 0, False, 0.0, 0.0, f"not healthy before the partition: {complaints}"
            )
        promised = promise(shape, self.mode, cluster.holder(WITNESS_OF[self.mode]))
        before = self._places()
        failed_over_s, trouble = self._break(promised, before)
        began = cluster.world.now
        if self.is_cut:
            self._toggle()
        bound_s = heal_max_s(TIMING, self.count, self.mode)
        complaints = cluster.settle(bound_s)
        if complaints and not trouble:
            trouble = f"not recovered {bound_s:.0f} s after healing: {'; '.join(complaints)}"
        healed_s = cluster.world.now - began
        is_promised = bool(promised.sides) and shape.is_steady()
        return Played(name, cluster.world.events, is_promised, failed_over_s, healed_s, trouble)

    def _break(self, promised: Promise, before: dict[str, list[str]]) -> tuple[float, str]:
        """Apply the cuts and wait for the expected outcome.

        Return the failover time and a failure message or "".
        """
        cluster, began = self.cluster, self.cluster.world.now
        self._toggle()
        bound_s = failover_max_s(TIMING, self.count, self.mode, needs_pruning(self.shape))
        if not self.shape.is_steady():
            self._flap(until_s=began + 10 * TIMING.support_s)
            return 0.0, ""
        if not promised.sides:
            cluster.run(NOBODY_S)
            return 0.0, self._strangers(promised)
        while wrong := self._unfulfilled(promised, before):
            if cluster.world.now - began >= bound_s:
                return bound_s, f"{bound_s:.0f} s after the partition began: {wrong}"
            cluster.run(LOOK_S)
        took_s = cluster.world.now - began
        cluster.run(max(0.0, TIMING.witness_hold_s + 2 * TIMING.support_s - took_s))
        return took_s, self._strangers(promised) or self._misplaced(promised, before)

    def _toggle(self) -> None:
        self.is_cut = not self.is_cut
        if not self.is_cut:
            self.cut.end()
        elif self.cut.ways:
            self.cut.begin()

    def _flap(self, until_s: float) -> None:
        while self.cluster.world.now < until_s:
            self.cluster.run(self.shape.flaps_s)
            self._toggle()

    # ---- checks

    def _places(self) -> dict[str, list[str]]:
        """Return the incarnations on which each VM is running."""
        running = self.cluster.checker.running()
        return {vm: sorted(w.incarnation for w in running.get(vm, ())) for vm in self._vms()}

    def _vms(self) -> list[VmName]:
        return [VmName(f"vm-{node}") for node in self.shape.nodes]

    def _unfulfilled(self, promised: Promise, before: dict[str, list[str]]) -> str:
        return self._misplaced(promised, before) or self._view_is_torn()

    def _misplaced(self, promised: Promise, before: dict[str, list[str]]) -> str:
        """Return how the placement of the VMs differs from the expectation, or ""."""
        now = self._places()
        for vm, places in now.items():
            if len(places) != 1:
                return f"{vm} has {len(places)} running copies"
        nodes = {vm: places[0].rpartition("-")[0] for vm, places in now.items()}
        side = next((s for s in promised.sides if set(nodes.values()) <= s), None)
        if side is None:
            return f"the VMs are not all on one of {[sorted(s) for s in promised.sides]}: {nodes}"
        if len(promised.sides) == 1:
            for node in sorted(side):
                if now[f"vm-{node}"] != before[f"vm-{node}"]:
                    return f"vm-{node} moved although {node} is on the surviving side"
        return ""

    def _view_is_torn(self) -> str:
        view = self.cluster.checker.view
        if view is None or not view["held"]:
            return "the latest view is not committed"
        members = [member["node"] for member in view["members"]]
        if not is_whole(self.shape, members):
            return f"the members of the view are not fully connected: {members}"
        return ""

    def _strangers(self, promised: Promise) -> str:
        """Return a message if a guest runs on a node that cannot reach a quorum, or ""."""
        running = [w for copies in self.cluster.checker.running().values() for w in copies]
        for worker in running:
            node = worker.incarnation.rpartition("-")[0]
            if node not in promised.may_run:
                return f"{worker.vm} runs on {node}, which cannot have a lease"
        return ""
