"""Execution of a VM's disk requests on the disk loop."""

import asyncio
import contextlib
import os
from collections.abc import Callable

from agent.guests.disk_queue import SLOTS, Deed
from agent.io.log import Log
from agent.storage.errors import Conflict, StaleEpoch
from agent.storage.vdisk.io.interface import VirtualDisk
from agent.storage.vdisk.io.ring import Ring, Turn, Wanted
from protocol.errors import ClusterError

AGAIN_S = 0.5
END_WITHIN_S = 5.0
"""How long in-flight requests may run after a VM stops before they are cancelled."""

FINAL = (Conflict, StaleEpoch)
"""Errors that no retry can fix: this incarnation, or this epoch of the VM, has lost the disk."""

Trouble = Callable[[str, bool], None]
"""Called after each failed attempt with the reason and whether the error is fatal, and with an
empty reason when the disk recovers.
"""

Refused = Callable[[Wanted], None]
"""Called with the first request that is refused while the server is blocked."""


class DiskServer:
    """Serves one VM's disk. A failed request is retried until it succeeds.

    The guest sees only a delay. Call every method except `set_blocked` on the disk loop.
    """

    def __init__(
        self,
        vm: str,
        ring: Ring,
        asked_fd: int,
        worker_fd: int,
        trouble: Trouble,
        refused: Refused,
    ) -> None:
        self._is_shut = False
        self._has_refused = False
        self._ring = ring
        self._asked_fd = asked_fd
        self._worker_fd = worker_fd
        self._trouble = trouble
        self._refused = refused
        self._log = Log(part="disk", vm=vm)
        self._disk: VirtualDisk | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._serving: dict[int, asyncio.Task[None]] = {}
        self._retry = asyncio.Event()
        self._is_stuck = False
        self._is_ending = False

    async def serve(self, disk: VirtualDisk) -> None:
        """Start serving, or continue with a reopened handle of the same disk."""
        begins, self._disk = self._disk is None, disk
        self._retry.set()
        if begins and not self._is_ending:
            self._loop = asyncio.get_running_loop()
            self._loop.add_reader(self._asked_fd, self._heard)
            self._look()

    def shut(self, is_shut: bool) -> None:
        """Block or unblock new requests while the guest is paused for a migration.

        A request that arrives while blocked is refused and logged. May be called from any thread,
        and must be called before the worker is notified.
        """
        self._is_shut = is_shut
        self._has_refused = self._has_refused and is_shut
        if not is_shut and self._loop is not None:
            self._loop.call_soon_threadsafe(self._look)

    async def end(self) -> None:
        """Stop serving. On return, no I/O of this VM can reach the disk."""
        self._is_ending = True
        if self._loop is not None:
            self._loop.remove_reader(self._asked_fd)
            self._loop = None
        self._retry.set()
        if left := set(self._serving.values()):
            _, left = await asyncio.wait(left, timeout=END_WITHIN_S)
            for task in left:
                task.cancel()
            await asyncio.gather(*left, return_exceptions=True)
        self._disk = None

    def _heard(self) -> None:
        os.eventfd_read(self._asked_fd)
        self._look()

    def _look(self) -> None:
        if self._is_ending:
            return
        for slot in range(SLOTS):
            if slot in self._serving or self._ring.turn(slot) is not Turn.ASKED:
                continue
            wanted = self._ring.wanted(slot)
            if self._is_shut:
                self._log.error("disk-request-refused", deed=wanted.deed.name, epoch=wanted.epoch)
                if not self._has_refused:
                    self._has_refused = True
                    self._refused(wanted)
                continue
            self._serving[slot] = asyncio.create_task(self._carry_out(wanted))

    async def _carry_out(self, wanted: Wanted) -> None:
        try:
            while not self._is_ending:
                self._retry.clear()
                if await self._try(wanted):
                    self._ring.answer(wanted.slot)
                    os.eventfd_write(self._worker_fd, 1)
                    return
                await self._wait()
        finally:
            with contextlib.suppress(BufferError):  # a lower layer still holds a view
                wanted.data.release()
            del self._serving[wanted.slot]

    async def _try(self, wanted: Wanted) -> bool:
        disk = self._disk
        assert disk is not None, "no request is dispatched before the disk is opened"
        try:
            match wanted.deed:
                case Deed.READ:
                    await disk.read_into(wanted.offset, wanted.data)
                case Deed.WRITE | Deed.WRITE_THROUGH:
                    fua = wanted.deed is Deed.WRITE_THROUGH
                    await disk.write(wanted.offset, (wanted.data,), fua)
                case Deed.FLUSH:
                    await disk.flush()
        except (ClusterError, OSError) as error:
            self._is_stuck = True
            # An error on an old handle is not fatal if the disk has been reopened since.
            self._trouble(str(error), isinstance(error, FINAL) and disk is self._disk)
            return False
        if self._is_stuck:
            self._is_stuck = False
            self._trouble("", False)
        return True

    async def _wait(self) -> None:
        with contextlib.suppress(TimeoutError):  # retry after the interval, or sooner if woken
            await asyncio.wait_for(self._retry.wait(), AGAIN_S)
