"""What a fault can do to the lab of its case, and whether it has had its effect."""

import contextlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from cli.errors import CliError, Inconclusive
from cli.paths import path
from lab.common.errors import LabError
from lab.deploy.cluster import Cluster
from lab.faults.armed import ArmedFault, armed
from lab.faults.breakpoints import BOOT, Hit, Reply, listening
from lab.faults.triggers import Trigger, on_trigger
from lab.topology.topology import Topology
from protocol.naming import same_name


class Unfit(LabError):
    """The fault cannot be set up in this lab. Another try would not help."""


@dataclass(kw_only=True)
class Injector:
    cluster: Cluster
    topology: Topology
    resources: contextlib.AsyncExitStack
    """Holds the faults until the run has ended."""

    settle: Callable[[], Awaitable[None]]
    """Waits until the cluster is at rest."""

    kill_script: Callable[[Hit], Awaitable[None]]

    _armed: ArmedFault | None = None
    _miss: str = ""
    """Why a fault that is not of `LIVE_FAULTS` has had no effect so far."""

    async def arm(
        self, name: str, target: str, trigger: Trigger | None, **parameters: object
    ) -> None:
        """Arm a fault of `LIVE_FAULTS`."""
        lab = self.cluster.lab
        arming = armed(lab, name, target, trigger, parameters=parameters, heals=False)
        self._armed = await self.resources.enter_async_context(arming)

    async def kill_script_at(self, trigger: Trigger) -> None:
        async def kill(hit: Hit) -> None:
            self._miss = ""
            await self.kill_script(hit)

        self._miss = "the script did not make that call this time"
        await self.resources.enter_async_context(on_trigger(self.cluster.lab, trigger, kill))

    async def boot_without_service(self, node: str) -> None:
        """Let a node return from its restarts with its cluster service stopped."""

        async def stop_service(hit: Hit) -> Reply:
            if not same_name(hit["node"], node):
                return None
            try:
                await self.cluster.api.post(path("nodes", node, "stop"))
            except CliError as error:
                self._miss = f"the cluster service of {node} could not be kept stopped: {error}"
                return None
            self._miss = ""
            return {"without_service": True}

        self._miss = f"the script did not restart {node} this time"
        await self.resources.enter_async_context(listening(self.cluster.lab, [BOOT], stop_service))

    async def disarm(self) -> None:
        """Let the script's next run meet no fault. What the fault has done stays."""
        if self._armed is not None:
            await self._armed.end(heals=False)

    async def verify(self) -> None:
        """Raise Inconclusive unless the fault has had its effect."""
        if self._miss:
            raise Inconclusive(self._miss)
        if self._armed is not None:
            await self._armed.verify()

    async def has_hit(self) -> bool:
        try:
            await self.verify()
        except Inconclusive:
            return False
        return True

    @property
    def killed(self) -> frozenset[str]:
        """The nodes that the fault has killed."""
        if self._armed is None or self._armed.name != "kill":
            return frozenset()
        return frozenset(self._armed.victims)
