"""The source's post-copy driver: keeps a connection to the target and runs the page server on
it.
"""

import asyncio
import contextlib
import socket
import ssl
import threading
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path

from agent.actions import Connect
from agent.events import Event, MemoryDigested, PeerLost
from agent.io.clock import boottime
from agent.memory.io.dirty_tracker import describe_tracking_error
from agent.memory.page_runs import Runs
from agent.migration.dialing import (
    CONNECT_TIMEOUT_S,
    PEER_TIMEOUT_S,
    RETRY_INTERVAL_S,
    reconnect_order,
)
from agent.migration.io import handshake
from agent.migration.io.load_meter import LoadMeter
from agent.migration.postcopy.events import (
    PostcopyConnected,
    PostcopyDisconnected,
    PostcopyServed,
    ServingProgressed,
)
from agent.migration.postcopy.io.final_scan import FinalScan
from agent.migration.postcopy.io.page_server import CloseReason, PageServer
from agent.migration.postcopy.io.socket_options import (
    PROGRESS_INTERVAL_S,
    configure_socket,
    set_timeout,
)
from agent.vm.io.instance import VmInstance
from protocol.auth.io.authenticator import NO_SECRET, Authenticator
from protocol.errors import ClusterError, PeerUnreachable
from protocol.io import timeouts
from protocol.io.os_errors import in_words
from protocol.io.threads import WorkThread
from protocol.messages import PostcopyHello
from protocol.names import NetworkName, Verify


