"""What the words of a script do to a real lab: to its programs, wires, disks and its witness."""

import asyncio
import contextlib
import signal
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

from cli.io.client import Client
from lab.cluster import Cluster
from lab.containers import faults as container_faults
from lab.containers.deeds import deeds_on
from lab.deploy.leaders import led_by
from lab.deploy.supervisor import COORDINATOR
from lab.errors import LabError
from lab.fabric.layout import COMPOSE
from lab.faults import clock_control, process_ops, san_admin
from lab.home import read_record
from lab.netns.cuts import Cut
from lab.process.procfs import send
from lab.recording import worker_probe
from lab.scenarios.aliases import standard_form
from lab.scenarios.live.lab import WITNESS
from lab.topology.san import SAN
from lab.wires import faults as network_faults

DEEDS = {
    "kill": "kill",
    "restart": "restart",
    "pause": "pause",
    "pause-agent": "pause",
    "unpause": "resume",
}
"""What a script's words about programs are called by those who do them."""

NAP_S = 0.3
"""So long sleeps who was frozen at least: others miss a beat, and no lease ends."""

SCRIPTS_COORDINATOR = "c1"
"""What scripts call the host of the first coordinator."""


class LiveFaults:
    """Hurts one lab, and heals it. Every fault is seen to have taken effect."""

    def __init__(self, cluster: Cluster, timeout_s: float) -> None:
        self.cluster, self._timeout_s = cluster, timeout_s
        self._hurt = ""
        """The coordinator that was killed or frozen last."""

        self._held = ""
        self._asleep_since_s: dict[str, float] = {}
        self._cuts: dict[tuple[str, ...], tuple[Cut, ...]] = {}
        self._unplugged: set[str] = set()
        self._in_the_way: list[Path] = []

    async def do(self, words: Sequence[str]) -> None:
        """Carry out a command that is no order to the cluster; ValueError if there is none such."""
        match standard_form(words):
            case ["sync"]:
                pass  # whoever does a line has looked before
            case [how, "coordinator"]:
                await self._coordinator(how)
            case [how, node] if how in DEEDS:
                await self._program(how, node)
            case ["kill-guest", vm]:
                await self._kill_guest(vm)
            case ["clock", node, rate]:
                clock_control.turn(self.cluster.lab, node, float(rate))
            case ["storage-fails", node]:
                self._block_storage(node)
            case ["witness", "down" | "up" as how]:
                await self._witness(is_down=how == "down")
            case ["cut-witness", node]:
                await san_admin.cut(self.cluster.lab, node)
            case ["heal", "cut-witness", node]:
                await san_admin.heal(self.cluster.lab, node)
            case ["cut", node, "san"]:
                await san_admin.cut(self.cluster.lab, node)
            case ["heal", node, "san"]:
                await san_admin.heal(self.cluster.lab, node)
            case ["cut", one, other]:
                self._cut((one, other), [one], [other])
            case ["isolate", node] if self.cluster.lab.fabric == COMPOSE:
                await container_faults.unplug(self.cluster.lab, node)
                self._unplugged.add(node)
            case ["heal", node] if node in self._unplugged:
                await container_faults.plug(self.cluster.lab, node)
                self._unplugged.remove(node)
            case ["isolate", node]:
                self._begin((node,), network_faults.wanted(self.cluster.lab, self._host(node)))
            case ["drop-outbound" | "drop-inbound" as how, node]:
                way = "out" if how == "drop-outbound" else "in"
                wires = network_faults.wanted(self.cluster.lab, self._host(node), way=way)
                self._begin((how, node), wires)
            case ["partition", *groups]:
                self._cut(tuple(groups), *(group.split(",") for group in groups))
            case ["heal", *names]:
                cuts = self._cuts.pop(tuple(names), ())  # its moment may not have come
                network_faults.heal(self.cluster.lab, cuts)
            case _:
                raise ValueError(f"no such command on real processes: {' '.join(words)}")

    # ---- programs

    async def _program(self, how: str, target: str) -> None:
        lab, loop = self.cluster.lab, asyncio.get_running_loop()
        if how == "unpause" and target in self._asleep_since_s:
            await asyncio.sleep(self._asleep_since_s.pop(target) + NAP_S - loop.time())
        await deeds_on(lab)[DEEDS[how]](lab, target, how == "pause-agent")
        if how in ("pause", "pause-agent"):
            self._asleep_since_s[target] = loop.time()
        if how == "restart":
            self.cluster.lab = read_record(lab.state_dir) or lab

    @contextlib.asynccontextmanager
    async def leader_held(self) -> AsyncIterator[None]:
        """Inside, the coordinator sleeps; what is done to it there stays done."""
        self._held = await process_ops.named(self.cluster.lab, COORDINATOR)
        await self._program("pause", self._held)
        try:
            yield
        finally:
            if self._held:
                await self._program("unpause", self._held)
                self._held = ""

    async def _coordinator(self, how: str) -> None:
        if how == "takeover":
            await self._follow_rival()
        elif how in ("kill", "pause", "pause-agent"):
            self._hurt = self._held or await process_ops.named(self.cluster.lab, COORDINATOR)
            self._held = ""
            await self._program(how, self._hurt)
        else:
            await self._program(how, self._hurt or COORDINATOR)

    async def _follow_rival(self) -> None:
        """Another one leads as soon as the store's lease of the one that was hurt is over."""
        found = await led_by(self.cluster.lab, self._timeout_s)
        if found.name == self._hurt:
            raise LabError(f"{found.name} still leads: pause or kill it before a takeover")
        self.cluster.api = Client(found.ready["api"], patience_s=self.cluster.api.timeout_s)

    async def _kill_guest(self, vm: str) -> None:
        killed = []
        for one in worker_probe.workers(self.cluster.lab, vm):
            with one:
                if send(one.process, signal.SIGKILL):
                    killed.append(one.process)
        await process_ops.until_states(killed, "ZX")

    # ---- disks and the witness

    def _block_storage(self, node: str) -> None:
        """S10 writes the VM's configuration on its node; a folder of that name is in its way."""
        folder = self.cluster.lab.state_dir / "nodes" / node / "vms"
        here = {path.name for path in folder.glob("*.json")}
        for vm, copies in worker_probe.all_workers(self.cluster.lab).items():
            for one in copies:
                one.close()
            if f"{vm}.json" not in here:
                path = folder / f"{vm}.json"
                path.mkdir(mode=0o700, parents=True)
                self._in_the_way.append(path)

    def mend_storage(self) -> None:
        """It fails once."""
        while self._in_the_way:
            self._in_the_way.pop().rmdir()

    async def _witness(self, *, is_down: bool) -> None:
        """Nobody finds a folder while it has another name; a san that sleeps says nothing."""
        if self.cluster.lab.sans:
            await self._program("pause" if is_down else "unpause", SAN)
            return
        path = self.cluster.lab.witness_path(WITNESS)
        away = path.with_name(f"{path.name} that is down")
        if is_down:
            path.rename(away)
        else:
            away.rename(path)

    # ---- wires

    def _cut(self, names: tuple[str, ...], *groups: Sequence[str]) -> None:
        """Hosts of one group lose those of every other, on all networks and both ways."""
        lab = self.cluster.lab
        pairs = [
            (self._host(here), self._host(there))
            for number, group in enumerate(groups)
            for other in groups[number + 1 :]
            for here in group
            for there in other
        ]
        found = [network_faults.wanted(lab, here, peer=there) for here, there in pairs]
        self._begin(names, tuple(cut for cuts in found for cut in cuts))

    def _begin(self, names: tuple[str, ...], cuts: tuple[Cut, ...]) -> None:
        network_faults.cut(self.cluster.lab, cuts)
        self._cuts[names] = cuts

    def _host(self, word: str) -> str:
        coordinators = self.cluster.lab.coordinators
        return coordinators[0].name if word == SCRIPTS_COORDINATOR else word
