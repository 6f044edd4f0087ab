"""The driver of the CSV client: executes its actions and performs file I/O.

Each I/O asks the state machine for its route, and asks again after every failure or wait. Callers
therefore see transient failures as delays and get an error only when it is permanent.
"""

import asyncio
import contextlib
import itertools
from collections import deque
from collections.abc import Callable, Coroutine, Mapping
from functools import partial
from typing import Any

from agent.storage.csv import client_events
from agent.storage.csv.client import VolumeClient
from agent.storage.csv.client_events import ClientAction, ClientEvent, Placement
from agent.storage.csv.io.blocks import read_runs, write_runs
from agent.storage.csv.io.bulk import BulkQueue
from agent.storage.csv.io.framing import Buffers
from agent.storage.csv.io.in_flight import InFlightTracker
from agent.storage.csv.io.mount import NO_SPACE_RETRY_S
from agent.storage.csv.io.owner_link import NO_DATA, OwnerLink, RemoteLink
from agent.storage.csv.io.service import extents_from_reply
from agent.storage.csv.owner import FENCED, NO_LEASE, NOT_OWNER, NOT_REDIRECTED
from agent.storage.csv.preallocation import Preallocator
from agent.storage.csvfs.extents import Extent, blocks_for, total_blocks, written_ranges
from agent.storage.errors import (
    Conflict,
    NoSpace,
    PathLost,
    RequestInDoubt,
    VolumeError,
    error_from_code,
)
from agent.storage.io.disk_loop import run_to_completion
from agent.storage.io.meter import GUEST_METER, IoMeter, Operation
from agent.storage.io.progress import long_request, note_progress
from agent.storage.iscsi.io.lun import Lun
from protocol import messages
from protocol.disks import VolumeAccess
from protocol.errors import ClusterError, PeerUnreachable
from protocol.messages import VolumeAnswer, VolumeRequest
from protocol.names import Epoch, Incarnation, NetworkName, VmName

TRANSIENT_CODES = {NOT_OWNER, NO_LEASE, NOT_REDIRECTED, FENCED}
"""Denials that are not about the request itself: the owner changed, or the client must reattach."""

STOPPED = "This node no longer uses the volume."
OUT_OF_SERVICE = (VolumeAccess.MAINTENANCE, VolumeAccess.OFFLINE)


