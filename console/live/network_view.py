"""A network's pane with its counters, which come from the lab and not from the coordinator."""

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING

from nicegui import ui

from console.frame.pane_view import PaneView
from console.frame.registry import Registry
from console.live.fault_tracker import FaultTracker
from console.model.panes import Pane
from console.model.state import ClusterState
from console.model.targets import Target
from console.views import networks
from protocol.links import Traffic

if TYPE_CHECKING:
    from console.frame.page import Page

ReadTraffic = Callable[[str], Traffic]
"""Returns the counters of the network with this name in the topology. Blocks."""

POLL_INTERVAL_S = 2.0


class NetworkView(PaneView):
    def __init__(
        self, page: "Page", target: Target, read_traffic: ReadTraffic, tracker: FaultTracker | None
    ) -> None:
        super().__init__(page, target, self._pane)
        self._read_traffic = read_traffic
        self._tracker = tracker
        self._traffic = Traffic(classes=None, reason="they are being read")
        ui.timer(POLL_INTERVAL_S, self._poll)

    def _pane(self, state: ClusterState, target: Target) -> Pane:
        active = self._tracker.active if self._tracker else ()
        changes = [change for fault in active for change in fault.links]
        return networks.network(state, target, self._traffic, changes)

    async def _poll(self) -> None:
        traffic = await asyncio.to_thread(self._read_traffic, self._target.name)
        if traffic != self._traffic:
            self._traffic = traffic
            self._page.refresh()


def install(registry: Registry, read_traffic: ReadTraffic, tracker: FaultTracker | None) -> None:
    registry.add_view(
        "network", lambda page, target: NetworkView(page, target, read_traffic, tracker)
    )
