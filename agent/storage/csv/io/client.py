"""The driver of the CSV client: executes its actions and performs file I/O.

Each I/O asks the state machine for its route, and asks again after every failure or wait. Callers
therefore see transient failures as delays and get an error only when it is permanent.
"""

import asyncio
import contextlib
import itertools
from collections import deque
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from agent.storage.csv import client_events
from agent.storage.csv.client import VolumeClient
from agent.storage.csv.client_events import ClientAction, ClientEvent, Place
from agent.storage.csv.io.framing import Buffers
from agent.storage.csv.io.in_flight import UnderWay
from agent.storage.csv.io.mount import read_runs, write_runs
from agent.storage.csv.io.owner_link import NO_DATA, OwnerLink
from agent.storage.csv.io.service import extents_of
from agent.storage.csv.owner import FENCED, NO_LEASE, NOT_OWNER, NOT_REDIRECTED
from agent.storage.csv.preallocation import Preparing
from agent.storage.csvfs.extents import Extent, blocks_for, total_blocks
from agent.storage.errors import Conflict, PathLost, VolumeError, told
from agent.storage.io.disk_loop import whole
from agent.storage.iscsi.io.lun import Lun
from protocol import messages
from protocol.disks import VolumeAccess
from protocol.errors import ClusterError, PeerUnreachable
from protocol.messages import VolumeAnswer, VolumeRequest
from protocol.names import Epoch, Incarnation, VmName

PASSING = {NOT_OWNER, NO_LEASE, NOT_REDIRECTED, FENCED}
"""Denials that are not about the request itself: the owner changed, or the client must reattach."""


