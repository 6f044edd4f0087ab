"""`hvlab sim --rare`: each seed runs one rare fault sequence on an otherwise healthy cluster."""

import hashlib
import time
import traceback
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from random import Random

from rich.console import Console

from coordinator.requests import CreateVm
from lab.simulation.cluster import SimCluster, Watched, unwatched
from lab.simulation.operators import wave_vm
from lab.simulation.runners.display import is_well, played, replayed, shown, verdict
from lab.simulation.runners.rare_orders import ORDERS, VM, Scene
from protocol.names import NodeName
from protocol.units import plural

WELL_WITHIN_S = 90.0
COMMAND = "hvlab sim --rare"
RATE_OFF_MAX = 0.004


@dataclass(frozen=True, slots=True)
class RareReport:
    """The result of one seed. `failure` is empty if all invariants held."""

    seed: int
    order: str
    events: int
    settled_s: float
    fingerprint: str
    trouble: str = ""
    log: tuple[str, ...] = ()
    is_conclusive: bool = True
    vague: str = ""


class RarePlayer:
    """Runs one seed. Consecutive seeds cycle through the sequences."""

    def __init__(self, seed: int, is_verbose: bool = False) -> None:
        self.seed, random = seed, Random(f"{seed}/rare")
        self.order = list(ORDERS)[seed % len(ORDERS)]
        self.name, setting = ORDERS[self.order]
        hosts = len(setting.nodes) + len(setting.spares) + len(setting.homes)
        rates = tuple(1.0 + random.uniform(-RATE_OFF_MAX, RATE_OFF_MAX) for _ in range(hosts))
        self.cluster = SimCluster(seed, replace(setting, rates=rates))
        self.cluster.is_verbose = is_verbose
        node, *others = random.sample([*map(NodeName, setting.nodes)], len(setting.nodes))
        self.scene = Scene(self.cluster, random, node, others)

    def play(self) -> RareReport:
        cluster, scene, trouble, healed_s = self.cluster, self.scene, "", 0.0
        try:
            cluster.start()
            cluster.ask(CreateVm(VM, wave_vm(10), scene.node, start=True))
            cluster.run(10.0)
            cluster.tell(f"# {self.name}")
            for wait_s in self.order(scene):
                cluster.run(wait_s)
            scene.heal()
            cluster.checker.expected = {*cluster.machines} - {*cluster.unjoined()}
            healed_s = cluster.world.now
            if complaints := cluster.settle(WELL_WITHIN_S):
                trouble = (
                    f"not recovered {WELL_WITHIN_S:.0f} s after the last fault: "
                    f"{'; '.join(complaints)}"
                )
        except Exception as broken:
            trouble = "".join(traceback.format_exception(broken)[-8:])
        world = cluster.world
        return RareReport(
            seed=self.seed,
            order=self.name,
            events=world.events,
            settled_s=max(0.0, world.now - healed_s) if healed_s else 0.0,
            fingerprint=hashlib.sha256("\n".join(world.log).encode()).hexdigest(),
            trouble=trouble and f"{trouble.rstrip()}\n(at {world.now:.3f} s)",
            log=tuple(world.log) if trouble else (),
        )


def play(seed: int) -> RareReport:
    return RarePlayer(seed).play()


def play_all(seeds: Iterable[int], processes: int = 2) -> Iterator[RareReport]:
    return played(play, seeds, processes)


def simulate(seeds: Iterable[int], processes: int = 2, console: Console | None = None) -> bool:
    """Run `seeds` and print a summary. Return True if all passed."""
    console = console or Console()
    wanted, began = list(seeds), time.monotonic()
    reports = shown(play_all(wanted, processes), len(wanted), COMMAND, console)
    events, took_s = sum(report.events for report in reports), time.monotonic() - began
    console.print(
        f"{plural(len(reports), 'seed')}, {plural(events, 'event')}, in {took_s:.0f} s",
        highlight=False,
    )
    console.print("\n".join(verdict(reports)), highlight=False)
    return all(map(is_well, reports))


def replay(seed: int, console: Console | None = None, watched: Watched = unwatched) -> bool:
    """Run one seed and print its verbose log. `hook` receives the cluster before it starts."""
    player = RarePlayer(seed, is_verbose=True)
    watched(player.cluster)
    report = player.play()
    return replayed(report, player.cluster.world.log, COMMAND, console or Console())
