"""What a fault can do to the lab of its case, and whether it has had its effect."""

import contextlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from cli.errors import Inconclusive
from lab.cluster import Cluster
from lab.errors import LabError
from lab.faults.armed import ArmedFault, Trigger, armed, on_trigger
from lab.faults.breakpoints import Hit
from lab.topology.topology import Topology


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
    _is_kill_pending: bool = False

    async def arm(
        self, name: str, target: str, trigger: Trigger | None, **parameters: object
    ) -> None:
        """Arm a fault of `LIVE_FAULTS`."""
        lab = self.cluster.lab
        arming = armed(lab, name, target, trigger, parameters=parameters, heals=False)
        self._armed = await self.resources.enter_async_context(arming)

    async def kill_script_at(self, trigger: Trigger) -> None:
        async def kill(hit: Hit) -> None:
            self._is_kill_pending = False
            await self.kill_script(hit)

        self._is_kill_pending = True
        await self.resources.enter_async_context(on_trigger(self.cluster.lab, trigger, kill))

    async def verify(self) -> None:
        """Raise Inconclusive unless the fault has had its effect."""
        if self._is_kill_pending:
            raise Inconclusive("the script did not make that call this time")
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
