"""`sim --storage`: each seed runs ledger VMs on shared volumes, with operator requests and
faults, and after the recovery one liveness probe.

This is separate from `migration_seeds`, so that storage does not change the runs of those seeds.
"""

import collections
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from random import Random

from rich.table import Table

from agent.policies import DEFAULT_POLICY
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Request
from coordinator.storage.disks.balance import MOVE_INTERVAL_S
from coordinator.storage.disks.plans import MoveClusterDisk
from coordinator.storage.volumes.plans import RedirectVolume
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup
from coordinator.vms.lifecycle import StartVm, StopVm
from lab.verify.simulation.cluster import (
    SimConfig,
    random_clock_rates,
)
from lab.verify.simulation.net import NetworkNoise
from lab.verify.simulation.storage.san import BLOCK_BYTES
from lab.verify.simulation.storage.volume_files import FILE_BLOCKS
from lab.verify.simulation.storage.volume_operators import (
    SETUP_TIMEOUT_S,
    make_volumes,
    repair_cluster,
    submit_until,
    volume_problems,
)
from lab.verify.simulation.store import RequestNoise
from protocol.names import (
    PAGE_BYTES,
    Fill,
    NodeName,
    QuorumMode,
    Timing,
    Verify,
    VmDisk,
    VmName,
    VmSpec,
    VolumeName,
    Workload,
)
from protocol.units import plural
from protocol.windows.personalities import Feature
from tests.rigs.sim.faults.storage import DRAW_ORDER, STORAGE_FAULTS
from tests.rigs.sim.invariants.liveness import holds_within
from tests.rigs.sim.seeds.probes import run_probe
from tests.rigs.sim.seeds.random_faults import NO_STEP, InjectedFault
from tests.rigs.sim.seeds.releases import (
    FIRST_SEED,
    FeatureOperators,
    functional_level,
    with_release,
)
from tests.rigs.sim.seeds.runner import NotRecovered, Profile, Report, SeedRun

FAULTY_S = 60.0
FAULTS_MIN, ACKS_MIN = 2, 10
ACTIVE_MAX = 2
FAULT_INTERVAL_S = (1.0, 6.0)
DURATION_RANGES_S = ((0.05, 1.0), (1.0, 6.0), (6.0, 20.0))
VM_PAGES = 8
SETUP_WITH_FAULTS_S = 300.0
"""The limit for each step of the setup, during which nodes can drop out and be quarantined."""


def ledger_vm(name: str, volume: VolumeName, seed: int) -> VmSpec:
    """Return a VM on shared storage whose memory and disk can both be checked."""
    work = Workload("wave", 5 * PAGE_BYTES)
    disk = VmDisk(volume, f"{name}/{name}.vhd", FILE_BLOCKS * BLOCK_BYTES)
    return VmSpec(VM_PAGES * PAGE_BYTES, work, Fill.ZERO, seed, (disk,), volume)


FIRST_SEED_WITH_WITNESS = 2500
"""The seeds before it keep the runs that tests and reports name."""


def random_config(seed: int) -> SimConfig:
    random = Random(f"{seed}/storage")
    count = random.choice([2, 3, 3, 3, 4])
    return SimConfig(
        nodes=tuple(f"node{number}" for number in range(1, count + 1)),
        networks=random.choice([("lan",), ("lan", "csv")]),
        timing=Timing(random.choice([1.0, 1.5, 2.0]), 3, grace_s=20.0),
        clock_rates=random_clock_rates(random, count + 2),
        network_noise=NetworkNoise(loss=random.choice([0.0, 0.01])),
        store_noise=RequestNoise(answer_lost=random.choice([0.0, 0.01])),
        pages_per_s=random.choice([20.0, 80.0]),
        use_codec=seed % 10 == 9,
        luns=random.choice([1, 1, 2]),
        mode=random.choice(list(QuorumMode))
        if seed >= FIRST_SEED_WITH_WITNESS
        else QuorumMode.NODE_MAJORITY,
    )


@dataclass(frozen=True, slots=True)
class StorageStats:
    faults: collections.Counter[str]
    """How many faults took effect, by name."""

    acks: int
    writes: int
    ownership_changes: int
    probe: str
    """The invariant whose probe ran after the recovery."""


