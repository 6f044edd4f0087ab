"""The target's hands: reserve, listen for the source, receive pages, open the VM's disks."""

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
"""Connections that have not greeted yet; one more is closed unheard."""


class Target:
    """Carries out the target's part of attempts, and listens for sources on every network."""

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

    # ---- listening

    def listen(self, addresses: Mapping[NetworkName, str], port: int) -> None:
        """The same port on all networks; if it is 0, one of the kernel's choice that is free on all
        of them.
        """
        self._listeners = listeners(list(addresses.values()), port, STREAMS_MAX)
        self.port = self._listeners[0].getsockname()[1] if self._listeners else port

    async def accept(self) -> None:
        """Take connections on every network until cancelled."""
        async with asyncio.TaskGroup() as group:
            for listener in self._listeners:
                group.create_task(self._accept(listener, group))

    def stop_listening(self) -> None:
        """Free the ports; once nobody accepts any more."""
        for listener in self._listeners:
            listener.close()

    async def _accept(self, listener: socket.socket, group: asyncio.TaskGroup) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                sock, peer = await loop.sock_accept(listener)
            except OSError as error:  # no descriptors left, or the peer left the queue
                self._log.warning("not-accepted", reason=error.strerror)
                await asyncio.sleep(ACCEPT_AGAIN_S)
                continue
            if self._strangers >= STRANGERS_MAX:
                sock.close()
                continue
            self._strangers += 1
            group.create_task(self._greet(sock, f"{peer[0]}:{peer[1]}"))

    async def _greet(self, sock: socket.socket, peer: str) -> None:
        """Hear who it is; give the connection to its attempt, or close it."""
        is_taken = False
        try:
            sock.setblocking(False)
            async with asyncio.timeout(GREETED_WITHIN_S):
                begun = await exactly(sock, LENGTH.size)
                if begun.startswith(HANDSHAKE):
                    sock, begun = await self._encrypted(sock, begun), b""
                said = await handshake.hear_one(sock, Greeting | PullGreeting, begun)  # type: ignore[arg-type]
                incoming = self._attempts.get(said.attempt)
                refusal = "no such attempt is expected here" if incoming is None else None
                if incoming is not None:
                    await self._take_turn(said, incoming)
                    refusal = why_unproven(sock, incoming) or why_not(said, incoming)
                if incoming is None or refusal is not None:
                    self._log.warning("stream-refused", peer=peer, reason=refusal)
                    await handshake.say(sock, Abandoned(said.attempt, refusal or ""))
                    return
                await handshake.say(sock, greeted(said, incoming))
            # Another connection may have taken its place, or the attempt ended, meanwhile.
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
        """With one of the sources that are expected to come so."""
        known = {incoming.order.certificate for incoming in self._attempts.values()} - {b""}
        if not known:
            raise NotTrusted("it wants to talk encrypted, and nobody is expected who does")
        trust = self._credentials.context(known, is_server=True)
        return await encrypted(sock, trust, is_server=True, begun=begun)

    async def _take_turn(self, said: Greeting | PullGreeting, incoming: Incoming) -> None:
        """A source that comes again takes the place of what is left of its connection, if the
        attempt can go on.
        """
        if isinstance(said, PullGreeting) or said.turn <= incoming.now.turn:
            return
        if why_unknown(said, incoming) is not None:
            return
        if incoming.clearing is None and incoming.now.stands:
            # Nobody has noticed here yet; what is left of it is left in the same way.
            self._feed(CopyBroke(said.attempt, "the source has connected again"))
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
            assert memory is not None, "a source is let in once the memory is reserved"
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
        """Once: after the first batch the pages are not what they were."""
        image, incoming.vm.image = incoming.vm.image, None
        assert image is not None, "it was there when the source was greeted"
        await kept_pages.tell(sock, image)
        if self._attempts.get(said.attempt) is not incoming or why_not(said, incoming):
            raise ConnectionAbortedError("the attempt has ended, or has this stream already")

    def await_source(self, attempt: AttemptId) -> None:
        """Ends in SourceReturned, if it comes."""
        incoming = self._attempts[attempt]
        incoming.now.leave()
        incoming.clearing = self._spawn(incoming.clear(incoming.now))

    def _heard(self, now: Arrivals, event: Event) -> None:
        """A source that is lost before all its streams stand may come again on another network."""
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

    # ---- S3, S9, S10

    def reserve(self, order: Reserve) -> None:
        """Ends in ReserveDone or ReserveFailed."""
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
        """Now, so that no paused guest waits for the file."""
        try:
            self._storage.register(order.vm, order.next_epoch, order.spec)
        except OSError as error:
            raise Refused(f"The configuration of {order.vm} cannot be written: {error}") from error

    # ---- S8, S9 and S14 of a post-copy

    def punch(self, order: PunchPages) -> None:
        self._pulling(order.attempt).punch(order.first, order.bitmap)

    def count_missing(self, attempt: AttemptId) -> None:
        """Ends in MissingCounted."""
        self._pulling(attempt).count()

    def pull(self, attempt: AttemptId) -> None:
        """Ends in PullDone, if the source lasts."""
        self._pulling(attempt).begin()

    def _pulling(self, attempt: AttemptId) -> Pulling:
        incoming = self._attempts[attempt]
        if incoming.pulling is None:
            incoming.pulling = Pulling(attempt, incoming.vm, self._feed, self._spawn)
        return incoming.pulling

    def digest(self, order: DigestMemory) -> None:
        """Ends in MemoryDigested."""
        self._spawn(self._digest(order, self._attempts[order.attempt]))

    async def _digest(self, order: DigestMemory, incoming: Incoming) -> None:
        vm, pulling = incoming.vm, incoming.pulling
        if vm.is_ending:
            return  # the core hears VmFailed
        began_s = boottime()
        digest = await vm.digest(order.verify, None if pulling is None else pulling.missing())
        self._feed(MemoryDigested(order.attempt, digest, boottime() - began_s))

    def open_storage(self, order: OpenStorage) -> None:
        """Ends in StorageDone or StorageFailed."""
        self._spawn(self._open_storage(order, self._attempts[order.attempt].vm))

    async def _open_storage(self, order: OpenStorage, vm: Vm) -> None:
        try:
            await self._vms.open_disk(order.vm, vm, order.epoch)
        except (ClusterError, OSError) as error:
            self._feed(StorageFailed(order.attempt, f"{order.vm}: {error}"))
        else:
            if not vm.is_ending:  # else the core hears VmFailed, once the memory is given back
                self._feed(StorageDone(order.attempt))

    def close_storage(self, vm: VmName) -> None:
        self._storage.unregister(vm)

    # ---- the end

    def close(self, attempt: AttemptId) -> asyncio.Task[None] | None:
        """Say what still waits to be said, end the streams, forget the attempt."""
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
        # They keep the VM's mapping; the collector of cycles is in no hurry.
        incoming.now.receivers.clear()
        incoming.now.talk = None

    async def close_all(self) -> None:
        closing = [self.close(attempt) for attempt in sorted(self._attempts)]
        await asyncio.gather(*(task for task in closing if task is not None))
