"""Runs validation measurements in the background."""

import asyncio
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from agent.events import Event, QueryAnswered
from agent.membership.io.heartbeat_socket import HeartbeatSockets
from agent.validation import answers
from agent.validation.actions import RunMeasurement
from agent.validation.io.connectivity import ConnectivityProbe
from agent.validation.io.load import read_overload
from protocol.messages.validations import (
    CollectInventory,
    DiskTestResults,
    HostInventory,
    PeerProbeResults,
    ProbePeers,
    RunDiskTests,
    ValidationResult,
)
from protocol.names import NetworkName

if TYPE_CHECKING:
    from agent.validation.io.disk_tests import DiskTester


class MeasurementRunner:
    """Dispatches measurement requests. `disks` is None on a node without a SAN."""

    def __init__(
        self,
        addresses: Mapping[NetworkName, str],
        beats: HeartbeatSockets,
        disks: "DiskTester | None",
    ) -> None:
        self._addresses = addresses
        self._beats = beats
        self._disks = disks

    async def run(self, action: RunMeasurement, feed: Callable[[Event], None]) -> None:
        """Run the measurement and feed its result to the core."""
        result: ValidationResult
        match action.order.task:
            case CollectInventory():
                result = await self._collect_inventory(action)
            case ProbePeers(peers):
                paths = await ConnectivityProbe(self._addresses, self._beats).probe(peers)
                result = PeerProbeResults(paths, read_overload())
            case RunDiskTests():
                result = await self._test_disks(action, action.order.task)
        feed(QueryAnswered(answers.build_reply(action.order, result)))

    async def _collect_inventory(self, action: RunMeasurement) -> HostInventory:
        from agent.validation.io import (
            inventory,  # imported lazily to keep agent startup fast
        )

        machine = await asyncio.to_thread(inventory.collect_inventory, self._addresses)
        if self._disks is None:
            return HostInventory((*machine, action.services))
        disks = await self._disks.inspect(action.seen)
        return HostInventory((*machine, action.services, self._disks.listing()), disks)

    async def _test_disks(self, action: RunMeasurement, task: RunDiskTests) -> DiskTestResults:
        refusals = [answers.refuse_if_in_use(action, trial) for trial in task.tests]
        allowed = [t for t, refusal in zip(task.tests, refusals, strict=True) if refusal is None]
        results = () if self._disks is None else await self._disks.run_tests(action.node, allowed)
        return DiskTestResults(
            (*results, *(refusal for refusal in refusals if refusal is not None))
        )
