"""`hvlab sim --storage`: each seed runs ledger VMs on shared volumes, with operator requests and
faults.

This is separate from `seeds.py`, so that storage does not change the runs of those seeds.
"""

import collections
import hashlib
import time
import traceback
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import partial
from random import Random

from rich.console import Console
from rich.table import Table

from agent.policies import DEFAULT_POLICY
from coordinator.requests import (
    CreateVm,
    MigrateVm,
    MoveClusterDisk,
    RedirectVolume,
    Request,
    StartVm,
    StopVm,
)
from lab.simulation.cluster import Setting, SimCluster, Watched, unwatched
from lab.simulation.faults.catalog import Fault
from lab.simulation.faults.storage import DRAW_ORDER, STORAGE_FAULTS
from lab.simulation.net import Weather
from lab.simulation.runners.display import is_well, played, replayed, shown, verdict
from lab.simulation.storage.san import BLOCK_BYTES
from lab.simulation.storage.volume_files import FILE_BLOCKS
from lab.simulation.storage.volume_operators import (
    make_volumes,
    put_right,
    until,
    volume_complaints,
)
from lab.simulation.store import Trouble
from protocol.names import (
    PAGE_BYTES,
    Fill,
    NodeName,
    Timing,
    Verify,
    VmDisk,
    VmName,
    VmSpec,
    VolumeName,
    Workload,
)
from protocol.units import plural

FAULTY_S = 60.0
TAIL_S = 150.0
FAULTS_MIN, ACKS_MIN = 2, 10
ACTIVE_MAX = 2
REST_S = (1.0, 6.0)
LENGTHS_S = ((0.05, 1.0), (1.0, 6.0), (6.0, 20.0))
COMMAND = "hvlab sim --storage"
VM_PAGES = 8


def ledger_vm(name: str, volume: VolumeName, seed: int) -> VmSpec:
    """Return a VM on shared storage whose memory and disk can both be checked."""
    work = Workload("wave", 5 * PAGE_BYTES)
    disk = VmDisk(volume, f"{name}/{name}.vhd", FILE_BLOCKS * BLOCK_BYTES)
    return VmSpec(VM_PAGES * PAGE_BYTES, work, Fill.ZERO, seed, (disk,), volume)


def setting_of(seed: int) -> Setting:
    random = Random(f"{seed}/storage")
    count = random.choice([2, 3, 3, 3, 4])
    return Setting(
        nodes=tuple(f"node{number}" for number in range(1, count + 1)),
        networks=random.choice([("lan",), ("lan", "csv")]),
        timing=Timing(random.choice([1.0, 1.5, 2.0]), 3, grace_s=20.0),
        rates=tuple(1.0 + random.uniform(-0.004, 0.004) for _ in range(count + 2)),
        weather=Weather(loss=random.choice([0.0, 0.01])),
        trouble=Trouble(answer_lost=random.choice([0.0, 0.01])),
        pages_per_s=random.choice([20.0, 80.0]),
        is_coded=seed % 10 == 9,
        luns=random.choice([1, 1, 2]),
    )


@dataclass(frozen=True, slots=True)
class StorageReport:
    """The result of one seed. `failure` is empty if all invariants held."""

    seed: int
    played_s: float = 0.0
    events: int = 0
    effective: int = 0
    acks: int = 0
    accepted: int = 0
    moves: int = 0
    settled_s: float = 0.0
    fingerprint: str = ""
    faults: dict[str, int] = field(default_factory=dict)
    trouble: str = ""
    log: tuple[str, ...] = ()

    @property
    def vague(self) -> str:
        return (
            f"{plural(self.effective, 'fault')} took effect, "
            f"{plural(self.acks, 'ledger entry', 'ledger entries')} acknowledged"
        )

    @property
    def is_conclusive(self) -> bool:
        return self.effective >= FAULTS_MIN and self.acks >= ACKS_MIN


