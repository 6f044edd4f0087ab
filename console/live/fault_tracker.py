"""The faults that are active, and their history. All pages share them."""

import asyncio
from collections.abc import Callable, Sequence

from console.live.faults import ActiveFault, Fault, FaultBackend, FaultError, Observed, Target

POLL_INTERVAL_S = 0.7


class FaultTracker:
    """Polls the backend for as long as a page is open."""

    def __init__(self, backend: FaultBackend) -> None:
        self.backend = backend
        self.observed = Observed()
        self.active: Sequence[ActiveFault] = ()
        self.problem = ""
        """Why the active faults are unknown; empty if they are known."""

        self._listeners: set[Callable[[], None]] = set()
        self._task: asyncio.Task[None] | None = None

    def subscribe(self, on_change: Callable[[], None]) -> None:
        self._listeners.add(on_change)
        if self._task is None:
            self._task = asyncio.create_task(self._poll())

    def unsubscribe(self, on_change: Callable[[], None]) -> None:
        self._listeners.discard(on_change)
        if not self._listeners and self._task is not None:
            self._task.cancel()
            self._task, self.active = None, ()

    def offered(self, target: Target) -> Sequence[Fault]:
        """Return the faults for `target`; none if the lab does not know it."""
        try:
            return self.backend.offered(target, self.observed)
        except FaultError:
            return ()

    async def inject(self, fault: Fault) -> None:
        await self.backend.inject(fault)
        await self._refresh()

    async def heal(self, fault: ActiveFault) -> None:
        await self.backend.heal(fault)
        await self._refresh()

    async def _refresh(self) -> None:
        await self._read()
        self._publish()

    async def _poll(self) -> None:
        while True:
            before = self.active, self.problem, self.backend.history
            await self._read()
            if (self.active, self.problem, self.backend.history) != before:
                self._publish()
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _read(self) -> None:
        try:
            self.active, self.problem = tuple(await self.backend.active(self.observed)), ""
        except FaultError as error:
            self.active, self.problem = (), str(error)

    def _publish(self) -> None:
        for listener in self._listeners:
            listener()
