"""Execution of a VM's disk requests on the disk loop."""

import asyncio
import contextlib
import contextvars
import os
from collections.abc import Callable

from agent.guests.disk_queue import SLOTS, DiskOp
from agent.io.log import Logger
from agent.storage.errors import Conflict, StaleEpoch
from agent.storage.io.meter import GUEST_METER, IoMeter, Operation
from agent.storage.vdisk.io.interface import VirtualDisk
from agent.storage.vdisk.io.ring import Ring, RingRequest, SlotState
from protocol.errors import ClusterError

RETRY_INTERVAL_S = 0.5
DRAIN_TIMEOUT_S = 5.0
"""How long in-flight requests may run after a VM stops before they are cancelled."""

FATAL_ERRORS = (Conflict, StaleEpoch)
"""Errors that no retry can fix: this incarnation, or this epoch of the VM, has lost the disk."""

COUNTED_AS: dict[DiskOp, Operation] = {
    DiskOp.READ: "read",
    DiskOp.WRITE: "write",
    DiskOp.WRITE_THROUGH: "write",
    DiskOp.FLUSH: "flush",
}

ErrorCallback = Callable[[Exception | None, bool], None]
"""Called after each failed attempt with the error and whether it is fatal, and with None
when all failed requests have succeeded.
"""

RefusalCallback = Callable[[RingRequest], None]
"""Called with the first request that is refused while the server is blocked."""


class DiskServer:
    """Serves one VM's disks. A failed request is retried until it succeeds.

    The guest sees only a delay. Call every method except `set_blocked` on the disk loop.
    """

    def __init__(
        self,
        vm: str,
        ring: Ring,
        submit_fd: int,
        worker_fd: int,
        on_error: ErrorCallback,
        on_refused: RefusalCallback,
        meter: IoMeter | None = None,
    ) -> None:
        self._meter = meter or IoMeter()
        self._context = contextvars.copy_context()
        self._context.run(GUEST_METER.set, self._meter)
        self._is_blocked = False
        self._has_refused = False
        self._ring = ring
        self._submit_fd = submit_fd
        self._worker_fd = worker_fd
        self._on_error = on_error
        self._on_refused = on_refused
        self._log = Logger(part="disk", vm=vm)
        self._disks: tuple[VirtualDisk, ...] = ()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._serving: dict[int, asyncio.Task[None]] = {}
        self._retry = asyncio.Event()
        self._stuck_slots: set[int] = set()
        self._is_stopping = False

    async def serve(self, *disks: VirtualDisk) -> None:
        """Start serving, or continue with reopened handles of the same disks."""
        is_first, self._disks = not self._disks, disks
        self._retry.set()
        if is_first and not self._is_stopping:
            self._loop = asyncio.get_running_loop()
            self._loop.add_reader(self._submit_fd, self._on_readable)
            self._dispatch()

    @property
    def is_stuck(self) -> bool:
        """Whether a request is being retried. Its success is reported. Any thread may read this."""
        return bool(self._stuck_slots)

    def set_blocked(self, is_blocked: bool) -> None:
        """Block or unblock new requests while the guest is paused for a migration.

        A request that arrives while blocked is refused and logged. May be called from any thread,
        and must be called before the worker is notified.
        """
        self._is_blocked = is_blocked
        self._has_refused = self._has_refused and is_blocked
        if not is_blocked and self._loop is not None:
            self._loop.call_soon_threadsafe(self._dispatch)

    async def stop(self) -> None:
        """Stop serving. On return, no I/O of this VM can reach the disk."""
        self._is_stopping = True
        if self._loop is not None:
            self._loop.remove_reader(self._submit_fd)
            self._loop = None
        self._retry.set()
        if pending := set(self._serving.values()):
            _, pending = await asyncio.wait(pending, timeout=DRAIN_TIMEOUT_S)
            for task in pending:
                task.cancel()
            await asyncio.gather(*pending, return_exceptions=True)
        self._disks = ()

    def _on_readable(self) -> None:
        os.eventfd_read(self._submit_fd)
        self._dispatch()

    def _dispatch(self) -> None:
        if self._is_stopping:
            return
        for slot in range(SLOTS):
            if slot in self._serving or self._ring.state(slot) is not SlotState.ASKED:
                continue
            request = self._ring.request(slot)
            if self._is_blocked:
                self._log.error(
                    "disk-request-refused", deed=request.operation.name, epoch=request.epoch
                )
                if not self._has_refused:
                    self._has_refused = True
                    self._on_refused(request)
                continue
            self._serving[slot] = asyncio.create_task(self._execute(request), context=self._context)

    async def _execute(self, request: RingRequest) -> None:
        size_bytes = 0 if request.operation is DiskOp.FLUSH else len(request.data)
        completed = None
        began_at = self._meter.begin()
        try:
            while not self._is_stopping:
                self._retry.clear()
                if await self._attempt(request):
                    self._ring.complete(request.slot)
                    os.eventfd_write(self._worker_fd, 1)
                    completed = COUNTED_AS[request.operation]
                    return
                await self._wait_before_retry()
        finally:
            self._meter.end(began_at, completed, size_bytes)
            with contextlib.suppress(BufferError):  # a lower layer still holds a view
                request.data.release()
            del self._serving[request.slot]

    async def _attempt(self, request: RingRequest) -> bool:
        disk = self._disks[request.disk]
        try:
            match request.operation:
                case DiskOp.READ:
                    await disk.read_into(request.offset, request.data)
                case DiskOp.WRITE | DiskOp.WRITE_THROUGH:
                    fua = request.operation is DiskOp.WRITE_THROUGH
                    await disk.write(request.offset, (request.data,), fua)
                case DiskOp.FLUSH:
                    await disk.flush()
        except (ClusterError, OSError) as error:
            self._stuck_slots.add(request.slot)
            # An error on an old handle is not fatal if the disk has been reopened since.
            is_current = disk is self._disks[request.disk]
            self._on_error(error, isinstance(error, FATAL_ERRORS) and is_current)
            return False
        if request.slot in self._stuck_slots:
            self._stuck_slots.remove(request.slot)
            if not self._stuck_slots:
                self._on_error(None, False)
        return True

    async def _wait_before_retry(self) -> None:
        with contextlib.suppress(TimeoutError):  # retry after the interval, or sooner if woken
            await asyncio.wait_for(self._retry.wait(), RETRY_INTERVAL_S)