class StoragePlayer:
    """Runs one seed."""

    def __init__(self, seed: int, is_verbose: bool = False) -> None:
        self.seed = seed
        self.cluster = SimCluster(seed, setting_of(seed))
        self.cluster.is_verbose = is_verbose
        self.random = self.cluster.world.stream("storage chaos")
        self.struck: list[tuple[str, Fault, list[bool]]] = []
        self.works = True
        self.volumes: list[VolumeName] = []

    def play(self) -> StorageReport:
        settled_s, trouble = 0.0, ""
        cluster = self.cluster
        try:
            cluster.start()
            self._make_volumes()
            self._rest_operator()
            self._rest_fault()
            cluster.run(FAULTY_S)
            cluster.world.run_while(lambda: not self._is_enough(), 10 * FAULTY_S, 10.0)
            self._heal_all()
            healed_at = cluster.world.now
            complaints = self._settle()
            settled_s = cluster.world.now - healed_at
            if complaints:
                trouble = (
                    f"not recovered {TAIL_S:.0f} s after the last fault: {'; '.join(complaints)}"
                )
            else:
                cluster.run(5.0)
            cluster.storage_checks.all_there()
            cluster.disk_history.check()
        except Exception as broken:
            trouble = "".join(traceback.format_exception(broken)[-8:])
        return self._report(settled_s, trouble)

    def _is_enough(self) -> bool:
        effective = sum(fault.took_effect() for _, fault, _ in self.struck)
        return effective >= FAULTS_MIN and self.cluster.storage_checks.acks >= ACKS_MIN

    # ---- volumes and VMs

    def _make_volumes(self) -> None:
        cluster = self.cluster
        self.volumes += make_volumes(cluster)
        for number in range(1, len(cluster.machines) + 2):
            volume = self.volumes[number % len(self.volumes)]
            spec = ledger_vm(f"vm{number}", volume, number)
            vm = VmName(f"vm{number}")
            create = CreateVm(vm, spec, None, start=True)
            until(cluster, partial(cluster.checker.vms.__contains__, vm), create)

    # ---- operators

    def _rest_operator(self) -> None:
        self.cluster.world.after(self.random.uniform(1.0, 4.0), self._operate)

    def _operate(self) -> None:
        if not self.works:
            return
        random, cluster = self.random, self.cluster
        vm = VmName(random.choice(sorted(cluster.checker.vms)))
        volume = random.choice(self.volumes)
        node = NodeName(random.choice(sorted(cluster.machines)))
        chance = random.random()
        request: Request
        if cluster.checker.vms[vm]["wish"] == "off":
            request = StartVm(vm)
        elif chance < 0.45:
            request = MigrateVm(vm, node, DEFAULT_POLICY, Verify.OFF)
        elif chance < 0.75:
            request = MoveClusterDisk(volume, node, is_volume=True)
        elif chance < 0.9:
            request = RedirectVolume(volume, random.random() < 0.5)
        else:
            request = StopVm(vm)
        cluster.detail(f"operators: {request}")
        cluster.ask(request)
        self._rest_operator()

    # ---- faults

    def _rest_fault(self) -> None:
        self.cluster.world.after(self.random.uniform(*REST_S), self._strike)

    def _strike(self) -> None:
        if not self.works:
            return
        active = sum(not is_over[0] for _, _, is_over in self.struck)
        if active < ACTIVE_MAX:
            name = self.random.choice(DRAW_ORDER)
            node = NodeName(self.random.choice(sorted(self.cluster.machines)))
            lasts_s = self.random.uniform(*self.random.choice(LENGTHS_S))
            fault = STORAGE_FAULTS[name](self.cluster, node)
            if fault.begin():
                is_over = [False]
                self.struck.append((name, fault, is_over))
                self.cluster.tell(f"# {name} ({node}) for {lasts_s:.2f} s")
                self.cluster.world.after(lasts_s, self._heal, fault, is_over)
        self._rest_fault()

    def _heal(self, fault: Fault, is_over: list[bool]) -> None:
        if not is_over[0]:
            is_over[0] = True
            fault.end()

    def _heal_all(self) -> None:
        self.works = False
        for _, fault, is_over in self.struck:
            self._heal(fault, is_over)
        self.cluster.start_a_coordinator("c1")
        for machine in self.cluster.machines.values():
            machine.start()
        self._tidy()

    def _tidy(self) -> None:
        put_right(self.cluster)
        self.cluster.world.after(5.0, self._tidy)

    # ---- recovery and report

    def _settle(self) -> list[str]:
        until_s = self.cluster.world.now + TAIL_S
        self.cluster.world.run_while(lambda: bool(self._complaints()), until_s)
        return self._complaints()

    def _complaints(self) -> list[str]:
        return [*self.cluster.checker.complaints(), *volume_complaints(self.cluster)]

    def _report(self, settled_s: float, trouble: str) -> StorageReport:
        world, checks = self.cluster.world, self.cluster.storage_checks
        effective = [name for name, fault, _ in self.struck if fault.took_effect()]
        log = "\n".join(world.log)
        return StorageReport(
            seed=self.seed,
            played_s=world.now,
            events=world.events,
            effective=len(effective),
            acks=checks.acks,
            accepted=checks.accepted,
            moves=sum(int(row["epoch"]) for row in checks.disks.values()),
            settled_s=settled_s,
            fingerprint=hashlib.sha256(log.encode()).hexdigest(),
            faults=dict(collections.Counter(effective)),
            trouble=trouble and f"{trouble.rstrip()}\n(at {world.now:.3f} s)",
            log=tuple(world.log) if trouble else (),
        )


def play(seed: int) -> StorageReport:
    return StoragePlayer(seed).play()


def play_all(seeds: Iterable[int], processes: int = 2) -> Iterator[StorageReport]:
    return played(play, seeds, processes)


def simulate(seeds: Iterable[int], processes: int = 2, console: Console | None = None) -> bool:
    """Run `seeds` and print a summary. Return True if all passed."""
    console = console or Console()
    wanted, began = list(seeds), time.monotonic()
    reports = shown(play_all(wanted, processes), len(wanted), COMMAND, console)
    console.print(fault_table(reports))
    console.print(summary(reports, time.monotonic() - began), highlight=False)
    return all(map(is_well, reports))


def replay(seed: int, console: Console | None = None, watched: Watched = unwatched) -> bool:
    """Run one seed and print its verbose log. `hook` receives the cluster before it starts."""
    player = StoragePlayer(seed, is_verbose=True)
    watched(player.cluster)
    report = player.play()
    return replayed(report, player.cluster.world.log, COMMAND, console or Console())


def fault_table(reports: Iterable[StorageReport]) -> Table:
    total: collections.Counter[str] = collections.Counter()
    for report in reports:
        total.update(report.faults)
    table = Table(title="storage faults that took effect", box=None, title_justify="left")
    table.add_column("fault", no_wrap=True)
    table.add_column("times", justify="right")
    for name in STORAGE_FAULTS:
        table.add_row(name, str(total[name] or ""))
    return table


def summary(reports: list[StorageReport], took_s: float) -> str:
    return "\n".join(
        [
            f"{plural(len(reports), 'seed')}, "
            f"{plural(sum(r.events for r in reports), 'event')}, "
            f"{plural(sum(r.effective for r in reports), 'fault')} that took effect, "
            f"{plural(sum(r.accepted for r in reports), 'write')}, "
            f"{plural(sum(r.acks for r in reports), 'ledger entry', 'ledger entries')}, "
            f"{plural(sum(r.moves for r in reports), 'ownership change')}, in {took_s:.0f} s",
            *verdict(reports),
        ]
    )
