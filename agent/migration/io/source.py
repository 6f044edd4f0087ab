"""The source's I/O driver: connects to the target, sends rounds and computes the digest."""

import asyncio
import contextlib
import math
import ssl
import threading
import time
import traceback
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from agent.actions import BeginLastPages, Connect, DigestMemory, MapMemory, SendLastPages, SendRound
from agent.events import (
    Connected,
    Event,
    LastPagesSent,
    PeerLost,
    PeerMessageReceived,
    QueryAnswered,
    RoundProgressed,
    RoundSent,
    SourceFailed,
)
from agent.io.clock import boottime
from agent.io.log import Logger
from agent.memory.image_cache import Hashes
from agent.memory.io.compare_tracker import COMPARE, CompareTracker
from agent.memory.io.dirty_tracker import DirtyTracker, describe_tracking_error
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.hot_page_tracker import with_hot_page_tracking
from agent.memory.page_runs import Runs, all_pages, no_runs, union
from agent.migration import memory_map
from agent.migration.io import cached_pages, handshake, used_pages
from agent.migration.io.compared_pages import ComparedPages
from agent.migration.io.control_stream import ControlStream
from agent.migration.io.dialer import Streams, open_streams, reopen_streams
from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.io.interrupted_round import InterruptedRound, with_parts
from agent.migration.io.load_meter import LoadMeter
from agent.migration.io.memory_map import PageCounter, PostcopyCounter, PrecopyCounter, compute_map
from agent.migration.io.nic_counters import NicMeter
from agent.migration.io.precopy import RoundRequest, as_record, finish_round, run_round
from agent.migration.postcopy.events import DiscardBitmapReady, OpenPostcopy, SendLatePages
from agent.migration.postcopy.io.final_scan import FinalScan
from agent.migration.postcopy.io.source import PostcopySource
from agent.migration.postcopy.wire import discard_messages, new_pages_to_discard, pages_to_discard
from agent.migration.reconnect_events import ConnectionBroken, Reconnect, Reconnected
from agent.migration.round_clock import RoundClock, WrittenRound
from agent.migration.stream.io.codecs import create_encoders
from agent.migration.stream.io.sender import PageSender
from agent.migration.stream.io.sender import RoundStats as PartSent
from agent.migration.stream.io.tls_certificate import Credentials
from agent.vm.io.registry import VmManager
from agent.vm.io.worker_handle import VmWorker
from protocol.auth.io.authenticator import NO_SECRET, Authenticator
from protocol.errors import ClusterError, NotReady, PeerUnreachable
from protocol.failure_causes import NO_MIGRATION_NETWORK
from protocol.io.threads import WorkThread
from protocol.messages import MigrationMessage, RoundReceived, RoundRecord
from protocol.migration_options import DirtyClearing, MigrationOptions
from protocol.names import AttemptId, NetworkName, Verify, VmName, VmSpec
from protocol.thread_load import ThreadLoad

PROGRESS_INTERVAL_S = 0.2
VM_GONE = "The VM no longer exists on the source."
GUEST_END_REPORT_S = 5.0
"""How long a worker gets to report the end of its guest."""


RoundJob = asyncio.Future[RoundRecord]


@dataclass(frozen=True, slots=True)
class RoundInFlight:
    """A round that was reported before its acknowledgement, which the clock has yet to learn."""

    written: WrittenRound
    acknowledged: asyncio.Future[float]
    seconds: float
    ended_s: float