class VolumeUse:
    """This node's access to one volume. Use it only on the disk loop."""

    def __init__(
        self,
        me: Incarnation,
        lun: Callable[[], Lun | None],
        link: Callable[[Place, Callable[[ClientEvent], None]], OwnerLink],
        give_up: Callable[[int], None],
        show: Callable[[VolumeAccess, str], None],
    ) -> None:
        self.client = VolumeClient(me)
        self._lun = lun
        self._make_link = link
        self._give_up = give_up
        self._show = show
        self._link: OwnerLink | None = None
        self._linking: asyncio.Task[None] | None = None
        self._under_way = UnderWay()
        self._waiters: deque[asyncio.Future[None]] = deque()
        self._inbox: deque[ClientEvent] = deque()
        self._handles = itertools.count(1)
        self._numbers = itertools.count(1)
        self._preparing: dict[int, Preparing] = {}
        self._jobs: set[asyncio.Task[None]] = set()

    # ---- entry point

    def feed(self, event: ClientEvent) -> None:
        """Handle an event. One that arises while another is being handled is queued."""
        self._inbox.append(event)
        if len(self._inbox) > 1:
            return
        while self._inbox:
            try:
                for action in self.client.handle(self._inbox[0]):
                    self._do(action)
            finally:
                self._inbox.popleft()

    def _do(self, action: ClientAction) -> None:
        epoch = self.client.epoch
        match action:
            case client_events.Reach(place):
                self._hang_up()
                self._link = link = self._make_link(place, self.feed)
                self._linking = asyncio.get_running_loop().create_task(link.run())
            case client_events.HangUp():
                self._hang_up()
            case client_events.Drain(turn):
                self._job(self._drain(turn))
            case client_events.GiveUpKey(generation):
                self._give_up(generation)
            case client_events.AskRedirect(turn, generation):
                agreed: ClientEvent = client_events.RedirectAgreed(turn)
                self._job(self._agree(agreed, lambda number: messages.Redirect(number, generation)))
            case client_events.AskDirect(turn):
                agreed = client_events.DirectAgreed(turn)
                self._job(self._agree(agreed, lambda number: messages.GoDirect(number)))
            case client_events.AskFile(handle, path, is_writable, vm, vm_epoch):
                words = path, is_writable, vm, vm_epoch
                self._job(
                    self._find(handle, epoch, lambda number: messages.OpenFile(number, *words))
                )
            case client_events.LookAgain(handle, grant):
                look = partial(messages.LookAtFile, grant=grant, first=0)
                self._job(self._find(handle, epoch, look))
            case client_events.ReturnGrant(grant):
                self._job(self._return(grant))
            case client_events.Wake():
                waiting, self._waiters = self._waiters, deque()
                for waiter in waiting:
                    if not waiter.done():
                        waiter.set_result(None)
            case client_events.Show(access, reason):
                self._show(access, reason)

    def _hang_up(self) -> None:
        if self._linking is not None:
            self._linking.cancel()
        self._link = self._linking = None

    def _job(self, work: Coroutine[Any, Any, None]) -> None:
        job = asyncio.get_running_loop().create_task(work)
        self._jobs.add(job)
        job.add_done_callback(self._jobs.discard)

    async def end(self) -> None:
        """Stop using the volume. Waiting I/O fails with `PathLost`."""
        jobs = {*self._jobs, *([self._linking] if self._linking else [])}
        self._hang_up()
        for job in jobs:
            job.cancel()
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_exception(PathLost("This node no longer uses the volume."))
        if jobs:
            await asyncio.wait(jobs)

    # ---- requests to the owner

    async def _drain(self, turn: int) -> None:
        await self._under_way.drained(turn)
        self.feed(client_events.Drained(turn))

    async def _agree(self, agreed: ClientEvent, make: Callable[[int], VolumeRequest]) -> None:
        """Request an I/O mode, retrying for as long as this link to the owner is current."""
        link = self._link
        while link is not None and link is self._link:
            with contextlib.suppress(PeerUnreachable, TimeoutError):
                await self._ask(link, make(next(self._numbers)))
                self.feed(agreed)
                return
            if not self.client.is_reached:
                return

    async def _find(self, handle: int, epoch: Epoch, make: Callable[[int], VolumeRequest]) -> None:
        """Open a file, or fetch its current extents."""
        link = self._link
        while link is not None and link is self._link and self.client.is_reached:
            try:
                opened = await self._ask(link, make(next(self._numbers)))
                await self._found(link, handle, epoch, opened)
                return
            except (PeerUnreachable, TimeoutError):
                continue
            except VolumeError as error:
                code = type(error).__name__
                self.feed(client_events.FileRefused(handle, epoch, code, error.message))
                return

    async def _found(
        self, link: OwnerLink, handle: int, epoch: Epoch, opened: VolumeAnswer
    ) -> None:
        assert isinstance(opened, messages.FileOpened), "expected a FileOpened reply"
        extents = await self._extents(link, opened)
        while total_blocks(extents) != blocks_for(opened.size_bytes):
            # The file was converted between two pages of extents, so they are inconsistent.
            opened = await self._ask(
                link, messages.LookAtFile(next(self._numbers), opened.grant, 0)
            )
            assert isinstance(opened, messages.FileOpened), "expected a FileOpened reply"
            extents = await self._extents(link, opened)
        self.feed(client_events.FileFound(handle, epoch, opened.grant, opened.size_bytes, extents))

    async def _extents(self, link: OwnerLink, opened: messages.FileOpened) -> tuple[Extent, ...]:
        """Fetch all extents, page by page."""
        extents, more = extents_of(opened), opened
        while more.extents and len(extents) < more.extents_total:
            look = messages.LookAtFile(next(self._numbers), opened.grant, len(extents))
            answer = await self._ask(link, look)
            assert isinstance(answer, messages.FileOpened), "expected a FileOpened reply"
            more = answer
            extents += extents_of(more)
        return extents

    async def _return(self, grant: int) -> None:
        if self._link is not None:
            # Ignore failures: a grant that was fenced or lost with its owner is gone too.
            with contextlib.suppress(ClusterError, TimeoutError):
                await self._ask(self._link, messages.CloseFile(next(self._numbers), grant))

    async def ask(self, make: Callable[[int], VolumeRequest]) -> VolumeAnswer:
        """Send a metadata request, waiting for an owner. Raises `VolumeError` if refused.

        The request is resent after a lost reply, so it may be executed twice.
        """
        while True:
            link = self._link
            if link is not None and self.client.is_reached:
                with contextlib.suppress(PeerUnreachable, TimeoutError):
                    return await self._ask(link, make(next(self._numbers)))
            elif self.client.access in (VolumeAccess.MAINTENANCE, VolumeAccess.OFFLINE):
                raise VolumeError(self.client.reason)
            else:
                await self._woken()

    async def _ask(
        self,
        link: OwnerLink,
        request: VolumeRequest,
        data: Buffers = (),
        target: memoryview = NO_DATA,
    ) -> VolumeAnswer:
        try:
            answer = await link.ask(request, data, target)
        except PeerUnreachable:
            await asyncio.sleep(0)  # let the link notice the failure before the caller retries
            raise
        if not isinstance(answer, messages.Failed):
            return answer
        if answer.code in PASSING:
            if link is self._link:
                link.renew(answer.reason)
            await asyncio.sleep(0)
            raise PeerUnreachable(answer.reason)
        raise told(answer.code, answer.reason)

    # ---- files

    async def open(self, path: str, writable: bool, vm: VmName, epoch: Epoch) -> int:
        """Open a file and return its handle, waiting for an owner. A refusal is raised."""
        handle = next(self._handles)
        self.feed(client_events.FileWanted(handle, path, writable, vm, epoch))
        try:
            while (file := self.client.files[handle]).epoch is None:
                if file.refusal is not None:
                    raise told(*file.refusal)
                if self.client.access in (VolumeAccess.MAINTENANCE, VolumeAccess.OFFLINE):
                    raise VolumeError(f"{path} cannot be opened: {self.client.reason}")
                await self._woken()
        except BaseException:
            self.feed(client_events.FileLeft(handle))
            raise
        return handle

    def size_bytes(self, handle: int) -> int:
        return self.client.files[handle].size_bytes

    def close(self, handle: int) -> None:
        self._preparing.pop(handle, None)
        self.feed(client_events.FileLeft(handle))

    async def read(self, handle: int, offset: int, target: memoryview) -> None:
        while True:
            way = self.client.way(handle, offset, len(target), writes=False)
            match way:
                case client_events.Straight(turn, runs):
                    if await self._straight(turn, lambda lun: read_runs(lun, runs, target)):
                        return
                case client_events.ThroughOwner(turn, grant):
                    number = next(self._numbers)
                    request = messages.ReadFile(number, grant, offset, len(target))
                    if await self._through(turn, request, (), target):
                        return
                case _:
                    await self._otherwise(way)

    async def write(self, handle: int, offset: int, buffers: Buffers, durable: bool) -> None:
        length = sum(len(buffer) for buffer in buffers)
        while True:
            way = self.client.way(handle, offset, length, writes=True)
            match way:
                case client_events.Straight(turn, runs):
                    if await self._straight(
                        turn, lambda lun: write_runs(lun, runs, buffers, durable)
                    ):
                        return
                case client_events.ConvertFirst(turn, grant):
                    await self._convert(handle, turn, grant, offset, length)
                case client_events.ThroughOwner(turn, grant):
                    number = next(self._numbers)
                    request = messages.WriteFile(number, grant, offset, durable, length)
                    if await self._through(turn, request, buffers):
                        return
                case _:
                    await self._otherwise(way)

    async def flush(self, handle: int) -> None:
        """Flush the disk's cache. All writers share it, so either route will do."""
        while True:
            way = self.client.way(handle, 0, 0, writes=False)
            match way:
                case client_events.Straight(turn, _):
                    if await self._straight(turn, lambda lun: lun.flush()):
                        return
                case client_events.ThroughOwner(turn, _):
                    if await self._through(turn, messages.FlushVolume(next(self._numbers))):
                        return
                case _:
                    await self._otherwise(way)

    async def _otherwise(self, way: client_events.Way) -> None:
        if isinstance(way, client_events.Ended):
            if way.why is client_events.Never.DISK_LOST:
                raise Conflict(way.reason)
            raise told(way.code, way.reason)
        await self._woken()

    async def _woken(self) -> None:
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiters.append(waiter)
        await waiter

    async def _straight(self, turn: int, work: Callable[[Lun], Coroutine[Any, Any, None]]) -> bool:
        """Do direct I/O. Return False if it must be routed again."""
        with self._under_way.counted(turn):
            try:
                return await whole(self._begun(turn, work))
            except PathLost as error:
                self.feed(client_events.IoFailed(turn, error.message))
                return False
            except Conflict as error:
                # A conflict on a key that has since been given up means nothing.
                if turn == self.client.turn:
                    self.feed(client_events.KeyRefused(turn, error.message))
                return False

    async def _begun(self, turn: int, work: Callable[[Lun], Coroutine[Any, Any, None]]) -> bool:
        if turn != self.client.turn:
            return False  # the mode has changed; nothing was sent
        lun = self._lun()
        if lun is None:
            raise PathLost("The disk is not visible on any path.")
        await work(lun)
        return True

    async def _through(
        self, turn: int, request: VolumeRequest, data: Buffers = (), target: memoryview = NO_DATA
    ) -> bool:
        link = self._link
        if link is None:
            await asyncio.sleep(0)
            return False
        with self._under_way.counted(turn):
            try:
                await self._ask(link, request, data, target)
            except (PeerUnreachable, TimeoutError):
                return False
        return True

    async def _convert(self, handle: int, turn: int, grant: int, offset: int, length: int) -> None:
        link, epoch = self._link, self.client.epoch
        preparing = self._preparing.setdefault(handle, Preparing())
        if link is None or preparing.covers(offset, length):
            await (asyncio.sleep(0) if link is None else self._woken())
            return
        low, high = preparing.ask(offset, length, self.size_bytes(handle))
        try:
            with self._under_way.counted(turn), contextlib.suppress(PeerUnreachable, TimeoutError):
                number = next(self._numbers)
                opened = await self._ask(
                    link, messages.ConvertExtents(number, grant, low, high - low)
                )
                await self._found(link, handle, epoch, opened)
        finally:
            preparing.answered((low, high))
            self._do(
                client_events.Wake()
            )  # writers waiting for this conversion send their own request if it failed
