"""The target's I/O driver: reserves the VM, accepts the source, receives pages and opens disks."""

import asyncio
import socket
from collections.abc import Callable, Mapping
from functools import partial

import numpy as np

from agent.actions import DigestMemory, OpenStorage, Reserve
from agent.events import (
    Event,
    MemoryDigested,
    PeerLost,
    ReserveDone,
    ReserveFailed,
    RoundLanded,
    SourceConnected,
    StorageDone,
    StorageFailed,
)
from agent.io.clock import boottime
from agent.io.log import Log
from agent.migration.io import handshake, kept_pages
from agent.migration.io.acceptor import (
    STREAMS_MAX,
    Arrivals,
    Incoming,
    greeted,
    tells_kept,
    why_not,
    why_unknown,
    why_unproven,
)
from agent.migration.io.control_stream import Talk
from agent.migration.io.listeners import listeners
from agent.migration.postcopy.events import PunchPages
from agent.migration.postcopy.io.target import Pulling
from agent.migration.reconnect_events import CopyBroke, SourceReturned
from agent.migration.stream.io.codecs import decoder_for
from agent.migration.stream.io.receiver import Arrival, PageReceiver, RoundReceived, StreamFailed
from agent.migration.stream.io.tls_asyncio import HANDSHAKE, NotTrusted, encrypted, exactly
from agent.migration.stream.io.tls_certificate import Credentials
from agent.migration.stream.io.tls_socket import EncryptedSocket
from agent.vm.io.files import Storage
from agent.vm.io.instance import Vm
from agent.vm.io.registry import Vms
from protocol.codec import LENGTH
from protocol.errors import ClusterError, PeerUnreachable, Refused
from protocol.messages import Abandoned, Greeting, MigrationMessage, PullGreeting
from protocol.names import AttemptId, Hold, NetworkName, VmName

GREETED_WITHIN_S = 5.0
ACCEPT_AGAIN_S = 0.1
STRANGERS_MAX = 64
"""Limit on connections that have not completed the handshake. Further ones are closed unread."""


