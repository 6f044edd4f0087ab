"""Runs the switch's link faults in real time."""

import asyncio
from dataclasses import asdict
from pathlib import Path

from lab.net.netns import records
from lab.net.vmswitch.faults import FrameFaults, Transit
from protocol.io.clock import boottime

TIMER_RESOLUTION_S = 0.001
"""The event loop would spin through a shorter wait."""


class FaultDriver:
    """Applies the link faults that are recorded in `lab_folder`."""

    def __init__(self, lab_folder: Path) -> None:
        self._lab_folder = lab_folder
        self._faults = FrameFaults()
        self._timer: asyncio.TimerHandle | None = None

    @property
    def is_clean(self) -> bool:
        return self._faults.is_clean

    def reload(self) -> None:
        self._faults.set_cuts(records.all_cuts(self._lab_folder), boottime())
        self._set_timer()

    def send(self, transit: Transit) -> None:
        self._faults.send(transit, boottime())
        self._set_timer()

    def drops_all(self, transit: Transit) -> bool:
        return self._faults.drops_all(transit)

    @property
    def hits(self) -> list[dict[str, object]]:
        return [asdict(cut) for cut in self._faults.hits]

    def cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _set_timer(self) -> None:
        self.cancel_timer()
        if (due_s := self._faults.due_s()) is not None:
            wait_s = max(due_s - boottime(), TIMER_RESOLUTION_S)
            self._timer = asyncio.get_running_loop().call_later(wait_s, self._on_timer)

    def _on_timer(self) -> None:
        self._faults.advance(boottime())
        self._set_timer()