class StorageRun(SeedRun[StorageStats]):
    """Runs one seed."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed, with_release(seed, random_config(seed)))
        self.random = self.cluster.world.stream("storage chaos")
        self.features = FeatureOperators(self.cluster, seed)
        self.injected: list[InjectedFault] = []
        self.is_active = True
        self.volumes: list[VolumeName] = []
        self.probe = ""

    def run_with_faults(self) -> None:
        self.features.start()
        self._make_volumes()
        self._schedule_request()
        self._schedule_fault()
        self.cluster.run(FAULTY_S)
        self.cluster.world.run_while(lambda: bool(self.inconclusive_reason()), 10 * FAULTY_S, 10.0)

    def heal(self) -> None:
        self.is_active = False
        for injected in self.injected:
            injected.heal()
        self.cluster.ensure_coordinator("c1")
        for machine in self.cluster.machines.values():
            machine.start()
        self._keep_repairing()
        self.features.stop()

    def problems(self) -> list[str]:
        return [*super().problems(), *volume_problems(self.cluster), *self.features.problems()]

    def after_recovery(self) -> None:
        balances = functional_level(self.cluster).supports(Feature.VOLUME_BALANCING)
        self.cluster.run(5.0 + balances * MOVE_INTERVAL_S)  # such a move would disturb a probe
        if not holds_within(self.cluster, self.recovery_timeout_s, self._are_all_nodes_connected):
            raise NotRecovered("not every node has connected to the latest leader")
        self.require_recovery()
        self.probe = run_probe(self.cluster, self.seed)
        self.require_recovery()

    def _are_all_nodes_connected(self) -> bool:
        """Return whether every node is connected to the latest leader.

        A deposed leader keeps its nodes until it next writes, and the cluster looks healthy.
        """
        cluster = self.cluster
        process = cluster.coordinators[cluster.leader].process
        if process is None:
            return False
        connected = {agent.node for agent in process.core.state.agents if agent.welcomed}
        return connected == cluster.machines.keys()

    def check_history(self) -> None:
        self.cluster.checker.moves.check()
        self.cluster.storage_checks.check_durability()
        self.cluster.disk_history.check()

    def stats(self) -> StorageStats:
        checks = self.cluster.storage_checks
        effective = (injected.name for injected in self.injected if injected.fault.took_effect())
        return StorageStats(
            faults=collections.Counter(effective),
            acks=checks.acks,
            writes=checks.accepted,
            ownership_changes=sum(int(row["epoch"]) for row in checks.disks.values()),
            probe=self.probe,
        )

    def inconclusive_reason(self) -> str:
        stats = self.stats()
        if stats.faults.total() >= FAULTS_MIN and stats.acks >= ACKS_MIN:
            return ""
        return (
            f"{plural(stats.faults.total(), 'fault')} took effect, "
            f"{plural(stats.acks, 'ledger entry', 'ledger entries')} acknowledged"
        )

    # ---- volumes and VMs

    def _make_volumes(self) -> None:
        cluster = self.cluster
        timeout_s = SETUP_WITH_FAULTS_S if self.seed >= FIRST_SEED else SETUP_TIMEOUT_S
        self.volumes += make_volumes(cluster, timeout_s=timeout_s)
        for number in range(1, len(cluster.machines) + 2):
            volume = self.volumes[number % len(self.volumes)]
            spec = ledger_vm(f"vm{number}", volume, number)
            vm = VmName(f"vm{number}")
            create = CreateVm(vm, spec, None, start=True)
            is_created = partial(cluster.checker.vms.__contains__, vm)
            submit_until(cluster, is_created, create, timeout_s=timeout_s)

    # ---- operators

    def _schedule_request(self) -> None:
        self.cluster.world.after(self.random.uniform(1.0, 4.0), self._submit_request)

    def _submit_request(self) -> None:
        if not self.is_active:
            return
        random, cluster = self.random, self.cluster
        vm = VmName(random.choice(sorted(cluster.checker.vms)))
        volume = random.choice(self.volumes)
        node = NodeName(random.choice(sorted(cluster.machines)))
        chance = random.random()
        request: Request
        if cluster.checker.vms[vm]["wish"] == "off":
            request = StartVm(vm)
        elif chance < 0.1:
            request = MoveGroup(vm, node)
        elif chance < 0.45:
            request = MigrateVm(vm, node, DEFAULT_POLICY, Verify.OFF)
        elif chance < 0.75:
            request = MoveClusterDisk(volume, node, is_volume=True)
        elif chance < 0.9:
            request = RedirectVolume(volume, random.random() < 0.5)
        else:
            request = StopVm(vm)
        cluster.log_verbose(f"operators: {request}")
        cluster.submit(request)
        self._schedule_request()

    # ---- faults

    def _schedule_fault(self) -> None:
        self.cluster.world.after(self.random.uniform(*FAULT_INTERVAL_S), self._inject)

    def _inject(self) -> None:
        if not self.is_active:
            return
        active = sum(not injected.is_healed for injected in self.injected)
        if active < ACTIVE_MAX:
            name = self.random.choice(DRAW_ORDER)
            node = NodeName(self.random.choice(sorted(self.cluster.machines)))
            duration_s = self.random.uniform(*self.random.choice(DURATION_RANGES_S))
            fault = STORAGE_FAULTS[name](self.cluster, node)
            if fault.inject():
                injected = InjectedFault(name, NO_STEP, fault)
                self.injected.append(injected)
                self.cluster.log(f"# {name} ({node}) for {duration_s:.2f} s")
                self.cluster.world.after(duration_s, injected.heal)
        self._schedule_fault()

    def _keep_repairing(self) -> None:
        repair_cluster(self.cluster)
        self.cluster.world.after(5.0, self._keep_repairing)


def fault_table(runs: Iterable[StorageStats]) -> Table:
    total: collections.Counter[str] = collections.Counter()
    for stats in runs:
        total.update(stats.faults)
    table = Table(title="storage faults that took effect", box=None, title_justify="left")
    table.add_column("fault", no_wrap=True)
    table.add_column("times", justify="right")
    for name in STORAGE_FAULTS:
        table.add_row(name, str(total[name] or ""))
    return table


def _totals(reports: Sequence[Report[StorageStats]]) -> list[str]:
    runs = [report.stats for report in reports]
    return [
        plural(sum(report.events for report in reports), "event"),
        f"{plural(sum(stats.faults.total() for stats in runs), 'fault')} that took effect",
        plural(sum(stats.writes for stats in runs), "write"),
        plural(sum(stats.acks for stats in runs), "ledger entry", "ledger entries"),
        plural(sum(stats.ownership_changes for stats in runs), "ownership change"),
    ]


PROFILE = Profile(
    "python -m tests.rigs.sim --storage", StorageRun, totals=_totals, table=fault_table
)
