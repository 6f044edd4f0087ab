"""Run one network partition: start a VM on each node, apply the cuts, check the expected outcome
and its time bound, heal, and check recovery.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.cluster import WITNESS_BY_MODE, SimCluster, SimConfig
from lab.verify.simulation.cuts import Cut
from lab.verify.simulation.guest import wave_vm
from lab.verify.simulation.witness import witness_path
from protocol.names import NodeName, QuorumMode, Timing, VmName
from tests.rigs.sim.partitions.partitions import (
    Expectation,
    Partition,
    expected_outcome,
    failover_max_s,
    heal_max_s,
    is_fully_connected,
    needs_pruning,
    partitions,
)

TIMING = Timing(1.0, 3, grace_s=12.0)
SIZES = (3, 4, 5, 7)
SAFETY_ONLY_S = 17.0
"""Duration of a partition for which only safety is guaranteed."""

POLL_INTERVAL_S = 0.5


@dataclass(frozen=True, slots=True)
class PartitionResult:
    """The result of one partition. `failure` is empty if all expectations were met in time."""

    name: str
    events: int
    expects_failover: bool
    failover_s: float
    recovery_s: float
    failure: str = ""


def all_partitions(sizes: tuple[int, ...] = SIZES) -> Iterator[tuple[Partition, QuorumMode]]:
    for count in sizes:
        for mode in QuorumMode:
            for partition in partitions(count, mode, TIMING):
                yield partition, mode


def run_partition(partition: Partition, mode: QuorumMode) -> PartitionResult:
    return _PartitionRun(partition, mode).run()


class _PartitionRun:
    """One run, from a healthy cluster through the partition to recovery."""

    def __init__(self, partition: Partition, mode: QuorumMode) -> None:
        self.partition, self.mode = partition, mode
        networks = ("lan", "migration") if partition.one_network_only else ("lan",)
        self.cluster = SimCluster(
            len(partition.nodes),
            SimConfig(
                nodes=partition.nodes,
                networks=networks,
                timing=TIMING,
                mode=mode,
                coordinator_hosts=(partition.coordinator_host, "c2"),
            ),
        )
        self.count = len(partition.nodes)
        cut_on = networks[:1]
        paths = [(network, *pair) for network in cut_on for pair in sorted(partition.cuts)]
        paths += [witness_path(node) for node in sorted(partition.no_witness)]
        self.cut = Cut(self.cluster, tuple(paths))
        self.is_cut = False

    def run(self) -> PartitionResult:
        cluster, partition = self.cluster, self.partition
        name = f"{self.count} nodes, {self.mode.value}: {partition.name}"
        cluster.start()
        for node in partition.nodes:
            vm = VmName(f"vm-{node}")
            cluster.submit(CreateVm(vm, wave_vm(5), NodeName(node), start=True))
        cluster.run(2.0)
        if problems := cluster.settle(15.0):
            return PartitionResult(
                name, 0, False, 0.0, 0.0, f"not healthy before the partition: {problems}"
            )
        expected = expected_outcome(
            partition, self.mode, cluster.witness_holder(WITNESS_BY_MODE[self.mode])
        )
        before = self._placement()
        failed_over_s, failure = self._run_partitioned(expected, before)
        started_s = cluster.world.now
        if self.is_cut:
            self._toggle()
        bound_s = heal_max_s(TIMING, self.count, self.mode)
        problems = cluster.settle(bound_s)
        if problems and not failure:
            failure = f"not recovered {bound_s:.0f} s after healing: {'; '.join(problems)}"
        healed_s = cluster.world.now - started_s
        expects_failover = bool(expected.sides) and partition.is_steady()
        return PartitionResult(
            name, cluster.world.events, expects_failover, failed_over_s, healed_s, failure
        )

    def _run_partitioned(
        self, expected: Expectation, before: dict[str, list[str]]
    ) -> tuple[float, str]:
        """Apply the cuts and wait for the expected outcome.

        Return the failover time and a failure message or "".
        """
        cluster, started_s = self.cluster, self.cluster.world.now
        self._toggle()
        bound_s = failover_max_s(TIMING, self.count, self.mode, needs_pruning(self.partition))
        if not self.partition.is_steady():
            self._flap(until_s=started_s + 10 * TIMING.grant_s)
            return 0.0, ""
        if not expected.sides:
            cluster.run(SAFETY_ONLY_S)
            return 0.0, self._check_no_guest_without_quorum(expected)
        while problem := self._check_outcome(expected, before):
            if cluster.world.now - started_s >= bound_s:
                return bound_s, f"{bound_s:.0f} s after the partition began: {problem}"
            cluster.run(POLL_INTERVAL_S)
        elapsed_s = cluster.world.now - started_s
        cluster.run(max(0.0, TIMING.witness_hold_s + 2 * TIMING.grant_s - elapsed_s))
        return elapsed_s, self._check_no_guest_without_quorum(expected) or self._check_placement(
            expected, before
        )

    def _toggle(self) -> None:
        self.is_cut = not self.is_cut
        if not self.is_cut:
            self.cut.heal()
        elif self.cut.paths:
            self.cut.inject()

    def _flap(self, until_s: float) -> None:
        while self.cluster.world.now < until_s:
            self.cluster.run(self.partition.flap_interval_s)
            self._toggle()

    # ---- checks

    def _placement(self) -> dict[str, list[str]]:
        """Return the incarnations on which each VM is running."""
        running = self.cluster.checker.running()
        return {vm: sorted(w.incarnation for w in running.get(vm, ())) for vm in self._vms()}

    def _vms(self) -> list[VmName]:
        return [VmName(f"vm-{node}") for node in self.partition.nodes]

    def _check_outcome(self, expected: Expectation, before: dict[str, list[str]]) -> str:
        return self._check_placement(expected, before) or self._check_view()

    def _check_placement(self, expected: Expectation, before: dict[str, list[str]]) -> str:
        """Return how the placement of the VMs differs from the expectation, or ""."""
        now = self._placement()
        for vm, incarnations in now.items():
            if len(incarnations) != 1:
                return f"{vm} has {len(incarnations)} running copies"
        nodes = {vm: incarnations[0].rpartition("-")[0] for vm, incarnations in now.items()}
        side = next((s for s in expected.sides if set(nodes.values()) <= s), None)
        if side is None:
            return f"the VMs are not all on one of {[sorted(s) for s in expected.sides]}: {nodes}"
        if len(expected.sides) == 1:
            for node in sorted(side):
                if now[f"vm-{node}"] != before[f"vm-{node}"]:
                    return f"vm-{node} moved although {node} is on the surviving side"
        return ""

    def _check_view(self) -> str:
        view = self.cluster.checker.view
        if view is None or not view["held"]:
            return "the latest view is not committed"
        members = [member["node"] for member in view["members"]]
        if not is_fully_connected(self.partition, members):
            return f"the members of the view are not fully connected: {members}"
        return ""

    def _check_no_guest_without_quorum(self, expected: Expectation) -> str:
        """Return a message if a guest runs on a node that cannot reach a quorum, or ""."""
        running = [w for copies in self.cluster.checker.running().values() for w in copies]
        for worker in running:
            node = worker.incarnation.rpartition("-")[0]
            if node not in expected.may_run:
                return f"{worker.vm} runs on {node}, which cannot have a lease"
        return ""
