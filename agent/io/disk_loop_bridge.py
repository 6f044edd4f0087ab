"""Bridge between the agent's event loop and the disk loop. Actions and events keep their order."""

import asyncio
from collections.abc import Callable
from pathlib import Path

from agent.storage.csv.io.client import VolumeUse
from agent.storage.csv.io.ownership import Ownership
from agent.storage.csv.io.server import VolumeServer
from agent.storage.csv.io.volume_folder import VolumeFolders
from agent.storage.csv.io.volumes import Volumes
from agent.storage.events import DiskAction, DiskEvent
from agent.storage.io.disk_loop import DiskLoop
from agent.storage.io.driver import NodeDisks
from agent.storage.iscsi.io.lun import Luns
from agent.validation.io.disk_tests import TrialDisks
from agent.witness.io.lun import WitnessDisks
from protocol.disks import DiskId
from protocol.names import Incarnation, NetworkName, VolumeName


class DiskDoor:
    """Owner of the disk thread and the CSV port, which outlive the node's incarnations.

    Each incarnation gets new iSCSI sessions.
    """

    def __init__(
        self,
        state: Path,
        addresses: dict[NetworkName, str],
        make_luns: Callable[[], Luns],
        clock: Callable[[], float],
        make_witnesses: Callable[[DiskLoop], WitnessDisks] | None = None,
        make_trials: Callable[[DiskLoop], TrialDisks] | None = None,
    ) -> None:
        self.thread = DiskLoop()
        self.witnesses = None if make_witnesses is None else make_witnesses(self.thread)
        self.trials = None if make_trials is None else make_trials(self.thread)
        self.volumes = Volumes(self._use_of)
        self.lease_end_s = 0.0
        """Until when this node may serve as volume owner.

        Written by the agent's loop, read by the disk loop.
        """

        self._folders = VolumeFolders(state)
        self._addresses = addresses
        self._make_luns = make_luns
        self._clock = clock
        self._server = VolumeServer(self._owned)
        self._luns: Luns | None = None
        self._starting: asyncio.Task[None] | None = None
        self._life: NodeDisks | None = None
        self._of: Incarnation | None = None

    # ---- On the agent's loop

    async def open(self, csv_port: int) -> int:
        """Start the thread, listen and return the port. Raises `Refused` if the port is in use."""
        self.thread.start()
        return await self.thread.run(self._open(csv_port))

    def watch(self, broken: Callable[[Exception], None]) -> None:
        """Call `on_error` on this loop if the disk loop fails with an unexpected exception."""
        agents = asyncio.get_running_loop()

        def said(error: Exception) -> None:
            if not agents.is_closed():
                agents.call_soon_threadsafe(broken, error)

        self.thread.watch(said)

    def begin(self, me: Incarnation, feed: Callable[[DiskEvent], None]) -> None:
        """Start an incarnation. `feed` is called on this loop until the incarnation ends."""
        agents, self._of = asyncio.get_running_loop(), me
        if self.witnesses is not None:
            self.witnesses.begin(me)

        def heard(event: DiskEvent) -> None:
            if self._of == me:
                feed(event)

        def said(event: DiskEvent) -> None:
            if not agents.is_closed():
                agents.call_soon_threadsafe(heard, event)

        self.thread.soon(lambda: self._begin(me, said))

    def go(self, action: DiskAction) -> None:
        self.thread.soon(lambda: self._go(action))

    async def end_life(self) -> None:
        """End the incarnation. Afterwards it issues no disk I/O and delivers no events."""
        self._of = None
        await self.thread.run(self._end())

    async def close(self) -> None:
        self._of = None
        if self.thread.is_running:
            await self.thread.run(self._close())
        await self.thread.stop()

    # ---- On the disk loop

    async def _open(self, csv_port: int) -> int:
        return await self._server.listen(dict.fromkeys(self._addresses.values()), csv_port)

    def _begin(self, me: Incarnation, said: Callable[[DiskEvent], None]) -> None:
        luns = self._luns = self._make_luns()
        self._life = NodeDisks(me, luns, self._addresses, self._folders, said, self._has_lease)
        self._life.begin()
        self._starting = asyncio.get_running_loop().create_task(luns.start())

    def _go(self, action: DiskAction) -> None:
        if self._life is not None:
            self._life.do(action)

    async def _end(self) -> None:
        if self.witnesses is not None:
            await self.witnesses.end()
        if self.trials is not None:
            await self.trials.end()
        life, self._life = self._life, None
        if life is None or self._luns is None or self._starting is None:
            return
        await life.end()
        self._starting.cancel()
        await asyncio.wait({self._starting})
        await self._luns.close()

    async def _close(self) -> None:
        await self._end()
        await self._server.close()

    def _has_lease(self) -> bool:
        return self._clock() < self.lease_end_s

    def _owned(self, disk: DiskId) -> Ownership | None:
        return None if self._life is None else self._life.owned(disk)

    def _use_of(self, volume: VolumeName) -> VolumeUse | None:
        return None if self._life is None else self._life.use_of(volume)
