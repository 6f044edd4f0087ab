"""One agent incarnation's access to one disk, over all paths: its key, commands and fencing."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from agent.storage import events
from agent.storage.csv.io.ownership import remove_keys
from agent.storage.errors import DiskError
from lab.verify.simulation.storage.initiator import StampedBlocks
from lab.verify.simulation.storage.san import BLOCK_BYTES
from protocol.disks import NO_KEY, DiskId, FenceTarget, RegistrationKey
from protocol.names import ClusterId

if TYPE_CHECKING:
    from lab.verify.simulation.storage.disks import SimDisks

IoCallback = Callable[[bytes | DiskError], None]
"""Receives the data that was read, b"" after a write, or the error."""


class DiskPath:
    """The real multipath disk `lun`, with callbacks in place of its coroutines."""

    def __init__(self, disks: "SimDisks", disk: DiskId) -> None:
        self.disks, self.disk = disks, disk
        self.lun, self.run = disks.initiator.luns[disk], disks.initiator.run
        self.key: RegistrationKey = NO_KEY
        self.is_lost = False

    @property
    def is_usable(self) -> bool:
        return self.lun.is_usable and self.key != NO_KEY and not self.is_lost

    # ---- the key

    def use_key(self, key: RegistrationKey) -> None:
        self.key, self.is_lost = key, False
        self.lun.use(key)

    def release(self) -> None:
        self.key = NO_KEY
        self.lun.stop_using()

    def give_up_key(self, generation: int) -> None:
        if (key := self.key) != NO_KEY and key[-1] == generation:
            self.release()
            self.disks.post(events.KeyGivenUp(self.disk, key))

    def on_conflict(self, key: RegistrationKey, reason: str) -> None:
        if key == self.key:
            self.is_lost = True
            self.disks.post(events.DiskConflicted(self.disk, key, reason))

    # ---- commands

    def transfer(
        self, lba: int, blocks: int, data: bytes | None, done: IoCallback, stamp: Any = None
    ) -> None:
        """Write `data` to stable storage, or read `blocks` blocks if it is None."""
        self.run(self._read(lba, blocks) if data is None else self._write(lba, data, stamp), done)

    async def _read(self, lba: int, blocks: int) -> bytes:
        target = bytearray(blocks * BLOCK_BYTES)
        await self.lun.read_into(lba, memoryview(target))
        return bytes(target)

    async def _write(self, lba: int, data: bytes, stamp: Any) -> bytes:
        stamped = StampedBlocks(data)
        stamped.stamp = stamp
        await self.lun.write(lba, [stamped], fua=True)
        return b""

    def fence(
        self,
        cluster: ClusterId,
        targets: tuple[FenceTarget, ...],
        done: Callable[[str | DiskError], None],
    ) -> None:
        """Remove the keys of these incarnations. `done` gets "" on success."""
        self.run(remove_keys(self.lun, cluster, targets), done)
