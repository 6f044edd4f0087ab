"""The fault commands of a script on a live lab: processes, links, disks and the witness."""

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
"""The operation of `process_ops` for each script verb."""

NAP_S = 0.3
"""The minimum length of a pause: peers miss a heartbeat, but no lease expires."""

SCRIPTS_COORDINATOR = "c1"
"""The name that scripts use for the host of the first coordinator."""


class LiveFaults:
    """Injects faults into one lab and heals them. Each fault is verified to have taken effect."""

    def __init__(self, cluster: Cluster, timeout_s: float) -> None:
        self.cluster, self._timeout_s = cluster, timeout_s
        self._hurt = ""
        """The coordinator that was last killed or paused."""

        self._held = ""
        self._asleep_since_s: dict[str, float] = {}
        self._cuts: dict[tuple[str, ...], tuple[Cut, ...]] = {}
        self._unplugged: set[str] = set()
        self._in_the_way: list[Path] = []

    async def do(self, words: Sequence[str]) -> None:
        """Execute a fault command. Raises ValueError if the command is unknown."""
        match standard_form(words):
            case ["sync"]:
                pass  # the runner has already waited for the expected state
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
                cuts = self._cuts.pop(tuple(names), ())  # the cut's trigger may not have fired
                network_faults.heal(self.cluster.lab, cuts)
            case _:
                raise ValueError(f"unknown command for a live lab: {' '.join(words)}")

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
        """Pause the leading coordinator during the block.

        If the block kills or pauses it, it is not resumed afterwards.
        """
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
        """Wait for another coordinator to lead, which happens when the old leader's store lease
        expires, and switch to its API.
        """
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
        """Make the storage handover (S10) fail on this node.

        That step writes the VM's configuration file, so put a directory in its place.
        """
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
        """Undo `storage-fails`, which applies to one migration only."""
        while self._in_the_way:
            self._in_the_way.pop().rmdir()

    async def _witness(self, *, is_down: bool) -> None:
        """Take the witness down or bring it up: pause the SAN if the lab has one, else rename the
        witness folder.
        """
        if self.cluster.lab.sans:
            await self._program("pause" if is_down else "unpause", SAN)
            return
        path = self.cluster.lab.witness_path(WITNESS)
        away = path.with_name(f"{path.name} that is down")
        if is_down:
            path.rename(away)
        else:
            away.rename(path)

    # ---- links

    def _cut(self, names: tuple[str, ...], *groups: Sequence[str]) -> None:
        """Cut every link between hosts of different groups, on all networks and in both
        directions.
        """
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
