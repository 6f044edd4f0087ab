"""Bridge between the agent's event loop and the disk loop. Actions and events keep their order."""

import asyncio
from collections.abc import Callable
from pathlib import Path

from agent.storage.csv.io.client import ClientDriver
from agent.storage.csv.io.server import Host, VolumeServer
from agent.storage.csv.io.volume_folder import VolumeFolders
from agent.storage.csv.io.volumes import Volumes
from agent.storage.events import DiskAction, DiskEvent, SetMembers
from agent.storage.io.disk_loop import DiskLoop
from agent.storage.io.driver import StorageDriver
from agent.storage.iscsi.io.lun import Luns
from agent.storage.local.io.node import LocalStorage
from agent.validation.io.disk_tests import DiskTester
from agent.witness.io.lun import WitnessDisks
from protocol.auth.io.authenticator import NO_SECRET, Authenticator
from protocol.disks import DiskId
from protocol.errors import Refused
from protocol.messages.disk_io import DiskIo, VolumeIo
from protocol.names import Incarnation, NetworkName, NodeName, VolumeName
from protocol.vm_files import node_of


class DiskLoopBridge:
    """Owner of the disk thread and the CSV port, which outlive the node's incarnations.

    Each incarnation gets new iSCSI sessions. `make_luns` is None on a node without a SAN.
    """

    def __init__(
        self,
        state: Path,
        addresses: dict[NetworkName, str],
        make_luns: Callable[[], Luns] | None,
        clock: Callable[[], float],
        make_witnesses: Callable[[DiskLoop], WitnessDisks] | None = None,
        make_disk_tests: Callable[[DiskLoop], DiskTester] | None = None,
        auth: Authenticator = NO_SECRET,
        node: str = "",
    ) -> None:
        self.thread = DiskLoop()
        self.witnesses = None if make_witnesses is None else make_witnesses(self.thread)
        self.disk_tests = None if make_disk_tests is None else make_disk_tests(self.thread)
        self.volumes = Volumes(self._get_volume_use)
        self.lease_end_s = 0.0
        """Until when this node may serve as volume owner.

        Written by the agent's loop, read by the disk loop.
        """

        self._node, self._state = NodeName(node), state
        self._local: LocalStorage | None = None
        self._folders = VolumeFolders(state)
        self._addresses = addresses
        self._make_luns = make_luns
        self._clock = clock
        self._auth = auth
        self._server = VolumeServer(self._get_ownership, auth)
        self._luns: Luns | None = None
        self._starting: asyncio.Task[None] | None = None
        self._node_disks: StorageDriver | None = None
        self._incarnation: Incarnation | None = None

    # ---- On the agent's loop

    async def open(self, csv_port: int) -> int:
        """Start the thread, listen and return the port.

        If the port is in use, a node without a SAN takes any other, and one with raises `Refused`.
        """
        self.thread.start()
        return await self.thread.run(self._open(csv_port))

    def watch(self, on_error: Callable[[Exception], None]) -> None:
        """Call `on_error` on this loop if the disk loop fails with an unexpected exception."""
        agent_loop = asyncio.get_running_loop()

        def post(error: Exception) -> None:
            if not agent_loop.is_closed():
                agent_loop.call_soon_threadsafe(on_error, error)

        self.thread.watch(post)

    def begin(self, incarnation: Incarnation, feed: Callable[[DiskEvent], None]) -> None:
        """Start an incarnation. `feed` is called on this loop until the incarnation ends."""
        agent_loop, self._incarnation = asyncio.get_running_loop(), incarnation
        if self.witnesses is not None:
            self.witnesses.start(incarnation)

        def deliver(event: DiskEvent) -> None:
            if self._incarnation == incarnation:
                feed(event)

        def post(event: DiskEvent) -> None:
            if not agent_loop.is_closed():
                agent_loop.call_soon_threadsafe(deliver, event)

        self.thread.call_soon(lambda: self._begin(incarnation, post))

    def execute(self, action: DiskAction) -> None:
        self.thread.call_soon(lambda: self._execute(action))

    def sample_local_io(self) -> DiskIo:
        local = self._local
        return DiskIo() if local is None else local.meter.sample()

    def sample_volume_io(self) -> list[VolumeIo]:
        node_disks = self._node_disks
        return [] if node_disks is None else node_disks.sample_io()

    def fail_requests(self) -> None:
        """Fail all requests of this incarnation to volumes, also those that wait for an owner."""
        self.thread.call_soon(self._fail_requests)

    async def end_incarnation(self) -> None:
        """End the incarnation. Afterwards it issues no disk I/O and delivers no events."""
        self._incarnation = None
        await self.thread.run(self._end())

    async def close(self) -> None:
        self._incarnation = None
        if self.thread.is_running:
            await self.thread.run(self._close())
        await self.thread.stop()

    # ---- On the disk loop

    async def _open(self, csv_port: int) -> int:
        addresses = dict.fromkeys(self._addresses.values())
        try:
            return await self._server.listen(addresses, csv_port)
        except Refused:
            if self._make_luns is not None:
                raise
            return await self._server.listen(addresses, 0)

    def _begin(self, incarnation: Incarnation, post: Callable[[DiskEvent], None]) -> None:
        self._local = LocalStorage(
            self._node,
            incarnation,
            self._state,
            self._addresses,
            post,
            self._auth,
            store=self.volumes,
        )
        if self._make_luns is None:
            return
        luns = self._luns = self._make_luns()
        self._node_disks = StorageDriver(
            incarnation,
            luns,
            self._addresses,
            self._folders,
            post,
            self._has_lease,
            auth=self._auth,
            store=self.volumes,
        )
        self._node_disks.start()
        self._starting = asyncio.get_running_loop().create_task(luns.start())

    def _execute(self, action: DiskAction) -> None:
        is_local = not isinstance(action, SetMembers) and node_of(action.disk) is not None
        if self._local is not None and (is_local or isinstance(action, SetMembers)):
            self._local.execute(action)
        if self._node_disks is not None and not is_local:
            self._node_disks.execute(action)

    def _fail_requests(self) -> None:
        for storage in (self._local, self._node_disks):
            if storage is not None:
                storage.fail_requests()

    async def _end(self) -> None:
        if self.witnesses is not None:
            await self.witnesses.stop()
        if self.disk_tests is not None:
            await self.disk_tests.close()
        local, self._local = self._local, None
        if local is not None:
            await local.stop()
        node_disks, self._node_disks = self._node_disks, None
        if node_disks is None or self._luns is None or self._starting is None:
            return
        await node_disks.stop()
        self._starting.cancel()
        await asyncio.wait({self._starting})
        await self._luns.close()

    async def _close(self) -> None:
        await self._end()
        await self._server.close()

    def _has_lease(self) -> bool:
        return self._clock() < self.lease_end_s

    def _get_ownership(self, disk: DiskId) -> Host | None:
        if node_of(disk) is not None:
            return None if self._local is None else self._local.host(disk)
        return None if self._node_disks is None else self._node_disks.owner_driver(disk)

    def _get_volume_use(self, volume: VolumeName) -> ClientDriver | None:
        if node_of(volume) is not None:
            return None if self._local is None else self._local.client(volume)
        return None if self._node_disks is None else self._node_disks.client_driver(volume)
