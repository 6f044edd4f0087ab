"""The driver of the CSV owner: executes its reservation, mount, fencing and report actions."""

import asyncio
import itertools
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any, Protocol

from agent.storage.csv import owner_events
from agent.storage.csv.io.mount import Mount
from agent.storage.csv.io.service import Reply, Service
from agent.storage.csv.owner import NOT_OWNER, OwnerPhase, VolumeOwner, keys_of_lives
from agent.storage.csv.owner_events import OwnerAction, OwnerEvent
from agent.storage.errors import DiskError, PathLost, VolumeError
from agent.storage.iscsi.io.lun import Lun
from protocol import messages
from protocol.disks import FencedLife
from protocol.messages import VolumeRequest
from protocol.names import ClusterId, Incarnation, VolumeName

QUIESCE_WITHIN_S = 10.0
"""A planned release that takes longer than this becomes an unclean one."""

FENCE_ROUNDS = 2
"""A key may be registered again while the first ones are being removed."""


class Peer(Protocol):
    """A client's connection: TCP, or in-process for this node's own client."""

    def drop(self, reason: str) -> None: ...
    async def ended(self) -> None:
        """Stop reading from the peer, and wait until its in-flight requests have ended."""


class Ownership:
    """Drives the ownership of one disk at one epoch.

    `on_report` receives `ReportAcquired`, and `ReportReleased` once at the end.
    """

    def __init__(
        self,
        owner: VolumeOwner,
        lun: Lun,
        has_lease: Callable[[], bool],
        said: Callable[[owner_events.SayTaken | owner_events.SayGiven], None],
    ) -> None:
        self.owner = owner
        self.lun = lun
        self.service: Service | None = None
        self._has_lease = has_lease
        self._said = said
        self._peers: dict[Incarnation, Peer] = {}
        self._asked: dict[int, asyncio.Future[str]] = {}
        self._tokens = itertools.count(1)
        self._jobs: set[asyncio.Task[None]] = set()
        self._settled = asyncio.Event()
        self._inbox: deque[OwnerEvent] = deque()
        self._leaving: set[Peer] = set()
        """Dropped peers that may still have requests in flight."""

    # ---- entry point

    def begin(self, volume: VolumeName, is_private: bool = False) -> None:
        for action in self.owner.begin(volume, is_private):
            self._do(action)

    def feed(self, event: OwnerEvent) -> None:
        """Handle an event. One that arises while another is being handled is queued."""
        self._inbox.append(event)
        if len(self._inbox) > 1:
            return
        while self._inbox:
            try:
                for action in self.owner.handle(self._inbox[0]):
                    self._do(action)
            finally:
                self._inbox.popleft()

    def _do(self, action: OwnerAction) -> None:
        match action:
            case owner_events.Answer(token, reason):
                asked = self._asked.pop(token, None)
                if asked is not None and not asked.done():
                    asked.set_result(reason)
            case owner_events.Drop(incarnation, reason):
                if (peer := self._peers.pop(incarnation, None)) is not None:
                    peer.drop(reason)
                    self._leaving.add(peer)
                    self._job(self._leave(peer))
            case owner_events.ForgetHolder(holder):
                if self.service is not None:
                    self._job(self._forget(self.service.mount, holder))
            case owner_events.SayTaken(reason):
                self._settled.set()
                if reason:
                    self.service = None
                self._said(action)
            case owner_events.SayGiven():
                self._settled.set()
                self.service = None
                self._said(action)
            case _:
                self._job(self._work(action))

    def _job(self, work: Coroutine[Any, Any, None]) -> None:
        job = asyncio.get_running_loop().create_task(work)
        self._jobs.add(job)
        job.add_done_callback(self._jobs.discard)

    async def _work(self, action: OwnerAction) -> None:
        try:
            match action:
                case owner_events.LookAtReservation():
                    event: OwnerEvent = owner_events.ReservationSeen(
                        await self.lun.holder(), await self.lun.keys()
                    )
                case owner_events.Reserve():
                    await self.lun.reserve()
                    event = owner_events.Reserved()
                case owner_events.TakeReservation(holder):
                    await self.lun.preempt(holder, abort=True)
                    event = owner_events.Reserved()
                case owner_events.Mount():
                    event = await self._mount()
                case owner_events.Quiesce():
                    await self._quiesce()
                    event = owner_events.Quiesced()
                case owner_events.Unmount(clear):
                    if clear:
                        await self.lun.clear()
                    event = owner_events.Unmounted()
                case owner_events.RemoveKeys(incarnation, generation, token):
                    event = await self._remove(incarnation, generation, token)
                case _:
                    raise AssertionError(f"unhandled action {type(action).__name__}")
        except VolumeError as error:
            event = owner_events.Faulted(str(error), is_refusal=True)
        except (DiskError, TimeoutError) as error:
            event = owner_events.Faulted(str(error) or "In-flight requests did not finish in time.")
        self.feed(event)

    async def _mount(self) -> OwnerEvent:
        mount, _ = await Mount.begin(self.lun, self.owner.epoch, self._mount_faulted)
        self.service = Service(self.owner, mount, self._has_lease)
        return owner_events.Mounted(tuple(str(holder) for holder in mount.filesystem.holders()))

    def _mount_faulted(self, reason: str) -> None:
        self.feed(owner_events.Faulted(reason))

    async def _quiesce(self) -> None:
        service = self.service
        if service is None:
            return
        async with asyncio.timeout(QUIESCE_WITHIN_S):
            while service.under_way:
                service.idle.clear()
                await service.idle.wait()
            await service.mount.flush()
            await service.mount.end()
        self.service = None

    async def _forget(self, mount: Mount, holder: str) -> None:
        try:
            await mount.change(lambda fs: fs.fence(holder))
        except (DiskError, VolumeError):
            pass  # a failed mount is reported separately; the next mount revokes the grants

    async def _remove(self, incarnation: Incarnation, generation: int, token: int) -> OwnerEvent:
        try:
            left = await remove_keys(
                self.lun, self.owner.cluster, (FencedLife(incarnation, generation),)
            )
        except DiskError as error:
            left = str(error)
            if isinstance(error, PathLost):
                self.feed(owner_events.Faulted(left))  # an owner without its disk cannot serve
        if left:
            return owner_events.KeysStayed(incarnation, token, left)
        return owner_events.KeysRemoved(incarnation, generation, token)

    # ---- clients

    def refuses(self, hello: messages.Attach) -> str:
        """Return why the client may not attach, or an empty string if it may."""
        owner = self.owner
        if (hello.cluster, hello.epoch) != (owner.cluster, owner.epoch):
            return f"This node owns the disk at epoch {owner.epoch}, not {hello.epoch}."
        denied = owner.comes_in(hello.incarnation)
        return "" if denied is None else denied.reason

    async def admit(self, client: Incarnation, peer: Peer) -> None:
        before = self._peers.get(client)
        if before is not None and before is not peer:
            before.drop("The same node opened a new connection.")
            await before.ended()
        self._peers[client] = peer
        self.feed(owner_events.ClientCame(client))

    async def serve(
        self, client: Incarnation, request: VolumeRequest, payload: memoryview | None
    ) -> Reply:
        service = self.service
        if service is None:
            return messages.Failed(
                request.request, NOT_OWNER, "The volume is not mounted on this node.", True
            ), None
        if isinstance(request, messages.Redirect | messages.GoDirect):
            return await self._agree(client, request), None
        return await service.serve(client, request, payload)

    async def _agree(
        self, client: Incarnation, request: messages.Redirect | messages.GoDirect
    ) -> messages.Done | messages.Failed:
        token = next(self._tokens)
        asked = asyncio.get_running_loop().create_future()
        self._asked[token] = asked
        match request:
            case messages.Redirect(_, generation):
                self.feed(owner_events.RedirectWanted(client, generation, token))
            case messages.GoDirect():
                self.feed(owner_events.DirectWanted(client, token))
        reason = await asked
        if reason:
            return messages.Failed(request.request, NOT_OWNER, reason, True)
        return messages.Done(request.request)

    async def left_behind(self) -> None:
        """Wait until dropped peers have no requests in flight."""
        for peer in list(self._leaving):
            await self._leave(peer)

    async def _leave(self, peer: Peer) -> None:
        await peer.ended()
        self._leaving.discard(peer)

    async def settled(self) -> bool:
        """Wait until acquisition has finished, and return whether the disk is owned."""
        await self._settled.wait()
        return self.owner.phase is OwnerPhase.OWNED

    async def end(self) -> None:
        """Stop for node shutdown, without further actions or reports."""
        self._said = lambda _: None
        self.feed(owner_events.Faulted("The node is shutting down."))
        for job in list(self._jobs):
            job.cancel()
        if self._jobs:
            await asyncio.wait(set(self._jobs))


async def remove_keys(lun: Lun, cluster: ClusterId, lives: tuple[FencedLife, ...]) -> str:
    """PREEMPT AND ABORT all keys of these incarnations.

    Returns a message naming a key that remains, or an empty string on success.
    """
    for _ in range(FENCE_ROUNDS):
        if not (left := keys_of_lives(cluster, lives, await lun.keys())):
            return ""
        for key in left:
            await lun.preempt(key, abort=True)
    left = keys_of_lives(cluster, lives, await lun.keys())
    return f"Key {left[0].hex()} is still registered." if left else ""