@dataclass(slots=True)
class OutgoingMigration:
    """The source's I/O state for one attempt.

    `dirty`: pages written since they were last sent. `generation`: the current connection
    generation. `interrupted`: the round to resume, kept until the next connection. `parts`: the
    statistics of interrupted parts of the round.
    """

    vm: VmName
    options: MigrationOptions
    stop: threading.Event = field(default_factory=threading.Event)
    thread: WorkThread = field(default_factory=lambda: WorkThread("passes"))
    """Runs the rounds and the dirty scans, one at a time."""

    job: asyncio.Task[None] | None = None
    round_job: RoundJob | None = None
    has_begun_last_round: bool = False
    """Whether `round_job` is the first part of the last round."""

    acknowledged: dict[int, asyncio.Future[float]] = field(default_factory=dict)
    """For each unacknowledged round, gives the time at which the target acknowledges it."""

    in_flight: RoundInFlight | None = None
    clock: RoundClock = field(default_factory=lambda: RoundClock(0.0))
    network: NetworkName | None = None
    control: ControlStream | None = None
    sender: PageSender | None = None
    tracker: DirtyTracker | None = None
    dirty: DirtyPages | None = None
    order: Connect | None = None
    tls: ssl.SSLContext | None = None
    """The TLS context, if the migration is encrypted."""

    postcopy: PostcopySource | None = None
    discarded: Runs = field(default_factory=no_runs)
    """The pages that the target was told to discard before the pause."""

    local_addresses: frozenset[str] = frozenset()
    """The local addresses of the page streams."""

    announced: Runs | None = None
    """The pages in use that the target was told. None until then."""

    has_deferred_all: bool = False
    generation: int = 0
    round_s: float = 0.0
    target_load: ThreadLoad | None = None
    """From the target's latest acknowledgement."""

    interrupted: InterruptedRound | None = None
    parts: list[PartSent] = field(default_factory=list)

    def rate_limit(self, rate_bytes_per_s: int) -> int:
        """Return the lower of the round's and the migration's rate limit; 0 means no limit."""
        rates = (rate_bytes_per_s, self.options.rate_bytes_per_s)
        return min((rate for rate in rates if rate), default=0)

    def stop_waiting_for(self, number: int) -> None:
        acknowledged = self.acknowledged.pop(number, None)
        if acknowledged is not None and not acknowledged.done():
            acknowledged.set_result(time.monotonic())

    @property
    def in_use_pages(self) -> int | None:
        return None if self.announced is None else self.announced.pages

    def first_round(self, memory: VmMemory) -> Runs:
        """Return the pages that may be non-zero on either side."""
        if self.announced is None:
            return all_pages(memory.pages)
        return union(self.announced, memory.in_use())

    def pages_to_read(self, worker: VmWorker | None, memory: VmMemory) -> VmMemory:
        """Return what the sender reads: the tracker's copy if it has one, or else `memory`."""
        if self.tracker is None and worker is not None and worker.config.tracker == COMPARE:
            self.tracker = CompareTracker(memory)
        return self.tracker.copy if isinstance(self.tracker, CompareTracker) else memory

    def page_counter(self) -> PageCounter | None:
        """Return the source of the memory map, or None if no transfer has started."""
        if self.dirty is None or self.dirty.number < 0:
            return None
        if self.postcopy is not None:
            missing, number = self.postcopy.missing_pages(), self.postcopy.round
            if missing is None:
                return None
            return PostcopyCounter(number, missing, self.dirty.in_use, self.has_deferred_all)
        interrupted = None if self.interrupted is None else self.interrupted.sender
        return PrecopyCounter(self.dirty, self.sender or interrupted)


