"""Runs validation measurements in the background."""

import asyncio
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from agent.events import Answered, Event
from agent.membership.io.heartbeat_socket import Beats
from agent.validation import answers
from agent.validation.actions import TakeMeasure
from agent.validation.io.connectivity import Ways
from protocol.messages.validations import (
    DisksTried,
    Found,
    LookAround,
    PeersReached,
    ReachPeers,
    Surroundings,
    TryDisks,
)
from protocol.names import NetworkName

if TYPE_CHECKING:
    from agent.validation.io.disk_tests import TrialDisks


class Measurer:
    """Dispatches measurement requests. `disks` is None on a node without a SAN."""

    def __init__(
        self,
        addresses: Mapping[NetworkName, str],
        beats: Beats,
        disks: "TrialDisks | None",
    ) -> None:
        self._addresses = addresses
        self._beats = beats
        self._disks = disks

    async def take(self, action: TakeMeasure, feed: Callable[[Event], None]) -> None:
        """Run the measurement and feed its result to the core."""
        found: Found
        match action.order.task:
            case LookAround():
                found = await self._look(action)
            case ReachPeers(peers):
                found = PeersReached(await Ways(self._addresses, self._beats).tried(peers))
            case TryDisks():
                found = await self._try(action, action.order.task)
        feed(Answered(answers.answer(action.order, found)))

    async def _look(self, action: TakeMeasure) -> Surroundings:
        from agent.validation.io import (
            inventory,  # imported lazily to keep agent startup fast
        )

        machine = await asyncio.to_thread(inventory.listings, self._addresses)
        if self._disks is None:
            return Surroundings((*machine, action.services))
        disks = await self._disks.look(action.seen)
        return Surroundings((*machine, action.services, self._disks.listing()), disks)

    async def _try(self, action: TakeMeasure, task: TryDisks) -> DisksTried:
        kept_out = [answers.refused(action, trial) for trial in task.trials]
        free = [t for t, why in zip(task.trials, kept_out, strict=True) if why is None]
        tried = () if self._disks is None else await self._disks.carry_out(action.node, free)
        return DisksTried((*tried, *(why for why in kept_out if why is not None)))
