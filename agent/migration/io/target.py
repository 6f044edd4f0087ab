"""The target's I/O driver: reserves the VM, accepts the source, receives pages and opens disks."""

import asyncio
import contextlib
import socket
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial

import numpy as np

from agent.actions import DigestMemory, OpenStorage, Reserve
from agent.events import (
    Event,
    HashesProgressed,
    MemoryDigested,
    PeerLost,
    ReserveDone,
    ReserveFailed,
    RoundArrived,
    SourceConnected,
    StorageFailed,
    StorageReady,
)
from agent.io.clock import boottime
from agent.io.log import Logger
from agent.memory.io.running_digest import RunningDigest
from agent.memory.page_runs import Runs, all_pages
from agent.migration.io import cached_pages, handshake, used_pages
from agent.migration.io.acceptor import (
    STREAMS_MAX,
    AcceptedStreams,
    IncomingMigration,
    build_hello_reply,
    check_certificate,
    check_hello,
    check_identity,
    offers_cached_pages,
)
from agent.migration.io.control_stream import ControlStream
from agent.migration.io.listeners import open_listeners
from agent.migration.io.load_meter import LoadMeter
from agent.migration.postcopy.events import DiscardPages
from agent.migration.postcopy.io.target import PostcopyTarget
from agent.migration.reconnect_events import ConnectionBroken, SourceReconnected
from agent.migration.stream.io.codecs import create_decoder
from agent.migration.stream.io.receiver import (
    PageReceiver,
    RoundReceived,
    StreamEvent,
    StreamFailed,
)
from agent.migration.stream.io.tls_asyncio import TLS_PREFIX, NotTrusted, read_exactly, start_tls
from agent.migration.stream.io.tls_certificate import Credentials
from agent.migration.stream.io.tls_socket import EncryptedSocket
from agent.vm.io.files import VmStorage
from agent.vm.io.registry import VmManager
from agent.vm.io.worker_handle import WorkerDied
from protocol import messages
from protocol.auth.handshake import Service
from protocol.auth.io.authenticator import NO_SECRET, Authenticator, NotAuthenticated
from protocol.auth.session import Session
from protocol.codec import LENGTH
from protocol.errors import ClusterError, PeerUnreachable, Refused
from protocol.io import timeouts
from protocol.io.os_errors import in_words
from protocol.messages import (
    Abandoned,
    AuthHello,
    MigrationMessage,
    PostcopyHello,
    StreamAccepted,
    StreamHello,
)
from protocol.messages.migration import UNKNOWN_ATTEMPT
from protocol.names import AttemptId, Hold, NetworkName, VmName

HANDSHAKE_TIMEOUT_S = 5.0
ACCEPT_RETRY_S = 0.1
PENDING_HANDSHAKES_MAX = 64
"""Limit on connections that have not completed the handshake. Further ones are closed unread.

With a cluster secret, only authenticated ones count.
"""