class Target:
    """Executes the target's actions for all attempts, and listens for sources on every network."""

    def __init__(
        self,
        vms: Vms,
        storage: Storage,
        feed: Callable[[Event], None],
        spawn: Callable[..., asyncio.Task[None]],
        credentials: Credentials | None = None,
    ) -> None:
        self._credentials = credentials or Credentials()
        self._vms = vms
        self._storage = storage
        self._feed = feed
        self._spawn = spawn
        self._log = Log(part="target")
        self._attempts: dict[AttemptId, Incoming] = {}
        self._listeners: list[socket.socket] = []
        self._strangers = 0
        self.port = 0

    def has(self, attempt: AttemptId) -> bool:
        return attempt in self._attempts

    def say(self, attempt: AttemptId, message: MigrationMessage) -> None:
        talk = self._attempts[attempt].now.talk
        if talk is not None:
            talk.say(message)

    # ---- Accepting connections

    def listen(self, addresses: Mapping[NetworkName, str], port: int) -> None:
        """Listen on `port` on all networks; with port 0, on one that is free on all of them."""
        self._listeners = listeners(list(addresses.values()), port, STREAMS_MAX)
        self.port = self._listeners[0].getsockname()[1] if self._listeners else port

    async def accept(self) -> None:
        """Accept connections on every network until cancelled."""
        async with asyncio.TaskGroup() as group:
            for listener in self._listeners:
                group.create_task(self._accept(listener, group))

    def stop_listening(self) -> None:
        """Close the listening sockets. Call this after `accept` was cancelled."""
        for listener in self._listeners:
            listener.close()

    async def _accept(self, listener: socket.socket, group: asyncio.TaskGroup) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                sock, peer = await loop.sock_accept(listener)
            except OSError as error:  # out of descriptors, or the peer left the backlog
                self._log.warning("not-accepted", reason=error.strerror)
                await asyncio.sleep(ACCEPT_AGAIN_S)
                continue
            if self._strangers >= STRANGERS_MAX:
                sock.close()
                continue
            self._strangers += 1
            group.create_task(self._greet(sock, f"{peer[0]}:{peer[1]}"))

    async def _greet(self, sock: socket.socket, peer: str) -> None:
        """Run the handshake, then hand the connection to its attempt or close it."""
        is_taken = False
        try:
            sock.setblocking(False)
            async with asyncio.timeout(GREETED_WITHIN_S):
                begun = await exactly(sock, LENGTH.size)
                if begun.startswith(HANDSHAKE):
                    sock, begun = await self._encrypted(sock, begun), b""
                said = await handshake.hear_one(sock, Greeting | PullGreeting, begun)  # type: ignore[arg-type]
                incoming = self._attempts.get(said.attempt)
                refusal = "unknown attempt" if incoming is None else None
                if incoming is not None:
                    await self._take_turn(said, incoming)
                    refusal = why_unproven(sock, incoming) or why_not(said, incoming)
                if incoming is None or refusal is not None:
                    self._log.warning("stream-refused", peer=peer, reason=refusal)
                    await handshake.say(sock, Abandoned(said.attempt, refusal or ""))
                    return
                await handshake.say(sock, greeted(said, incoming))
            # Meanwhile another connection may have replaced this one, or the attempt may have
            # ended.
            if self._attempts.get(said.attempt) is incoming and not why_not(said, incoming):
                await self._take(sock, said, incoming)
                is_taken = True
        except (ClusterError, OSError) as error:
            self._log.info("stranger-left", peer=peer, reason=str(error) or type(error).__name__)
        finally:
            self._strangers -= 1
            if not is_taken:
                sock.close()

    async def _encrypted(self, sock: socket.socket, begun: bytes) -> EncryptedSocket:
        """Run the TLS handshake, trusting only the sources of the current encrypted attempts."""
        known = {incoming.order.certificate for incoming in self._attempts.values()} - {b""}
        if not known:
            raise NotTrusted("it requested TLS, but no encrypted migration is expected")
        trust = self._credentials.context(known, is_server=True)
        return await encrypted(sock, trust, is_server=True, begun=begun)

    async def _take_turn(self, said: Greeting | PullGreeting, incoming: Incoming) -> None:
        """Replace the old streams when the source reconnects, if the attempt can be resumed."""
        if isinstance(said, PullGreeting) or said.turn <= incoming.now.turn:
            return
        if why_unknown(said, incoming) is not None:
            return
        if incoming.clearing is None and incoming.now.stands:
            # This side has not noticed the break yet, so handle it like any other.
            self._feed(CopyBroke(said.attempt, "the source reconnected"))
        if incoming.clearing is not None:
            await asyncio.shield(incoming.clearing)
            if said.turn > incoming.now.turn:
                incoming.turns(said)

    async def _take(
        self, sock: socket.socket, said: Greeting | PullGreeting, incoming: Incoming
    ) -> None:
        attempt = said.attempt
        if isinstance(said, PullGreeting):
            self._pulling(attempt).join(sock)
            return
        now = incoming.now
        now.streams = said.streams
        if said.stream == 0:
            handshake.watch(sock)
            link = await handshake.conversation(sock, "the source")
            if self._attempts.get(attempt) is not incoming or now.is_over:
                await link.close()
                return
            now.talk = Talk(attempt, link, partial(self._heard, now))
            self._spawn(now.talk.run())
        else:
            memory = incoming.vm.memory
            assert memory is not None, "a source is accepted only after memory is reserved"
            assert incoming.fresh is not None
            if tells_kept(said, incoming.vm):
                await self._tell_kept(sock, said, incoming)
            now.receivers[said.stream] = PageReceiver(
                sock,
                memory,
                attempt,
                on_arrival=self._from_thread(attempt, now),
                fresh=incoming.fresh,
                stream_no=said.stream,
                first_round=now.round,
                decoder=decoder_for(memory.array if incoming.vm.has_old_pages else None),
            )
        if now.is_whole:
            now.stands, incoming.clearing = True, None
            self._feed(SourceReturned(attempt, now.round) if now.turn else SourceConnected(attempt))
            for receiver in now.receivers.values():
                receiver.start()

    async def _tell_kept(self, sock: socket.socket, said: Greeting, incoming: Incoming) -> None:
        """Send the cached image's hashes. This happens once: the first batch makes them stale."""
        image, incoming.vm.image = incoming.vm.image, None
        assert image is not None, "the image was offered in the handshake"
        await kept_pages.tell(sock, image)
        if self._attempts.get(said.attempt) is not incoming or why_not(said, incoming):
            raise ConnectionAbortedError("the attempt has ended or already has this stream")

    def await_source(self, attempt: AttemptId) -> None:
        """Tear down the broken streams.

        Completes with `SourceReconnected` if the source returns.
        """
        incoming = self._attempts[attempt]
        incoming.now.leave()
        incoming.clearing = self._spawn(incoming.clear(incoming.now))

    def _heard(self, now: Arrivals, event: Event) -> None:
        """Forward a control stream event.

        A source that disconnects before all streams are established may retry on another network,
        so that is not reported.
        """
        if now.is_over:
            return
        if now.stands or not isinstance(event, PeerLost | CopyBroke):
            self._feed(event)
        else:
            now.forget()

    def _from_thread(self, attempt: AttemptId, now: Arrivals) -> Callable[[Arrival], None]:
        loop = asyncio.get_running_loop()

        def arrived(news: Arrival) -> None:
            loop.call_soon_threadsafe(self._arrived, attempt, now, news)

        return arrived

    def _arrived(self, attempt: AttemptId, now: Arrivals, news: Arrival) -> None:
        if now.is_over or attempt not in self._attempts:
            return
        match news:
            case RoundReceived(round_no=number, pages=pages):
                streams = now.landed.setdefault(number, [])
                streams.append(pages)
                if len(streams) == now.streams:
                    self._feed(RoundLanded(attempt, number, sum(now.landed.pop(number))))
            case StreamFailed(error=PeerUnreachable() as error):
                self._feed(CopyBroke(attempt, str(error)))
            case StreamFailed(error=error):
                self._feed(PeerLost(attempt, str(error)))

    # ---- Reservation (S3)

    def reserve(self, order: Reserve) -> None:
        """Reserve memory and a worker. Completes with `ReserveDone` or `ReserveFailed`."""
        vm = self._vms.reserve(order.vm, order.spec, Hold.ATTEMPT)
        incoming = self._attempts[order.attempt] = Incoming(order, vm)
        vm.making = incoming.job = self._spawn(self._reserve(order, incoming))

    async def _reserve(self, order: Reserve, incoming: Incoming) -> None:
        vm = incoming.vm
        try:
            await self._vms.make(order.vm, vm, order.epoch, boot=False)
            self._register(order)
        except (ClusterError, OSError) as error:
            self._attempts.pop(order.attempt, None)
            vm.making = None
            await self._vms.discard(order.vm, vm)
            self._feed(ReserveFailed(order.attempt, str(error)))
            return
        vm.making = None
        incoming.fresh = np.full(order.spec.pages, not vm.has_old_pages)
        self._feed(ReserveDone(order.attempt))

    def _register(self, order: Reserve) -> None:
        """Write the VM's configuration now, to keep that out of the blackout."""
        try:
            self._storage.register(order.vm, order.next_epoch, order.spec)
        except OSError as error:
            raise Refused(f"The configuration of {order.vm} cannot be written: {error}") from error

    # ---- Post-copy (S8, S9, S14), verification (S9) and storage (S10)

    def punch(self, order: PunchPages) -> None:
        self._pulling(order.attempt).punch(order.first, order.bitmap)

    def count_missing(self, attempt: AttemptId) -> None:
        """Finish discarding. Completes with `PagesDiscarded`."""
        self._pulling(attempt).count()

    def pull(self, attempt: AttemptId) -> None:
        """Fetch the missing pages. Completes with `PostcopyDone` if the source survives."""
        self._pulling(attempt).begin()

    def _pulling(self, attempt: AttemptId) -> Pulling:
        incoming = self._attempts[attempt]
        if incoming.pulling is None:
            incoming.pulling = Pulling(attempt, incoming.vm, self._feed, self._spawn)
        return incoming.pulling

    def digest(self, order: DigestMemory) -> None:
        """Compute the memory digest. Completes with `MemoryDigested`."""
        self._spawn(self._digest(order, self._attempts[order.attempt]))

    async def _digest(self, order: DigestMemory, incoming: Incoming) -> None:
        vm, pulling = incoming.vm, incoming.pulling
        if vm.is_ending:
            return  # VmFailed is reported instead
        began_s = boottime()
        digest = await vm.digest(order.verify, None if pulling is None else pulling.missing())
        self._feed(MemoryDigested(order.attempt, digest, boottime() - began_s))

    def open_storage(self, order: OpenStorage) -> None:
        """Open the VM's disks. Completes with `StorageReady` or `StorageFailed`."""
        self._spawn(self._open_storage(order, self._attempts[order.attempt].vm))

    async def _open_storage(self, order: OpenStorage, vm: Vm) -> None:
        try:
            await self._vms.open_disk(order.vm, vm, order.epoch)
        except (ClusterError, OSError) as error:
            self._feed(StorageFailed(order.attempt, f"{order.vm}: {error}"))
        else:
            if not vm.is_ending:  # otherwise VmFailed follows once the memory is freed
                self._feed(StorageDone(order.attempt))

    def close_storage(self, vm: VmName) -> None:
        self._storage.unregister(vm)

    # ---- Shutdown

    def close(self, attempt: AttemptId) -> asyncio.Task[None] | None:
        """Flush pending messages, close the streams and drop the attempt."""
        incoming = self._attempts.pop(attempt, None)
        return None if incoming is None else self._spawn(self._close(incoming))

    async def _close(self, incoming: Incoming) -> None:
        incoming.now.leave()
        if incoming.pulling is not None:
            await incoming.pulling.close()
            incoming.pulling = None
        if incoming.vm.worker is not None:
            incoming.vm.worker.leave_watch()
        if incoming.clearing is not None:
            await asyncio.gather(incoming.clearing, return_exceptions=True)
        await incoming.now.end()
        # These reference the VM's mapping, and the cycle collector may not run for a long time.
        incoming.now.receivers.clear()
        incoming.now.talk = None

    async def close_all(self) -> None:
        closing = [self.close(attempt) for attempt in sorted(self._attempts)]
        await asyncio.gather(*(task for task in closing if task is not None))