class Source:
    """Executes the source's actions for all attempts."""

    def __init__(
        self,
        vms: VmManager,
        addresses: dict[NetworkName, str],
        feed: Callable[[Event], None],
        spawn: Callable[..., asyncio.Task[None]],
        credentials: Credentials | None = None,
        auth: Authenticator = NO_SECRET,
        relay_socket: Path | None = None,
    ) -> None:
        self._relay_socket = relay_socket
        self._auth = auth
        self._credentials = credentials or Credentials()
        self._vms = vms
        self._addresses = addresses
        self._feed = feed
        self._spawn = spawn
        self._log = Logger(part="source")
        self._attempts: dict[AttemptId, OutgoingMigration] = {}

    def has(self, attempt: AttemptId) -> bool:
        return attempt in self._attempts

    def send(self, attempt: AttemptId, message: MigrationMessage) -> None:
        control = self._attempts[attempt].control
        if control is not None:
            control.send(message)

    def _start_job(self, attempt: AttemptId, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run `work` so that an error ends the attempt, not the agent and all its guests.

        A violated invariant still ends the agent.
        """

        async def run() -> None:
            try:
                await work
            except AssertionError:
                raise
            except Exception as error:
                self._log.error("source-failed", attempt=attempt, trace=traceback.format_exc())
                cause = traceback.format_exception_only(error)[0].strip().rstrip(".")
                self._feed(SourceFailed(attempt, f"The source failed ({cause}): see its log."))

        job = self._spawn(run())
        job.add_done_callback(lambda _: work.close())  # it may be cancelled before it starts
        return job

    # ---- Connecting (S4)

    def connect(self, order: Connect) -> None:
        """Open the streams. Completes with `Connected` or `PeerLost`."""
        outgoing = self._attempts[order.attempt] = OutgoingMigration(
            order.vm, order.options, order=order
        )
        outgoing.job = self._start_job(order.attempt, self._connect(order, outgoing))

    async def _connect(self, order: Connect, outgoing: OutgoingMigration) -> None:
        try:
            if order.options.encrypted:
                outgoing.tls = self._credentials.context([order.certificate], is_server=False)
            streams = await open_streams(order, self._addresses, tls=outgoing.tls, auth=self._auth)
        except ClusterError as error:
            cause = NO_MIGRATION_NETWORK if isinstance(error, PeerUnreachable) else ""
            self._feed(PeerLost(order.attempt, str(error), cause))
            return
        if await self._start_streams(order, outgoing, streams):
            self._feed(Connected(order.attempt, streams.network, outgoing.in_use_pages))

    async def _start_streams(
        self, order: Connect, outgoing: OutgoingMigration, streams: Streams
    ) -> bool:
        """Start the control stream and the page sender, which take ownership of `streams`.

        Return False after emitting `PeerLost` on failure.
        """
        with contextlib.ExitStack() as opened:
            for sock in streams.socks:
                opened.enter_context(sock)
            try:
                image = await self._exchange_pages(outgoing, streams)
                if outgoing.interrupted is not None and outgoing.dirty is not None:
                    part, lost = outgoing.interrupted.split(streams.positions)
                    outgoing.dirty.resume(outgoing.interrupted.number, lost)
                    outgoing.parts.append(part)
            except ClusterError as error:
                self._feed(PeerLost(order.attempt, str(error)))
                return False
            vm = self._vms.get(order.vm)
            if vm is None or vm.is_ending or vm.memory is None:
                self._feed(SourceFailed(order.attempt, VM_GONE))
                return False
            link = await handshake.open_link(streams.socks[0], order.target.node)
            outgoing.generation, outgoing.interrupted = streams.generation, None
            outgoing.network = streams.network
            outgoing.clock = RoundClock(streams.round_trip_s)
            outgoing.local_addresses = frozenset(
                sock.getsockname()[0] for sock in streams.socks[1:]
            )
            outgoing.control = ControlStream(
                order.attempt, link, partial(self._forward, outgoing, outgoing.generation)
            )
            self._start_job(order.attempt, outgoing.control.run())
            outgoing.sender = PageSender(
                streams.socks[1:],
                outgoing.pages_to_read(vm.worker, vm.memory),
                order.attempt,
                checked=order.options.checked,
                encoders=create_encoders(
                    order.options, vm.memory.pages, image, outgoing.in_use_pages
                ),
                round_trip_s=streams.round_trip_s,
            )
            opened.pop_all()
        for reason in streams.skipped_networks:
            self._log.warning("network-left-out", attempt=order.attempt, reason=reason)
        return True

    async def _exchange_pages(self, outgoing: OutgoingMigration, streams: Streams) -> Hashes | None:
        """Announce the pages in use, and return the hashes of the target's cached image, if any."""
        if streams.generation:  # the target has them from the first one
            return None
        vm = self._vms.get(outgoing.vm)
        if vm is None or vm.is_ending or vm.memory is None:
            return None
        job = outgoing.thread.run(vm.memory.in_use)
        vm.use(job)
        outgoing.pages_to_read(vm.worker, vm.memory)
        if isinstance(outgoing.tracker, CompareTracker):  # while the target allocates too
            vm.use(outgoing.thread.run(outgoing.tracker.try_to_allocate))
        listed = outgoing.announced = await asyncio.shield(job)
        await used_pages.announce(streams.socks[1], listed)
        if not streams.has_cached_pages:
            return None
        return await cached_pages.receive_hashes(streams.socks[1], vm.spec.pages, listed)

    def _fail_tracking(
        self, attempt: AttemptId, error: OSError, feed: Callable[[Event], None]
    ) -> None:
        """If the guest's process is gone, the worker is about to report why, which says more."""
        failed = SourceFailed(attempt, f"On the source, {describe_tracking_error(error)}")
        delay_s = GUEST_END_REPORT_S if isinstance(error, ProcessLookupError) else 0.0
        asyncio.get_running_loop().call_later(delay_s, feed, failed)

    def _forward(self, outgoing: OutgoingMigration, generation: int, event: Event) -> None:
        """Forward an event unless it comes from an earlier connection generation."""
        if outgoing.generation != generation:
            return
        if isinstance(event, PeerMessageReceived) and isinstance(event.message, RoundReceived):
            outgoing.target_load = event.message.load
            outgoing.stop_waiting_for(event.message.round)
            if outgoing.sender is not None:
                outgoing.sender.may_end.set()
        self._feed(event)

    # ---- Reconnecting during pre-copy (S5 to S7)

    def reconnect(self, order: Reconnect) -> None:
        """Replace the broken streams. Completes with `Reconnected` or `PeerLost`."""
        outgoing = self._attempts[order.attempt]
        broken_generation, outgoing.generation = outgoing.generation, outgoing.generation + 1
        if (in_flight := outgoing.in_flight) is not None and not in_flight.acknowledged.done():
            outgoing.round_s += in_flight.seconds
        outgoing.in_flight = None
        for number in list(outgoing.acknowledged):
            outgoing.stop_waiting_for(number)
        outgoing.job = self._start_job(
            order.attempt, self._reconnect(order, outgoing, broken_generation, outgoing.job)
        )

    async def _reconnect(
        self,
        reconnect: Reconnect,
        outgoing: OutgoingMigration,
        broken_generation: int,
        previous_job: asyncio.Task[None] | None,
    ) -> None:
        assert outgoing.order is not None, "reconnect without an earlier connect"
        if outgoing.control is not None:
            outgoing.control.close()
            outgoing.control = None
        if (sender := outgoing.sender) is not None:
            await asyncio.to_thread(sender.close)
            if previous_job is not None:
                await asyncio.gather(previous_job, return_exceptions=True)
            if sender.round_no >= reconnect.round:
                outgoing.interrupted = InterruptedRound(
                    reconnect.round, broken_generation, sender, outgoing.round_s
                )
            outgoing.sender = None
        try:
            streams = await reopen_streams(
                outgoing.order,
                self._addresses,
                reconnect,
                outgoing.generation,
                outgoing.tls,
                self._auth,
            )
        except ClusterError as error:
            self._feed(PeerLost(reconnect.attempt, str(error)))
            return
        if await self._start_streams(outgoing.order, outgoing, streams):
            self._feed(Reconnected(reconnect.attempt, streams.network))

    # ---- Rounds and last pages (S5 to S9)

    def send_round(self, order: SendRound) -> None:
        """Start a round. Completes with `RoundSent`, `ConnectionBroken` or `PeerLost`."""
        outgoing = self._attempts[order.attempt]
        outgoing.has_deferred_all = order.defers_all
        outgoing.job = self._start_job(
            order.attempt, self._send_round(order, outgoing, outgoing.generation)
        )

    async def _send_round(
        self, order: SendRound, outgoing: OutgoingMigration, generation: int
    ) -> None:
        vm = self._vms.get(outgoing.vm)
        if vm is not None and outgoing.dirty is None:
            await vm.stop_samplers()
        if outgoing.generation != generation:
            return  # the connection broke before the round started
        rate = outgoing.rate_limit(order.rate_bytes_per_s)
        request = RoundRequest(order.round, rate_bytes_per_s=rate, defers_all=order.defers_all)
        throttle = 0.0 if vm is None or vm.worker is None else vm.worker.throttle
        meter = NicMeter(outgoing.local_addresses)
        # Later rounds can be too short to afford it.
        load_meter = None if order.round else LoadMeter(self._relay_socket)
        outgoing.round_s = 0.0
        acknowledged = asyncio.get_running_loop().create_future()
        outgoing.acknowledged[order.round] = acknowledged
        job = self._start_round(outgoing, request)
        written = await self._await_round(order.attempt, outgoing, generation, job)
        if written is None:
            return
        record = await self._end_round(order.attempt, outgoing, generation, written, acknowledged)
        if record is None:
            return
        record = replace(record, throttle=throttle, nic_bytes=meter.sent_bytes())
        if load_meter is not None:
            record = replace(record, load=load_meter.read().highest(outgoing.target_load))
        outgoing.parts = [part for part in outgoing.parts if part.round_no == order.round]
        waited_s = 0.0
        if (in_flight := outgoing.in_flight) is not None:
            waited_s = max(0.0, time.monotonic() - in_flight.ended_s - record.compare_s)
        self._feed(RoundSent(order.attempt, with_parts(record, outgoing.parts), waited_s))

    async def _end_round(
        self,
        attempt: AttemptId,
        outgoing: OutgoingMigration,
        generation: int,
        record: RoundRecord,
        acknowledged: asyncio.Future[float],
    ) -> RoundRecord | None:
        """Take a round's time and its dirty pages once the target has it.

        On a long link, wait only until it has left the link. Return None as `_await_round` does.
        """
        assert outgoing.sender is not None, "a round has a sender"
        assert outgoing.dirty is not None, "a round tracks dirty pages"
        clock = outgoing.clock
        written_s = outgoing.sender.round_written_s
        written = WrittenRound(written_s - record.seconds, written_s, record.wire_bytes)
        if (previous := outgoing.in_flight) is not None:  # this round's END has waited for it
            outgoing.in_flight = None
            clock.on_acknowledged(previous.written, previous.acknowledged.result())
        await self._await_link(attempt, outgoing, generation, written, acknowledged)
        ended_s = time.monotonic()
        outgoing.round_s += ended_s - written_s
        if outgoing.generation != generation:
            return None
        vm = self._vms.get(outgoing.vm)
        if vm is None or vm.is_ending:
            self._feed(SourceFailed(attempt, VM_GONE))
            return None
        outgoing.round_job = outgoing.thread.run(partial(finish_round, record, outgoing.dirty))
        vm.use(outgoing.round_job)
        scanned = await self._await_round(attempt, outgoing, generation, outgoing.round_job)
        if scanned is None:
            return None
        if acknowledged.done():
            ended_s = max(written_s, acknowledged.result())
        seconds = clock.duration_s(written, ended_s)
        overlap_s = 0.0
        if acknowledged.done():
            clock.on_acknowledged(written, ended_s)
        else:
            overlap_s = clock.round_trip_s
            outgoing.in_flight = RoundInFlight(written, acknowledged, seconds, ended_s)
            outgoing.round_s = 0.0
            outgoing.sender.may_end.clear()
        return replace(
            scanned,
            seconds=seconds,
            round_trip_s=clock.round_trip_s,
            overlap_s=overlap_s,
        )

    async def _await_link(
        self,
        attempt: AttemptId,
        outgoing: OutgoingMigration,
        generation: int,
        written: WrittenRound,
        acknowledged: asyncio.Future[float],
    ) -> None:
        """Wait for the acknowledgement, but on a long link only until the round's estimated end."""
        until_s = outgoing.clock.end_s(written) if outgoing.clock.is_long else math.inf
        while not acknowledged.done() and (left_s := until_s - time.monotonic()) > 0:
            await asyncio.wait({acknowledged}, timeout=min(left_s, PROGRESS_INTERVAL_S))
            if not acknowledged.done() and left_s > PROGRESS_INTERVAL_S:
                waited_s = time.monotonic() - written.written_s
                self._report_progress(attempt, outgoing, generation, waited_s)

    def begin_last_pages(self, order: BeginLastPages) -> None:
        """Start the first part of the last round. `send_last_pages` reports any failure."""
        outgoing = self._attempts[order.attempt]
        if isinstance(outgoing.tracker, CompareTracker):
            return  # a second comparison would take longer than saving the devices
        rate = outgoing.rate_limit(order.rate_bytes_per_s)
        outgoing.has_begun_last_round = True
        self._start_round(outgoing, RoundRequest(order.round, rate_bytes_per_s=rate, is_part=True))

    def send_last_pages(self, order: SendLastPages) -> None:
        """Start the last round, or the rest of it.

        Completes with `LastPagesSent`, `ConnectionBroken` or `PeerLost`.
        """
        outgoing = self._attempts[order.attempt]
        outgoing.round_s = 0.0
        request = RoundRequest(order.round, True, outgoing.rate_limit(order.rate_bytes_per_s))
        if outgoing.has_begun_last_round:
            work = self._continue_last_pages(order, outgoing, outgoing.generation, request)
        else:
            job = self._start_round(outgoing, request)
            work = self._finish_last_pages(order, outgoing, outgoing.generation, job)
        outgoing.job = self._start_job(order.attempt, work)

    async def _continue_last_pages(
        self,
        order: SendLastPages,
        outgoing: OutgoingMigration,
        generation: int,
        request: RoundRequest,
    ) -> None:
        """Send the rest of the round, unless its first part has failed and left pages unsent."""
        assert outgoing.round_job is not None, "the round has begun"
        if await self._await_round(order.attempt, outgoing, generation, outgoing.round_job):
            job = self._start_round(outgoing, request)
            await self._finish_last_pages(order, outgoing, generation, job)

    async def _finish_last_pages(
        self, order: SendLastPages, outgoing: OutgoingMigration, generation: int, job: RoundJob
    ) -> None:
        record = await self._await_round(order.attempt, outgoing, generation, job)
        if record is None:
            return
        record = replace(record, round_trip_s=outgoing.clock.round_trip_s)
        digest, began_s = b"", boottime()
        if order.verify is not Verify.OFF:
            vm = self._vms.get(outgoing.vm)
            if vm is None or vm.is_ending:
                self._feed(SourceFailed(order.attempt, VM_GONE))
                return
            digest = await vm.digest(order.verify)
        self._feed(LastPagesSent(order.attempt, record, digest, boottime() - began_s))

    # ---- Post-copy (S8, S9, S14)

    def open_postcopy(self, order: OpenPostcopy) -> None:
        """Open the post-copy connection. Completes with `DiscardBitmapReady` or `PeerLost`."""
        outgoing = self._attempts[order.attempt]
        vm = self._vms.get(outgoing.vm)
        if vm is None or vm.is_ending or outgoing.order is None or outgoing.dirty is None:
            asyncio.get_running_loop().call_soon(self._feed, SourceFailed(order.attempt, VM_GONE))
            return
        # A network before that of the pre-copy has failed, and trying it would use up the timeout.
        networks = sorted(outgoing.order.networks, key=lambda name: name != outgoing.network)
        outgoing.postcopy = PostcopySource(
            replace(outgoing.order, networks=tuple(networks)),
            order.rates,
            self._addresses,
            vm,
            self._feed,
            partial(self._start_job, order.attempt),
            outgoing.tls,
            self._auth,
            self._relay_socket,
        )
        to_discard = pages_to_discard(outgoing.dirty.remaining, vm.spec, order.gap_pages)
        outgoing.job = self._start_job(
            order.attempt, self._build_bitmap(outgoing, outgoing.postcopy, to_discard)
        )

    async def _build_bitmap(
        self, outgoing: OutgoingMigration, postcopy: PostcopySource, to_discard: Runs
    ) -> None:
        """Build the discard bitmap once connected, so that the paused guest never waits for a
        connect.
        """
        attempt = postcopy.attempt
        try:
            await postcopy.wait_connected()
        except ClusterError as error:
            self._feed(PeerLost(attempt, str(error)))
            return
        outgoing.discarded = to_discard
        self._feed(DiscardBitmapReady(attempt, discard_messages(attempt, outgoing.discarded)))

    def rescan_dirty(self, attempt: AttemptId) -> None:
        """Scan for newly dirtied pages. Completes with `DiscardBitmapReady` or `SourceFailed`."""
        outgoing = self._attempts[attempt]
        vm = self._vms.get(outgoing.vm)
        if vm is None or vm.is_ending or outgoing.tracker is None:
            asyncio.get_running_loop().call_soon(self._feed, SourceFailed(attempt, VM_GONE))
            return
        scan = outgoing.thread.run(outgoing.tracker.scan)
        vm.use(scan)
        outgoing.job = self._start_job(
            attempt, self._build_second_bitmap(attempt, outgoing, scan, vm.spec)
        )

    async def _build_second_bitmap(
        self,
        attempt: AttemptId,
        outgoing: OutgoingMigration,
        scan: asyncio.Future[Runs],
        spec: VmSpec,
    ) -> None:
        try:
            more = new_pages_to_discard(outgoing.discarded, await asyncio.shield(scan), spec)
        except OSError as error:
            self._fail_tracking(attempt, error, self._feed)
            return
        outgoing.discarded = union(outgoing.discarded, more)
        self._feed(DiscardBitmapReady(attempt, discard_messages(attempt, more)))

    def send_late_pages(self, order: SendLatePages) -> None:
        """Send the late pages. Only the target gets a completion event."""
        outgoing = self._attempts[order.attempt]
        vm = self._vms.get(outgoing.vm)
        if vm is None or vm.is_ending or outgoing.postcopy is None or outgoing.dirty is None:
            return  # the VM's loss is reported separately
        scan = FinalScan(order.round, outgoing.dirty, vm.spec, outgoing.discarded, order.pages_max)
        outgoing.postcopy.send_late_pages(scan, outgoing.thread)

    def digest(self, order: DigestMemory) -> None:
        """Compute the digest after `send_late_pages`.

        Completes with `MemoryDigested` or `PeerLost`.
        """
        outgoing = self._attempts[order.attempt]
        if outgoing.postcopy is not None:
            digesting = outgoing.postcopy.digest(order.verify)
            outgoing.job = self._start_job(order.attempt, digesting)

    def serve(self, attempt: AttemptId) -> None:
        """Report the post-copy connection's state.

        `PostcopyServed` follows if the target survives.
        """
        if (postcopy := self._attempts[attempt].postcopy) is not None:
            postcopy.on_committed()

    # ---- The memory map

    def map_memory(self, order: MapMemory, may_continue: Callable[[], bool]) -> None:
        """Compute the map for as long as `may_continue`. Completes with `QueryAnswered`."""
        self._start_job(order.attempt, self._map_memory(order, may_continue))

    async def _map_memory(self, order: MapMemory, may_continue: Callable[[], bool]) -> None:
        def is_allowed() -> bool:
            return self.has(order.attempt) and may_continue()  # closing frees the tracker

        vm, states = self._vms.get(order.query.vm), None
        if vm is not None and is_allowed():
            counter = self._attempts[order.attempt].page_counter()
            if counter is not None:
                states = await compute_map(counter, vm.spec.pages, is_allowed)
        self._feed(QueryAnswered(memory_map.reply(order.query, states)))

    # ---- Running a round

    def _start_round(self, outgoing: OutgoingMigration, request: RoundRequest) -> RoundJob:
        """Start a round immediately. If it cannot start, the returned future holds the error."""
        assert outgoing.round_job is None or outgoing.round_job.done(), (
            "a round is already in progress"
        )
        try:
            outgoing.round_job = self._create_round_job(outgoing, request)
        except Exception as error:
            outgoing.round_job = asyncio.get_running_loop().create_future()
            outgoing.round_job.set_exception(error)
        return outgoing.round_job

    def _create_round_job(self, outgoing: OutgoingMigration, request: RoundRequest) -> RoundJob:
        vm = self._vms.get(outgoing.vm)
        if vm is None or vm.is_ending or outgoing.sender is None:
            raise NotReady(VM_GONE)
        assert vm.worker is not None, "a migrating VM has a worker"
        assert vm.memory is not None, "a migrating VM has memory"
        first_round = partial(outgoing.first_round, vm.memory)
        if outgoing.dirty is None and isinstance(outgoing.tracker, CompareTracker):
            outgoing.dirty = ComparedPages(outgoing.tracker, first_round)
        elif outgoing.dirty is None:
            outgoing.tracker = with_hot_page_tracking(
                self._create_tracker(vm.worker), vm.memory.pages
            )
            outgoing.dirty = DirtyPages(
                outgoing.tracker,
                DirtyClearing.ROUND if request.defers_all else outgoing.options.clear_dirty,
                vm.memory.pages,
                first_round,
            )
        work = partial(run_round, request, outgoing.dirty, outgoing.sender, outgoing.stop)
        job = asyncio.ensure_future(self._run_in_thread(outgoing, work))
        vm.use(job)
        return job

    async def _await_round(
        self, attempt: AttemptId, outgoing: OutgoingMigration, generation: int, job: RoundJob
    ) -> RoundRecord | None:
        """Wait for a round, reporting progress, and return its record.

        Return None if the round failed, which is reported as an event, or if its connection was
        replaced.
        """
        began_s = boottime()
        try:
            while not job.done():
                await asyncio.wait({job}, timeout=PROGRESS_INTERVAL_S)
                if not job.done() or job.exception() is not None:
                    self._report_progress(attempt, outgoing, generation, boottime() - began_s)
            outgoing.round_s += boottime() - began_s
            record = job.result()
            return record if outgoing.generation == generation else None
        except PeerUnreachable as error:
            self._forward(outgoing, generation, ConnectionBroken(attempt, str(error)))
        except ClusterError as error:
            self._forward(outgoing, generation, PeerLost(attempt, str(error)))
        except OSError as error:
            self._fail_tracking(attempt, error, partial(self._forward, outgoing, generation))
        return None

    def _report_progress(
        self, attempt: AttemptId, outgoing: OutgoingMigration, generation: int, waited_s: float
    ) -> None:
        if outgoing.sender is None:
            return
        record = as_record(outgoing.sender.stats_so_far(outgoing.round_s + waited_s))
        parts = [part for part in outgoing.parts if part.round_no == record.round]
        self._forward(outgoing, generation, RoundProgressed(attempt, with_parts(record, parts)))

    def _create_tracker(self, worker: VmWorker) -> DirtyTracker:
        return worker.tracker()

    def _run_in_thread(
        self, outgoing: OutgoingMigration, work: Callable[[], RoundRecord]
    ) -> Awaitable[RoundRecord]:
        """Run a round in a thread, so that heartbeats are not delayed.

        It starts at once, because a paused guest may be waiting for it.
        """
        return outgoing.thread.run_eagerly(work)

    # ---- Shutdown

    def close(self, attempt: AttemptId) -> asyncio.Task[None] | None:
        """Flush pending messages, close the streams and drop the attempt."""
        outgoing = self._attempts.pop(attempt, None)
        return None if outgoing is None else self._start_job(attempt, self._close(outgoing))

    async def _close(self, outgoing: OutgoingMigration) -> None:
        outgoing.stop.set()
        if outgoing.job is not None:  # first, since it may still be opening what is closed below
            outgoing.job.cancel()
            await asyncio.gather(outgoing.job, return_exceptions=True)
        if outgoing.control is not None:
            outgoing.control.close()
        if outgoing.postcopy is not None:
            await outgoing.postcopy.close()
        if outgoing.sender is not None:
            await asyncio.to_thread(outgoing.sender.close)
        if outgoing.round_job is not None:
            await asyncio.gather(outgoing.round_job, return_exceptions=True)
        await outgoing.thread.close()  # before closing the tracker, which the thread may still use
        if outgoing.tracker is not None:
            await asyncio.to_thread(outgoing.tracker.close)  # freeing a copy takes time
        # These reference the VM's mapping, and the cycle collector may not run for a long time.
        outgoing.control = outgoing.sender = outgoing.dirty = outgoing.tracker = (
            outgoing.interrupted
        ) = None

    async def close_all(self) -> None:
        closing = [self.close(attempt) for attempt in sorted(self._attempts)]
        await asyncio.gather(*(task for task in closing if task is not None))