class Target:
    """Executes the target's actions for all attempts, and listens for sources on every network."""

    def __init__(
        self,
        vms: VmManager,
        storage: VmStorage,
        feed: Callable[[Event], None],
        spawn: Callable[..., asyncio.Task[None]],
        credentials: Credentials | None = None,
        auth: Authenticator = NO_SECRET,
    ) -> None:
        self._auth = auth
        self._credentials = credentials or Credentials()
        self._vms = vms
        self._storage = storage
        self._feed = feed
        self._spawn = spawn
        self._log = Logger(part="target")
        self._attempts: dict[AttemptId, IncomingMigration] = {}
        self._listeners: list[socket.socket] = []
        self._pending_handshakes = 0
        self.port = 0

    def has(self, attempt: AttemptId) -> bool:
        return attempt in self._attempts

    def send(self, attempt: AttemptId, message: MigrationMessage) -> None:
        incoming = self._attempts[attempt]
        if isinstance(message, messages.RoundReceived) and incoming.meter is not None:
            message = replace(message, load=incoming.meter.read())
            incoming.meter = None
        if incoming.current.control is not None:
            incoming.current.control.send(message)

    # ---- Accepting connections

    def listen(self, addresses: Mapping[NetworkName, str], port: int) -> None:
        """Listen on `port` on all networks; with port 0, on one that is free on all of them."""
        self._listeners = open_listeners(list(addresses.values()), port, STREAMS_MAX)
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
                await asyncio.sleep(ACCEPT_RETRY_S)
                continue
            group.create_task(self._admit(sock, *peer[:2]))

    async def _admit(self, sock: socket.socket, host: str, port: int) -> None:
        """Authenticate a connection and handle it, or close it."""
        with contextlib.ExitStack() as opened:
            opened.enter_context(sock)
            try:
                sock.setblocking(False)
                session = await self._auth.accept(Service.MIGRATION, handshake.channel(sock, host))
            except (NotAuthenticated, OSError):
                return
            if self._pending_handshakes >= PENDING_HANDSHAKES_MAX:
                return
            opened.pop_all()
        await self._handle_connection(sock, host, port, session)

    async def _handle_connection(
        self, sock: socket.socket, host: str, port: int, session: Session | None
    ) -> None:
        """Read the greeting, then hand the connection to its attempt or close it."""
        is_attached, peer = False, f"{host}:{port}"
        self._pending_handshakes += 1
        try:
            async with timeouts.timeout(HANDSHAKE_TIMEOUT_S):
                prefix = await read_exactly(sock, LENGTH.size)
                if prefix.startswith(TLS_PREFIX):
                    sock, prefix = await self._start_tls(sock, prefix), b""
                greeting = await handshake.receive_expected(
                    sock,
                    StreamHello | PostcopyHello | AuthHello,  # type: ignore[arg-type]
                    prefix,
                    session,
                )
                if (refused := self._auth.check_first(greeting, host)) is not None:
                    await handshake.send_message(sock, refused)
                    return
                incoming = self._attempts.get(greeting.attempt)
                refusal = UNKNOWN_ATTEMPT if incoming is None else None
                if incoming is not None:
                    await self._advance_generation(greeting, incoming)
                    refusal = check_certificate(sock, incoming) or check_hello(greeting, incoming)
                if incoming is None or refusal is not None:
                    self._log.warning("stream-refused", peer=peer, reason=refusal)
                    abandoned = Abandoned(greeting.attempt, refusal or "")
                    await handshake.send_message(sock, abandoned, session)
                    return
                await handshake.send_message(sock, build_hello_reply(greeting, incoming), session)
            # Meanwhile another connection may have replaced this one, or the attempt may have
            # ended.
            if self._attempts.get(greeting.attempt) is incoming and not check_hello(
                greeting, incoming
            ):
                await self._attach_stream(sock, greeting, incoming)
                is_attached = True
        except (ClusterError, OSError) as error:
            self._log.info(
                "stranger-left", peer=peer, reason=in_words(error) or type(error).__name__
            )
        finally:
            self._pending_handshakes -= 1
            if not is_attached:
                sock.close()

    async def _start_tls(self, sock: socket.socket, prefix: bytes) -> EncryptedSocket:
        """Run the TLS handshake, trusting only the sources of the current encrypted attempts."""
        certificates = {incoming.order.certificate for incoming in self._attempts.values()} - {b""}
        if not certificates:
            raise NotTrusted("it requested TLS, but no encrypted migration is expected")
        tls = self._credentials.context(certificates, is_server=True)
        return await start_tls(sock, tls, is_server=True, prefix=prefix)

    async def _advance_generation(
        self, greeting: StreamHello | PostcopyHello, incoming: IncomingMigration
    ) -> None:
        """Replace the old streams when the source reconnects, if the attempt can be resumed."""
        if (
            isinstance(greeting, PostcopyHello)
            or greeting.generation <= incoming.current.generation
        ):
            return
        if check_identity(greeting, incoming) is not None:
            return
        if incoming.teardown is None and incoming.current.is_established:
            # This side has not noticed the break yet, so handle it like any other.
            self._feed(ConnectionBroken(greeting.attempt, "the source reconnected"))
        if incoming.teardown is not None:
            await asyncio.shield(incoming.teardown)
            if greeting.generation > incoming.current.generation:
                incoming.start_generation(greeting)

    async def _attach_stream(
        self,
        sock: socket.socket,
        greeting: StreamHello | PostcopyHello,
        incoming: IncomingMigration,
    ) -> None:
        attempt = greeting.attempt
        if isinstance(greeting, PostcopyHello):
            self._get_postcopy(attempt).attach(sock)
            return
        current = incoming.current
        current.streams = greeting.streams
        if greeting.stream == 0:
            handshake.enable_keepalive(sock)
            link = await handshake.open_link(sock, "the source")
            if self._attempts.get(attempt) is not incoming or current.is_closed:
                await link.close()
                return
            current.control = ControlStream(attempt, link, partial(self._on_control_event, current))
            self._spawn(current.control.run())
        else:
            memory = incoming.vm.memory
            assert memory is not None, "a source is accepted only after memory is reserved"
            assert incoming.written is not None
            in_use = all_pages(memory.pages)
            if handshake.exchanges_used_pages(greeting):
                in_use = await self._accept_used_pages(sock, greeting, incoming)
            await _wait_for_worker(incoming)
            if offers_cached_pages(greeting, incoming.vm):
                await self._send_cached_hashes(sock, incoming, in_use)
            self._check_still_expected(greeting, incoming)
            current.receivers[greeting.stream] = PageReceiver(
                sock,
                memory,
                attempt,
                on_arrival=self._threadsafe_callback(attempt, current),
                written=incoming.written,
                stream_no=greeting.stream,
                first_round=current.round,
                decoder=create_decoder(memory.array if incoming.vm.has_cached_image else None),
                digest=incoming.digest,
            )
        if current.is_complete:
            current.is_established, incoming.teardown = True, None
            incoming.meter = None if current.generation else LoadMeter()
            self._feed(
                SourceReconnected(attempt, current.round)
                if current.generation
                else SourceConnected(attempt)
            )
            for receiver in current.receivers.values():
                receiver.start()

    async def _accept_used_pages(
        self, sock: socket.socket, greeting: StreamHello, incoming: IncomingMigration
    ) -> Runs:
        """Receive the source's pages in use, and have no others in memory."""
        vm = incoming.vm
        in_use = await used_pages.receive(sock, vm.spec.pages)
        self._check_still_expected(greeting, incoming)
        assert vm.memory is not None, "a source is accepted only after memory is reserved"
        job = asyncio.create_task(
            asyncio.to_thread(used_pages.apply, vm.memory, in_use, vm.is_wanted)
        )
        vm.use(job)
        try:
            await asyncio.shield(job)
            await _wait_for_worker(incoming)
        except (ClusterError, OSError) as error:
            await handshake.send_message(sock, Abandoned(greeting.attempt, in_words(error)))
            raise
        await handshake.send_message(sock, StreamAccepted(greeting.attempt, greeting.stream))
        return in_use

    async def _send_cached_hashes(
        self, sock: socket.socket, incoming: IncomingMigration, in_use: Runs
    ) -> None:
        """Send the cached image's hashes. This happens once: the first batch makes them stale."""
        image, incoming.vm.image = incoming.vm.image, None
        assert image is not None, "the image was offered in the handshake"
        on_progress = partial(self._feed, HashesProgressed(incoming.order.attempt))
        await cached_pages.send_hashes(sock, image, in_use, on_progress)

    def _check_still_expected(self, greeting: StreamHello, incoming: IncomingMigration) -> None:
        if self._attempts.get(greeting.attempt) is not incoming or check_hello(greeting, incoming):
            raise ConnectionAbortedError("the attempt has ended or already has this stream")

    def await_source(self, attempt: AttemptId) -> None:
        """Tear down the broken streams.

        Completes with `SourceReconnected` if the source returns.
        """
        incoming = self._attempts[attempt]
        incoming.current.close_control()
        incoming.teardown = self._spawn(incoming.tear_down(incoming.current))

    def _on_control_event(self, current: AcceptedStreams, event: Event) -> None:
        """Forward a control stream event.

        A source that disconnects before all streams are established may retry on another network,
        so that is not reported.
        """
        if current.is_closed:
            return
        if current.is_established or not isinstance(event, PeerLost | ConnectionBroken):
            self._feed(event)
        else:
            current.reset()

    def _threadsafe_callback(
        self, attempt: AttemptId, current: AcceptedStreams
    ) -> Callable[[StreamEvent], None]:
        loop = asyncio.get_running_loop()

        def post(stream_event: StreamEvent) -> None:
            loop.call_soon_threadsafe(self._on_stream_event, attempt, current, stream_event)

        return post

    def _on_stream_event(
        self, attempt: AttemptId, current: AcceptedStreams, stream_event: StreamEvent
    ) -> None:
        if current.is_closed or attempt not in self._attempts:
            return
        match stream_event:
            case RoundReceived(round_no=number, pages=pages):
                streams = current.round_pages.setdefault(number, [])
                streams.append(pages)
                if len(streams) == current.streams:
                    total = sum(current.round_pages.pop(number))
                    running = self._attempts[attempt].digest
                    digest = b"" if running is None else running.value
                    self._feed(RoundArrived(attempt, number, total, digest))
            case StreamFailed(error=PeerUnreachable() as error):
                self._feed(ConnectionBroken(attempt, str(error)))
            case StreamFailed(error=error):
                self._feed(PeerLost(attempt, str(error)))

    # ---- Reservation (S3)

    def reserve(self, order: Reserve) -> None:
        """Reserve memory and a worker. Completes with `ReserveDone` or `ReserveFailed`."""
        vm = self._vms.reserve(order.vm, order.spec, Hold.ATTEMPT)
        incoming = self._attempts[order.attempt] = IncomingMigration(order, vm)
        vm.create_task = incoming.job = self._spawn(self._reserve(order, incoming))

    async def _reserve(self, order: Reserve, incoming: IncomingMigration) -> None:
        vm = incoming.vm
        try:
            await self._vms.provision(order.vm, vm, order.epoch, boot=False)
            self._register(order)
        except (ClusterError, OSError) as error:
            self._attempts.pop(order.attempt, None)
            vm.create_task = None
            await self._vms.discard(order.vm, vm)
            self._feed(ReserveFailed(order.attempt, in_words(error)))
            return
        vm.create_task = None
        incoming.written = np.zeros(order.spec.pages, np.bool_)
        if order.checks_memory:
            incoming.digest = RunningDigest(order.spec.pages)
        if vm.has_cached_image and vm.memory is not None:
            incoming.written[vm.memory.in_use().numbers()] = True
        self._feed(ReserveDone(order.attempt))

    def _register(self, order: Reserve) -> None:
        """Write the VM's configuration now, to keep that out of the blackout."""
        try:
            self._storage.register(order.vm, order.next_epoch, order.spec)
        except OSError as error:
            raise Refused(
                f"The configuration of {order.vm} cannot be written: {in_words(error)}"
            ) from error

    # ---- Post-copy (S8, S9, S14), verification (S9) and storage (S10)

    def discard(self, order: DiscardPages) -> None:
        self._get_postcopy(order.attempt).discard(order.first, order.bitmap)

    def finish_discard(self, attempt: AttemptId) -> None:
        """Finish discarding. Completes with `PagesDiscarded`."""
        self._get_postcopy(attempt).finish_discard()

    def fetch_pages(self, attempt: AttemptId) -> None:
        """Fetch the missing pages. Completes with `PostcopyDone` if the source survives."""
        self._get_postcopy(attempt).begin()

    def _get_postcopy(self, attempt: AttemptId) -> PostcopyTarget:
        incoming = self._attempts[attempt]
        if incoming.postcopy is None:
            incoming.postcopy = PostcopyTarget(
                attempt, incoming.vm, self._feed, self._spawn, incoming.digest
            )
        return incoming.postcopy

    def digest(self, order: DigestMemory) -> None:
        """Compute the memory digest. Completes with `MemoryDigested`."""
        self._spawn(self._digest(order, self._attempts[order.attempt]))

    async def _digest(self, order: DigestMemory, incoming: IncomingMigration) -> None:
        vm, postcopy = incoming.vm, incoming.postcopy
        if vm.is_ending:
            return  # VmFailed is reported instead
        began_s = boottime()
        missing = None if postcopy is None else postcopy.missing()
        digest = await vm.digest(order.verify, missing)
        self._feed(MemoryDigested(order.attempt, digest, boottime() - began_s))

    def open_storage(self, order: OpenStorage) -> None:
        """Open the VM's disks and load its device state, if it has any.

        Completes with `StorageReady` or `StorageFailed`, or `VmFailed` if the state does not load.
        """
        self.load_device_state(order.attempt)
        self._spawn(self._open_storage(order, self._attempts[order.attempt]))

    def load_device_state(self, attempt: AttemptId) -> None:
        """Begin to load the VM's device state, unless it has none or that has begun."""
        incoming = self._attempts[attempt]
        if incoming.vm.spec.has_device_state and incoming.load_job is None:
            incoming.load_job = self._spawn(self._load_device_state(incoming))

    async def _load_device_state(self, incoming: IncomingMigration) -> None:
        if incoming.postcopy is not None:
            await incoming.postcopy.wait_for_late_pages()
        if incoming.vm.worker is not None and not incoming.vm.is_ending:
            with contextlib.suppress(WorkerDied):
                await incoming.vm.worker.load_device_state()
                incoming.is_loaded = True

    async def _open_storage(self, order: OpenStorage, incoming: IncomingMigration) -> None:
        vm = incoming.vm
        try:
            await self._vms.open_disk(order.vm, vm, order.epoch)
            if incoming.load_job is not None:
                await asyncio.wait({incoming.load_job})
                if not incoming.is_loaded:
                    return  # the attempt has ended, or VmFailed follows
        except (ClusterError, OSError) as error:
            self._feed(StorageFailed(order.attempt, f"{order.vm}: {in_words(error)}"))
        else:
            if not vm.is_ending:  # otherwise VmFailed follows once the memory is freed
                self._feed(StorageReady(order.attempt))

    def close_storage(self, vm: VmName) -> None:
        self._storage.unregister(vm)

    # ---- Shutdown

    def close(self, attempt: AttemptId) -> asyncio.Task[None] | None:
        """Flush pending messages, close the streams and drop the attempt."""
        incoming = self._attempts.pop(attempt, None)
        return None if incoming is None else self._spawn(self._close(incoming))

    async def _close(self, incoming: IncomingMigration) -> None:
        incoming.current.close_control()
        if incoming.load_job is not None:
            incoming.load_job.cancel()
        if incoming.postcopy is not None:
            await incoming.postcopy.close()
            incoming.postcopy = None
        if incoming.vm.worker is not None:
            incoming.vm.worker.close_uffd_sockets()
        if incoming.teardown is not None:
            await asyncio.gather(incoming.teardown, return_exceptions=True)
        await incoming.current.stop()
        # These reference the VM's mapping, and the cycle collector may not run for a long time.
        incoming.current.receivers.clear()
        incoming.current.control = None

    async def close_all(self) -> None:
        closing = [self.close(attempt) for attempt in sorted(self._attempts)]
        await asyncio.gather(*(task for task in closing if task is not None))


async def _wait_for_worker(incoming: IncomingMigration) -> None:
    """Wait for a Linux guest's QEMU, which has been starting since the reservation.

    Raises `WorkerDied` if it has failed.
    """
    if incoming.vm.worker is not None:
        await incoming.vm.worker.wait_ready()