class ClientDriver:
    """This node's access to one volume. Use it only on the disk loop."""

    def __init__(
        self,
        me: Incarnation,
        lun: Callable[[], Lun | None],
        link: Callable[[Placement, Callable[[ClientEvent], None]], OwnerLink],
        on_give_up_key: Callable[[int], None],
        on_access_change: Callable[[VolumeAccess, str], None],
        *,
        meter: IoMeter | None = None,
        networks: Mapping[str, NetworkName] | None = None,
    ) -> None:
        """`networks` names this node's addresses. I/O over them counts as redirected."""
        self._meter = meter or IoMeter()
        self._networks = networks or {}
        self.client = VolumeClient(me)
        self._lun = lun
        self._make_link = link
        self._on_give_up_key = on_give_up_key
        self._on_access_change = on_access_change
        self._link: OwnerLink | None = None
        self._link_task: asyncio.Task[None] | None = None
        self._in_flight = InFlightTracker()
        self.bulk_reads = BulkQueue()
        self.bulk_writes = BulkQueue()
        self._waiters: deque[asyncio.Future[None]] = deque()
        self._inbox: deque[ClientEvent] = deque()
        self._handles = itertools.count(1)
        self._request_ids = itertools.count(1)
        self._preallocators: dict[int, Preallocator] = {}
        self._tasks: set[asyncio.Task[object]] = set()
        self._is_stopped = False
        self._opening: set[tuple[int, Epoch]] = set()
        """The handles whose `OpenFile` the owner of an epoch has not answered yet."""

        self._returning = 0
        self._unreturned: list[int] = []
        """The grants of files that were closed while the volume was out of service."""

    @property
    def network(self) -> NetworkName | None:
        """The network of the connection to an owner on another node. Any thread may read this."""
        link = self._link
        address = link.address if isinstance(link, RemoteLink) else None
        return self._networks.get(address[0]) if address and self.client.is_connected else None

    # ---- entry point

    def feed(self, event: ClientEvent) -> None:
        """Handle an event. One that arises while another is being handled is queued."""
        self._inbox.append(event)
        if len(self._inbox) > 1:
            return
        while self._inbox:
            try:
                for action in self.client.handle(self._inbox[0]):
                    self._execute(action)
            finally:
                self._inbox.popleft()

    def _execute(self, action: ClientAction) -> None:
        epoch = self.client.epoch
        match action:
            case client_events.Connect(placement):
                self._disconnect()
                self._link = link = self._make_link(placement, self.feed)
                self._link_task = asyncio.get_running_loop().create_task(link.run())
            case client_events.Disconnect():
                self._disconnect()
            case client_events.Drain(mode_seq):
                self._spawn(self._drain(mode_seq))
            case client_events.GiveUpKey(generation):
                self._on_give_up_key(generation)
            case client_events.RequestRedirect(mode_seq, generation):
                agreed: ClientEvent = client_events.RedirectAgreed(mode_seq)
                self._spawn(
                    self._request_mode(
                        agreed, lambda request_id: messages.Redirect(request_id, generation)
                    )
                )
            case client_events.RequestDirect(mode_seq):
                agreed = client_events.DirectAgreed(mode_seq)
                self._spawn(
                    self._request_mode(agreed, lambda request_id: messages.GoDirect(request_id))
                )
            case client_events.RequestOpen(handle) if (handle, epoch) in self._opening:
                self._execute(client_events.Wake())
            case client_events.RequestOpen(handle):
                self._opening.add((handle, epoch))
                self._spawn(self._open_at_owner(action, epoch))
            case client_events.RefreshExtents(handle, grant):
                extents_request = partial(messages.GetExtents, grant=grant, first=0)
                self._spawn(self._resolve_file(handle, epoch, extents_request))
            case client_events.ReturnGrant(grant):
                self._returning += 1
                self._spawn(self._return_grant(grant))
            case client_events.Wake():
                waiting, self._waiters = self._waiters, deque()
                for waiter in waiting:
                    if not waiter.done():
                        waiter.set_result(None)
            case client_events.ReportAccess(access, reason):
                self._on_access_change(access, reason)
                while self._unreturned and access not in OUT_OF_SERVICE:
                    self._execute(client_events.ReturnGrant(self._unreturned.pop()))

    def _disconnect(self) -> None:
        if self._link_task is not None:
            self._link_task.cancel()
        self._link = self._link_task = None

    def _spawn(self, work: Coroutine[Any, Any, object]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def stop(self) -> None:
        """Stop using the volume. Waiting I/O fails with `PathLost`."""
        tasks = {*self._tasks, *([self._link_task] if self._link_task else [])}
        self._disconnect()
        for task in tasks:
            task.cancel()
        self.fail_requests()
        if tasks:
            await asyncio.wait(tasks)

    def fail_requests(self) -> None:
        """Fail the I/O that waits, and all later I/O, such as a failed job's clean-up."""
        self._is_stopped = True
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_exception(PathLost(STOPPED))

    def _route(
        self, handle: int, offset: int, length: int, *, writes: bool
    ) -> client_events.IoRoute:
        route = self.client.route(handle, offset, length, writes=writes)
        if self._is_stopped and not isinstance(route, client_events.PermanentFailure):
            raise PathLost(STOPPED)
        return route

    # ---- requests to the owner

    async def _drain(self, mode_seq: int) -> None:
        await self._in_flight.wait_drained(mode_seq)
        self.feed(client_events.Drained(mode_seq))

    async def _request_mode(
        self, agreed: ClientEvent, make_request: Callable[[int], VolumeRequest]
    ) -> None:
        """Request an I/O mode, retrying for as long as this link to the owner is current."""
        link = self._link
        while link is not None and link is self._link:
            with contextlib.suppress(PeerUnreachable, TimeoutError):
                await self._send_request(link, make_request(next(self._request_ids)))
                self.feed(agreed)
                return
            if not self.client.is_connected:
                return

    async def _open_at_owner(self, file: client_events.RequestOpen, epoch: Epoch) -> None:
        """Resend one request until this owner answers, even if the handle is closed meanwhile.

        By its number the owner finds the grant of a lost reply, which nobody could return.
        """
        request = messages.OpenFile(
            request=next(self._request_ids),
            path=file.path,
            is_writable=file.is_writable,
            vm=file.vm,
            vm_epoch=file.vm_epoch,
        )
        try:
            while epoch == self.client.epoch:
                if self._link is None or not self.client.is_connected:
                    await self._wait_for_wake()
                elif await self._resolve_file(file.handle, epoch, lambda _new_id: request):
                    return
        except PathLost:
            pass  # this node no longer uses the volume
        finally:
            self._opening.remove((file.handle, epoch))
            self._execute(client_events.Wake())

    async def _resolve_file(
        self, handle: int, epoch: Epoch, make_request: Callable[[int], VolumeRequest]
    ) -> bool:
        """Open a file, or fetch its current extents. Return False if the owner is lost first."""
        link = self._link
        while link is not None and link is self._link and self.client.is_connected:
            try:
                opened = await self._send_request(link, make_request(next(self._request_ids)))
                await self._on_file_opened(link, handle, epoch, opened)
                return True
            except (PeerUnreachable, TimeoutError):
                continue
            except NoSpace:
                await asyncio.sleep(NO_SPACE_RETRY_S)
            except VolumeError as error:
                code = type(error).__name__
                self.feed(client_events.FileRefused(handle, epoch, code, error.message))
                return True
        return False

    async def _on_file_opened(
        self, link: OwnerLink, handle: int, epoch: Epoch, opened: VolumeAnswer
    ) -> None:
        assert isinstance(opened, messages.FileOpened), "expected a FileOpened reply"
        extents = await self._fetch_extents(link, opened)
        while total_blocks(extents) != blocks_for(opened.size_bytes):
            # The file was converted between two pages of extents, so they are inconsistent.
            opened = await self._send_request(
                link, messages.GetExtents(next(self._request_ids), opened.grant, 0)
            )
            assert isinstance(opened, messages.FileOpened), "expected a FileOpened reply"
            extents = await self._fetch_extents(link, opened)
        self.feed(
            client_events.FileResolved(handle, epoch, opened.grant, opened.size_bytes, extents)
        )

    async def _fetch_extents(
        self, link: OwnerLink, opened: messages.FileOpened
    ) -> tuple[Extent, ...]:
        """Fetch all extents, page by page."""
        extents, page = extents_from_reply(opened), opened
        while page.extents and len(extents) < page.extents_total:
            extents_request = messages.GetExtents(
                next(self._request_ids), opened.grant, len(extents)
            )
            reply = await self._send_request(link, extents_request)
            assert isinstance(reply, messages.FileOpened), "expected a FileOpened reply"
            page = reply
            extents += extents_from_reply(page)
        return extents

    async def _return_grant(self, grant: int) -> None:
        """Wait for an owner if need be, because a grant outlives the one that gave it."""
        try:
            await self.request(lambda request_id: messages.CloseFile(request_id, grant))
        except ClusterError:  # with an owner in service: it was fenced, or is returned twice
            if self.client.access in OUT_OF_SERVICE:
                self._unreturned.append(grant)
        self._returning -= 1
        if not self._returning:
            self._execute(client_events.Wake())

    async def wait_until_closed(self) -> None:
        """Wait until the owner knows of all files that have been closed here."""
        while self._returning or self._is_opening_a_closed_file():
            await self._wait_for_wake()

    def _is_opening_a_closed_file(self) -> bool:
        if self.client.access in OUT_OF_SERVICE:
            return False
        return any(handle not in self.client.files for handle, _ in self._opening)

    async def request(self, make_request: Callable[[int], VolumeRequest]) -> VolumeAnswer:
        """Send a metadata request, waiting for an owner. Raises `VolumeError` if refused.

        The request is resent after a lost reply, so it may be executed twice. If it cannot be
        resent, the error is `RequestInDoubt`.
        """
        was_sent = False
        while True:
            link = self._link
            if link is not None and self.client.is_connected:
                was_sent = True
                with contextlib.suppress(PeerUnreachable, TimeoutError):
                    return await self._send_request(link, make_request(next(self._request_ids)))
            elif self.client.access in OUT_OF_SERVICE:
                raise (RequestInDoubt if was_sent else VolumeError)(self.client.reason)
            else:
                await self._wait_for_wake()

    async def _send_request(
        self,
        link: OwnerLink,
        request: VolumeRequest,
        data: Buffers = (),
        target: memoryview = NO_DATA,
    ) -> VolumeAnswer:
        try:
            reply = await link.send_request(request, data, target)
        except PeerUnreachable:
            await asyncio.sleep(0)  # let the link notice the failure before the caller retries
            raise
        if not isinstance(reply, messages.Failed):
            note_progress()
            return reply
        if reply.code in TRANSIENT_CODES:
            if link is self._link:
                link.reconnect(reply.reason)
            await asyncio.sleep(0)
            raise PeerUnreachable(reply.reason)
        raise error_from_code(reply.code, reply.reason)

    # ---- files

    async def open(self, path: str, writable: bool, vm: VmName, epoch: Epoch) -> int:
        """Open a file and return its handle, waiting for an owner. A refusal is raised."""
        handle = next(self._handles)
        self.feed(client_events.OpenRequested(handle, path, writable, vm, epoch))
        try:
            while (file := self.client.files[handle]).epoch is None:
                if file.refusal is not None:
                    raise error_from_code(*file.refusal)
                if self.client.access in OUT_OF_SERVICE:
                    raise VolumeError(f"{path} cannot be opened: {self.client.reason}")
                if file.lost_reason is not None:
                    raise VolumeError(f"{path} cannot be opened: {file.lost_reason}")
                await self._wait_for_wake()
        except BaseException:
            self.feed(client_events.FileClosed(handle))
            raise
        return handle

    def size_bytes(self, handle: int) -> int:
        return self.client.files[handle].size_bytes

    async def grow(self, handle: int, size_bytes: int) -> None:
        """Extend an open file to at least this size. Raises `StaleEpoch` and `VolumeFull`."""
        await self._refresh(handle)  # checks the epoch, which `GrowFile` does not carry
        if self.size_bytes(handle) < size_bytes:
            path = self.client.files[handle].request.path
            await self.request(lambda request_id: messages.GrowFile(request_id, path, size_bytes))
            await self._refresh(handle)

    async def allocated(self, handle: int) -> list[range]:
        """Return the byte ranges of an open file that have been prepared for writing."""
        await self._refresh(handle)
        file = self.client.files[handle]
        return written_ranges(file.extents, file.size_bytes)

    async def _refresh(self, handle: int) -> None:
        """Fetch an open file's current size and extents."""
        while True:
            route = self._route(handle, 0, 0, writes=False)
            link, epoch = self._link, self.client.epoch
            if not isinstance(route, client_events.DirectIo | client_events.RedirectedIo):
                await self._wait_or_raise(route)
            elif link is None:
                await asyncio.sleep(0)
            else:
                grant = self.client.files[handle].grant
                with contextlib.suppress(PeerUnreachable, TimeoutError):
                    request = messages.GetExtents(next(self._request_ids), grant, 0)
                    opened = await self._send_request(link, request)
                    await self._on_file_opened(link, handle, epoch, opened)
                    if epoch == self.client.epoch and handle in self.client.files:
                        return

    def close(self, handle: int) -> None:
        self._preallocators.pop(handle, None)
        self.feed(client_events.FileClosed(handle))

    async def read(self, handle: int, offset: int, target: memoryview) -> None:
        completed: Operation | None = None
        began_at = self._meter.begin()
        try:
            while True:
                route = self._route(handle, offset, len(target), writes=False)
                match route:
                    case client_events.DirectIo(mode_seq, runs):
                        if await self._direct_io(
                            mode_seq, lambda lun: read_runs(lun, runs, target)
                        ):
                            break
                    case client_events.RedirectedIo(mode_seq, grant):
                        request_id = next(self._request_ids)
                        request = messages.ReadFile(request_id, grant, offset, len(target))
                        if await self._redirected_io(mode_seq, request, (), target):
                            self._count_redirected(len(target))
                            break
                    case _:
                        await self._wait_or_raise(route)
            completed = "read"
        finally:
            self._meter.end(began_at, completed, len(target))

    async def write(self, handle: int, offset: int, buffers: Buffers, durable: bool) -> None:
        length = sum(len(buffer) for buffer in buffers)
        completed: Operation | None = None
        began_at = self._meter.begin()
        try:
            while True:
                route = self._route(handle, offset, length, writes=True)
                match route:
                    case client_events.DirectIo(mode_seq, runs):
                        if await self._direct_io(
                            mode_seq, lambda lun: write_runs(lun, runs, buffers, durable)
                        ):
                            break
                    case client_events.ConvertFirst(mode_seq, grant):
                        await self._convert(handle, mode_seq, grant, offset, length)
                    case client_events.RedirectedIo(mode_seq, grant):
                        request_id = next(self._request_ids)
                        request = messages.WriteFile(request_id, grant, offset, durable, length)
                        if await self._redirected_io(mode_seq, request, buffers):
                            self._count_redirected(length)
                            break
                    case _:
                        await self._wait_or_raise(route)
            completed = "write"
        finally:
            self._meter.end(began_at, completed, length)

    async def flush(self, handle: int) -> None:
        """Flush the disk's cache. All writers share it, so either route will do."""
        completed: Operation | None = None
        began_at = self._meter.begin()
        try:
            while True:
                route = self._route(handle, 0, 0, writes=False)
                match route:
                    case client_events.DirectIo(mode_seq, _):
                        if await self._direct_io(mode_seq, lambda lun: lun.flush()):
                            break
                    case client_events.RedirectedIo(mode_seq, _):
                        if await self._redirected_io(
                            mode_seq, messages.FlushVolume(next(self._request_ids))
                        ):
                            break
                    case _:
                        await self._wait_or_raise(route)
            completed = "flush"
        finally:
            self._meter.end(began_at, completed, 0)

    def _count_redirected(self, size_bytes: int) -> None:
        if (network := self.network) is None:
            return
        self._meter.add_redirected(network, size_bytes)
        if (guest_meter := GUEST_METER.get()) is not None:
            guest_meter.add_redirected(network, size_bytes)

    async def _wait_or_raise(self, route: client_events.IoRoute) -> None:
        if isinstance(route, client_events.PermanentFailure):
            if route.cause is client_events.FailureCause.DISK_LOST:
                raise Conflict(route.reason)
            raise error_from_code(route.code, route.reason)
        await self._wait_for_wake()

    async def _wait_for_wake(self) -> None:
        if self._is_stopped:
            raise PathLost(STOPPED)
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiters.append(waiter)
        await waiter

    async def _direct_io(
        self, mode_seq: int, work: Callable[[Lun], Coroutine[Any, Any, None]]
    ) -> bool:
        """Do direct I/O. Return False if it must be routed again."""
        with self._in_flight.track(mode_seq):
            try:
                return await run_to_completion(self._run_if_current(mode_seq, work))
            except PathLost as error:
                self.feed(client_events.IoFailed(mode_seq, error.message))
                return False
            except Conflict as error:
                # A conflict on a key that has since been given up means nothing.
                if mode_seq == self.client.mode_seq:
                    self.feed(client_events.KeyRefused(mode_seq, error.message))
                return False

    async def _run_if_current(
        self, mode_seq: int, work: Callable[[Lun], Coroutine[Any, Any, None]]
    ) -> bool:
        if mode_seq != self.client.mode_seq:
            return False  # the mode has changed; nothing was sent
        lun = self._lun()
        if lun is None:
            raise PathLost("The disk is not visible on any path.")
        await work(lun)
        note_progress()
        return True

    async def _redirected_io(
        self,
        mode_seq: int,
        request: VolumeRequest,
        data: Buffers = (),
        target: memoryview = NO_DATA,
    ) -> bool:
        link = self._link
        if link is None:
            await asyncio.sleep(0)
            return False
        with self._in_flight.track(mode_seq):
            try:
                await self._send_request(link, request, data, target)
            except (PeerUnreachable, TimeoutError):
                return False
        return True

    async def prepare_write(
        self, handle: int, offset: int, length: int, *, is_exact: bool = False
    ) -> None:
        """Have a range converted with one request, before it is written in pieces.

        With `is_exact`, nothing is preallocated beyond the range.
        """
        route = self._route(handle, offset, length, writes=True)
        if isinstance(route, client_events.ConvertFirst):
            await self._convert(
                handle, route.mode_seq, route.grant, offset, length, is_exact=is_exact
            )

    async def _convert(
        self,
        handle: int,
        mode_seq: int,
        grant: int,
        offset: int,
        length: int,
        *,
        is_exact: bool = False,
    ) -> None:
        link, epoch = self._link, self.client.epoch
        preallocator = self._preallocators.setdefault(handle, Preallocator())
        if link is None or preallocator.covers(offset, length):
            await (asyncio.sleep(0) if link is None else self._wait_for_wake())
            return
        limit = offset + length if is_exact else self.size_bytes(handle)
        low, high = preallocator.start(offset, length, limit)
        try:
            with (
                self._in_flight.track(mode_seq),
                long_request(),
                contextlib.suppress(PeerUnreachable, TimeoutError),
            ):
                request_id = next(self._request_ids)
                opened = await self._send_request(
                    link, messages.ConvertExtents(request_id, grant, low, high - low)
                )
                await self._on_file_opened(link, handle, epoch, opened)
        finally:
            preallocator.finish((low, high))
            self._execute(
                client_events.Wake()
            )  # writers waiting for this conversion send their own request if it failed
