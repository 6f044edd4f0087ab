"""The fault commands of a script on a live lab: processes, links, disks and the witness."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence

from cli.io.client import Client
from lab.common.errors import LabError
from lab.deploy.cluster import Cluster
from lab.deploy.leaders import wait_for_leader
from lab.deploy.supervisor import COORDINATOR
from lab.faults import process_ops
from lab.faults.active import ActiveFaults
from lab.faults.clocks import SkewClock
from lab.faults.live import LIVE_FAULTS
from lab.faults.storage import has_witness_lun
from lab.topology.san import SAN
from lab.verify.scenarios.aliases import LINK_CUTS, NAMED_CUTS, standard_form

REVIVALS = {"restart": "restart", "unpause": "resume"}

MIN_PAUSE_S = 0.3
"""The minimum length of a pause: peers miss a heartbeat, but no lease expires."""

SCRIPT_COORDINATOR_HOST = "c1"
"""The name that scripts use for the host of the first coordinator."""


class LiveFaults:
    """Injects faults into one lab and heals them. Each fault is verified to have taken effect."""

    def __init__(self, cluster: Cluster, timeout_s: float) -> None:
        self.cluster = cluster
        self.timeout_s = timeout_s
        self._faulted_coordinator = ""
        """The coordinator that was last killed or paused."""

        self.waiting: dict[int, str] = {}
        """What each fault must hit in order to count, by its id in the lab's list."""

        self._paused_leader = ""
        self._paused_at_s: dict[str, float] = {}
        self._active = ActiveFaults(cluster.lab)

    async def execute(self, tokens: Sequence[str]) -> None:
        """Execute a fault command. Raises ValueError if the command is unknown."""
        match standard_form(tokens):
            case ["sync"]:
                pass  # the runner has already waited for the expected state
            case [verb, "coordinator"]:
                await self._control_coordinator(verb)
            case ["kill" | "restart" | "pause" | "pause-agent" | "unpause" as verb, node]:
                await self._control_program(verb, node)
            case ["clock", node, rate]:
                clock = SkewClock(self.cluster.lab, node, rate=float(rate))
                await self._active.inject("clock", node, [clock], {"rate": rate})
            case ["witness", verb] if has_witness_lun(self.cluster.lab):
                await self._control_program("pause" if verb == "down" else "unpause", SAN)
            case ["witness", "down"]:
                await self._inject("witness-down", "", {})
            case ["witness", "up"]:
                await self._heal("witness-down", "", {})
            case ["heal", node]:
                await self._heal(*self._translate(["isolate", node]))
            case ["heal", verb, *names] if verb in (*NAMED_CUTS, *LINK_CUTS):
                await self._heal(*self._translate([verb, *names]))
            case ["heal", *groups]:
                await self._heal(*self._translate(["cut", *groups]))
            case command:
                await self._inject(*self._translate(command))

    def _translate(self, command: Sequence[str]) -> tuple[str, str, dict[str, str]]:
        """Return the name, target and options under which the lab lists a command's fault."""
        match command:
            case ["cut-witness", node] | ["cut", node, "san"]:
                return "cut-san", node, {}
            case ["cut-link", node, network]:
                return "cut-network", network, {"node": node}
            case ["cut" | "partition", *groups]:
                hosts = (",".join(map(self._resolve_host, group.split(","))) for group in groups)
                return "partition", " ".join(hosts), {}
            case ["kill-guest" | "storage-fails" | "cut-network" as name, target]:
                return name, target, {}
            case ["isolate" | "drop-outbound" | "drop-inbound" as name, host]:
                return name, self._resolve_host(host), {}
        raise ValueError(f"unknown command for a live lab: {' '.join(command)}")

    async def _inject(self, name: str, target: str, options: dict[str, str]) -> None:
        fault = LIVE_FAULTS[name].make(self.cluster.lab, target, **options)
        fault_id = await self._active.inject(name, target, [fault], options)
        if fault.waits_for:
            self.waiting[fault_id] = fault.waits_for

    async def _heal(self, name: str, target: str, options: dict[str, str]) -> None:
        """Heal such faults. There are none if their trigger has not fired."""
        await self._active.undo(
            lambda fault, _: (fault.name, fault.target, fault.options) == (name, target, options)
        )

    async def unblock_storage(self) -> None:
        """Undo `storage-fails`, which in a script applies to one migration only."""
        await self._active.undo(lambda fault, _: fault.name == "storage-fails")

    # ---- programs

    async def _control_program(self, verb: str, target: str) -> None:
        loop = asyncio.get_running_loop()
        if verb == "unpause" and target in self._paused_at_s:
            await asyncio.sleep(self._paused_at_s.pop(target) + MIN_PAUSE_S - loop.time())
        if verb in REVIVALS:
            await self._active.revive(REVIVALS[verb], target)
        else:
            await self._inject(verb, target, {})
        if verb in ("pause", "pause-agent"):
            self._paused_at_s[target] = loop.time()
        if verb == "restart":
            self.cluster.lab = self._active.lab

    @contextlib.asynccontextmanager
    async def leader_paused(self) -> AsyncIterator[None]:
        """Pause the leading coordinator during the block.

        If the block kills or pauses it, it is not resumed afterwards.
        """
        self._paused_leader = await process_ops.resolve_name(self.cluster.lab, COORDINATOR)
        await self._control_program("pause", self._paused_leader)
        try:
            yield
        finally:
            if self._paused_leader:
                await self._control_program("unpause", self._paused_leader)
                self._paused_leader = ""

    async def _control_coordinator(self, verb: str) -> None:
        if verb == "takeover":
            await self._follow_new_leader()
        elif verb in ("kill", "pause", "pause-agent"):
            self._faulted_coordinator = self._paused_leader or await process_ops.resolve_name(
                self.cluster.lab, COORDINATOR
            )
            self._paused_leader = ""
            await self._control_program(verb, self._faulted_coordinator)
        else:
            await self._control_program(verb, self._faulted_coordinator or COORDINATOR)

    async def _follow_new_leader(self) -> None:
        """Wait for another coordinator to lead, which happens when the old leader's store lease
        expires, and switch to its API.
        """
        leader = await wait_for_leader(self.cluster.lab, self.timeout_s)
        if leader.name == self._faulted_coordinator:
            raise LabError(f"{leader.name} still leads: pause or kill it before a takeover")
        self.cluster.api = Client(leader.ready["api"], timeout_s=self.cluster.api.timeout_s)

    def _resolve_host(self, name: str) -> str:
        coordinators = self.cluster.lab.coordinators
        return coordinators[0].name if name == SCRIPT_COORDINATOR_HOST else name