class PostcopySource:
    """The post-copy connection of one attempt. It reconnects until it is closed."""

    def __init__(
        self,
        order: Connect,
        rates: Iterable[tuple[NetworkName, int]],
        addresses: Mapping[NetworkName, str],
        vm: VmInstance,
        feed: Callable[[Event], None],
        spawn: Callable[..., asyncio.Task[None]],
        tls: ssl.SSLContext | None = None,
        auth: Authenticator = NO_SECRET,
        relay_socket: Path | None = None,
    ) -> None:
        assert vm.memory is not None, "the VM has no memory"
        self.attempt = order.attempt
        self._order = order
        self._networks = order.networks
        self._rates = dict(rates)
        self._addresses = addresses
        self._tls = tls
        self._auth = auth
        self._vm = vm
        self._feed = feed
        self._spawn = spawn
        self._server = PageServer(order.attempt, vm.memory, lambda: vm.is_ending)
        self._load_meter = LoadMeter(relay_socket)
        self._stop = threading.Event()
        self._first_connected = asyncio.Event()
        self._sock: socket.socket | None = None
        self._last_error = "not attempted yet"
        self._scan: asyncio.Future[Runs] | None = None
        self._job = spawn(self._run())
        self.round = 0
        """The round number under which the served pages are recorded."""

    async def wait_connected(self) -> None:
        """Wait for the first connection. Raises `PeerUnreachable` on timeout."""
        try:
            async with timeouts.timeout(CONNECT_TIMEOUT_S):
                await self._first_connected.wait()
        except TimeoutError:
            message = f"cannot open the post-copy connection ({self._last_error})."
            raise PeerUnreachable(message) from None

    def missing_pages(self) -> Runs | None:
        """Return the pages still to send, or None unless the target is fetching them."""
        return self._server.missing_pages()

    def on_committed(self) -> None:
        """Expect the target's requests, and emit an event with the connection's current state."""
        self._server.on_committed()
        loop = asyncio.get_running_loop()
        loop.call_soon(self._emit_state)
        loop.call_later(PROGRESS_INTERVAL_S, self._emit_progress)

    def _emit_progress(self) -> None:
        if self._job.done() or self._stop.is_set():
            return
        if (progress := self._server.progress()) is not None:
            self._feed(ServingProgressed(self.attempt, *progress))
        asyncio.get_running_loop().call_later(PROGRESS_INTERVAL_S, self._emit_progress)

    def _emit_state(self) -> None:
        if not self._stop.is_set():
            attempt = self._order.attempt
            broken = PostcopyDisconnected(attempt, self._last_error)
            self._feed(broken if self._sock is None else PostcopyConnected(attempt))

    def send_late_pages(self, scan: FinalScan, thread: WorkThread) -> None:
        """Start the final scan and send the late pages.

        This starts at once, because the paused guest may be waiting for it. The worker is kept
        alive until the scan is done.
        """
        self.round = scan.round
        work = thread.run(partial(self._server.send_late_pages, scan))
        self._vm.use(work)
        self._vm.final_scan = self._scan = work
        work.add_done_callback(self._on_scan_done)

    def _on_scan_done(self, work: asyncio.Future[Runs]) -> None:
        """Close the connection if the scan failed, so that the target notices the loss of its
        source.
        """
        if not work.cancelled() and work.exception() is not None and not self._stop.is_set():
            self._spawn(self.close())

    async def digest(self, verify: Verify) -> None:
        """Compute the digest of the pages that the target will have, once the final scan is done.

        Completes with `MemoryDigested` or `PeerLost`.
        """
        if self._scan is None:
            return  # the VM's loss is reported separately
        try:
            missing = await asyncio.shield(self._scan)
        except OSError as error:
            self._feed(PeerLost(self.attempt, describe_tracking_error(error)))
            return
        if not self._vm.is_ending:
            began_s = boottime()
            digest = await self._vm.digest(verify, missing)
            self._feed(MemoryDigested(self.attempt, digest, boottime() - began_s))

    async def close(self) -> None:
        """Close the connection. Nothing reads the VM's memory after this returns."""
        self._stop.set()
        if self._sock is not None:
            with contextlib.suppress(OSError):
                self._sock.shutdown(socket.SHUT_RDWR)
        else:
            self._job.cancel()
        jobs = (self._job,) if self._scan is None else (self._job, self._scan)
        await asyncio.gather(*jobs, return_exceptions=True)

    async def _run(self) -> None:
        try:
            await self._serve_connections()
        except Exception as error:
            self._sock, self._last_error = None, in_words(error)
            self._emit_state()
            raise

    async def _serve_connections(self) -> None:
        attempt = self._order.attempt
        while not self._stop.is_set():
            try:
                self._sock, network, connect_s = await self._connect()
            except ClusterError as error:
                self._last_error = str(error)
                if isinstance(error, handshake.UnknownAttempt) and self._first_connected.is_set():
                    # The target's last message was lost with the connection.
                    reason = f"the target has finished or aborted: {error}"
                    self._feed(PostcopyDisconnected(attempt, reason, is_final=True))
                    return
                await asyncio.sleep(RETRY_INTERVAL_S)
                continue
            with self._sock:
                self._first_connected.set()
                self._feed(PostcopyConnected(attempt))
                rate = self._rates.get(network, 0)
                job = asyncio.create_task(
                    asyncio.to_thread(self._server.serve, self._sock, self._stop, rate, connect_s)
                )
                self._vm.use(job)
                close_reason, self._last_error = await asyncio.shield(job)
            self._sock = None
            if self._stop.is_set():
                return
            if close_reason is CloseReason.COMPLETE:
                record = self._server.record(self.round)
                record = replace(record, load=self._load_meter.read().highest(record.load))
                if record.resumed:
                    record = replace(record, resumed_over=network)
                self._feed(PostcopyServed(attempt, record))
                return
            self._feed(
                PostcopyDisconnected(attempt, self._last_error, close_reason is CloseReason.OVER)
            )
            if close_reason is CloseReason.OVER:
                return

    async def _connect(self) -> tuple[socket.socket, NetworkName, float]:
        """Connect on the first network that responds. Also return how long that one took."""
        order, failures = self._order, []
        remote = dict(order.target.endpoint.addresses)
        for network in self._networks:
            if network not in remote or network not in self._addresses:
                continue
            try:
                async with timeouts.timeout(CONNECT_TIMEOUT_S):
                    began_s = boottime()
                    sock = await self._connect_on(network, remote[network])
                    # The next call means that this network has failed, so it is tried last.
                    self._networks = reconnect_order(self._networks, network)
                    return sock, network, boottime() - began_s
            except handshake.UnknownAttempt:
                raise
            except (ClusterError, TimeoutError) as error:
                failures.append(f"{network}: {in_words(error) or 'timed out'}")
        raise PeerUnreachable("; ".join(failures) or "no network to try")

    async def _connect_on(self, network: NetworkName, address: str) -> socket.socket:
        order = self._order
        remote = (address, order.target.endpoint.migration_port)
        local, greeting = self._addresses[network], _build_hello(order)
        sock, _ = await handshake.connect(
            local, order.target.node, remote, greeting, configure_socket, self._tls, self._auth
        )
        sock.setblocking(True)
        # An encrypted socket blocks for the rest of a record, which a silent target never sends.
        set_timeout(sock, socket.SO_RCVTIMEO, PEER_TIMEOUT_S)
        set_timeout(sock, socket.SO_SNDTIMEO, PROGRESS_INTERVAL_S)
        # The kernel would also give up on a link that is only slow: see `send_all`.
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 0)
        return sock


def _build_hello(order: Connect) -> PostcopyHello:
    return PostcopyHello(
        order.cluster,
        order.attempt,
        order.vm,
        order.epoch,
        order.source_incarnation,
        order.target.incarnation,
        order.token,
    )
