"""The source's I/O driver: connects to the target, sends rounds and computes the digest."""

import asyncio
import contextlib
import ssl
import threading
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from functools import partial

from agent.actions import Connect, DigestMemory, SendLastPages, SendRound
from agent.events import Connected, Event, LastPagesSent, PagesMoved, PeerLost, RoundSent
from agent.io.clock import boottime
from agent.io.log import Log
from agent.memory.image_cache import Hashes
from agent.memory.io.dirty_tracker import DirtyTracker, why_untracked
from agent.memory.io.hot_page_tracker import sparing
from agent.memory.page_runs import Runs, no_runs, union
from agent.migration.io import handshake, kept_pages
from agent.migration.io.control_stream import Talk
from agent.migration.io.dialer import Streams, open_again, open_streams
from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.io.interrupted_round import BrokenOff, with_parts
from agent.migration.io.nic_counters import Meter
from agent.migration.io.precopy import Pass, send_pass
from agent.migration.postcopy.events import MapDrawn, OpenPull, SendLate
from agent.migration.postcopy.io.final_scan import LastLook
from agent.migration.postcopy.io.source import Serving
from agent.migration.postcopy.wire import missing_besides, missing_of, missing_parts
from agent.migration.reconnect_events import CopyBroke, Reconnect, Reconnected
from agent.migration.stream.io.codecs import encoders_for
from agent.migration.stream.io.sender import PageSender
from agent.migration.stream.io.sender import RoundSent as PartSent
from agent.migration.stream.io.tls_certificate import Credentials
from agent.vm.io.registry import Vms
from agent.vm.io.worker_handle import VmWorker
from protocol.errors import ClusterError, NotReady, PeerUnreachable
from protocol.io.threads import WorkThread
from protocol.messages import MigrationMessage, RoundRecord
from protocol.migration_options import MigrationOptions
from protocol.names import AttemptId, NetworkName, Verify, VmName, VmSpec

PROGRESS_EVERY_S = 0.2
GONE = "the VM no longer exists on the source."


PassJob = asyncio.Future[RoundRecord]


@dataclass(slots=True)
class Outgoing:
    """The source's I/O state for one attempt.

    `dirty`: pages written since they were last sent. `generation`: the current connection
    generation. `interrupted`: the round to resume, kept until the next connection. `parts`: the
    statistics of interrupted parts of the round.
    """

    vm: VmName
    travel: MigrationOptions
    stop: threading.Event = field(default_factory=threading.Event)
    thread: WorkThread = field(default_factory=lambda: WorkThread("passes"))
    """Runs the rounds and the dirty scans, one at a time."""

    job: asyncio.Task[None] | None = None
    pass_job: PassJob | None = None
    talk: Talk | None = None
    sender: PageSender | None = None
    tracker: DirtyTracker | None = None
    dirty: DirtyPages | None = None
    order: Connect | None = None
    trust: ssl.SSLContext | None = None
    """The TLS context, if the migration is encrypted."""

    serving: Serving | None = None
    named: Runs = field(default_factory=no_runs)
    """The pages that the target was told to discard before the pause."""

    leaves_by: frozenset[str] = frozenset()
    """The local addresses of the page streams."""

    turn: int = 0
    pass_s: float = 0.0
    broken: BrokenOff | None = None
    parts: list[PartSent] = field(default_factory=list)

    def least(self, rate_bytes_per_s: int) -> int:
        """Return the lower of the round's and the migration's rate limit; 0 means no limit."""
        rates = (rate_bytes_per_s, self.travel.rate_bytes_per_s)
        return min((rate for rate in rates if rate), default=0)


class Source:
    """Executes the source's actions for all attempts."""

    def __init__(
        self,
        vms: Vms,
        addresses: dict[NetworkName, str],
        feed: Callable[[Event], None],
        spawn: Callable[..., asyncio.Task[None]],
        credentials: Credentials | None = None,
    ) -> None:
        self._credentials = credentials or Credentials()
        self._vms = vms
        self._addresses = addresses
        self._feed = feed
        self._spawn = spawn
        self._log = Log(part="source")
        self._attempts: dict[AttemptId, Outgoing] = {}

    def has(self, attempt: AttemptId) -> bool:
        return attempt in self._attempts

    def say(self, attempt: AttemptId, message: MigrationMessage) -> None:
        talk = self._attempts[attempt].talk
        if talk is not None:
            talk.say(message)

    # ---- Connecting (S4)

    def connect(self, order: Connect) -> None:
        """Open the streams. Completes with `Connected` or `PeerLost`."""
        going = self._attempts[order.attempt] = Outgoing(order.vm, order.travel, order=order)
        going.job = self._spawn(self._connect(order, going))

    async def _connect(self, order: Connect, going: Outgoing) -> None:
        try:
            if order.travel.encrypted:
                going.trust = self._credentials.context([order.certificate], is_server=False)
            streams = await open_streams(order, self._addresses, trust=going.trust)
        except ClusterError as error:
            self._feed(PeerLost(order.attempt, str(error)))
            return
        if await self._stands(order, going, streams):
            self._feed(Connected(order.attempt, streams.network))

    async def _stands(self, order: Connect, going: Outgoing, streams: Streams) -> bool:
        """Start the control stream and the page sender, which take ownership of `streams`.

        Return False after emitting `PeerLost` on failure.
        """
        with contextlib.ExitStack() as opened:
            for sock in streams.socks:
                opened.enter_context(sock)
            try:
                image = await self._kept_there(order.vm, streams)
                if going.broken is not None and going.dirty is not None:
                    part, going.dirty.rest = going.broken.judged(streams.landed)
                    going.parts.append(part)
            except ClusterError as error:
                self._feed(PeerLost(order.attempt, str(error)))
                return False
            vm = self._vms.get(order.vm)
            if vm is None or vm.is_ending or vm.memory is None:
                self._feed(PeerLost(order.attempt, GONE))
                return False
            link = await handshake.conversation(streams.socks[0], order.target.node)
            going.turn, going.broken = streams.turn, None
            going.leaves_by = frozenset(sock.getsockname()[0] for sock in streams.socks[1:])
            going.talk = Talk(order.attempt, link, partial(self._heard, going, going.turn))
            self._spawn(going.talk.run())
            going.sender = PageSender(
                streams.socks[1:],
                vm.memory,
                order.attempt,
                checked=order.travel.checked,
                encoders=encoders_for(order.travel, vm.memory.pages, image),
            )
            opened.pop_all()
        for reason in streams.left_out:
            self._log.warning("network-left-out", attempt=order.attempt, reason=reason)
        return True

    async def _kept_there(self, name: VmName, streams: Streams) -> Hashes | None:
        """Receive the hashes of the target's cached image of the VM, if it offered one."""
        vm = self._vms.get(name)
        if vm is None or not streams.kept:
            return None
        return await kept_pages.hear(streams.socks[1], vm.spec.pages)

    def _heard(self, going: Outgoing, turn: int, event: Event) -> None:
        """Forward an event unless it comes from an earlier connection generation."""
        if going.turn == turn:
            self._feed(event)

    # ---- Reconnecting during pre-copy (S5 to S7)

    def reconnect(self, order: Reconnect) -> None:
        """Replace the broken streams. Completes with `Reconnected` or `PeerLost`."""
        going = self._attempts[order.attempt]
        broken_turn, going.turn = going.turn, going.turn + 1
        going.job = self._spawn(self._reconnect(order, going, broken_turn, going.job))

    async def _reconnect(
        self,
        again: Reconnect,
        going: Outgoing,
        broken_turn: int,
        before: asyncio.Task[None] | None,
    ) -> None:
        assert going.order is not None, "reconnect without an earlier connect"
        if going.talk is not None:
            going.talk.close()
            going.talk = None
        if (sender := going.sender) is not None:
            await asyncio.to_thread(sender.close)
            if before is not None:
                await asyncio.gather(before, return_exceptions=True)
            if sender.round_no == again.round:
                going.broken = BrokenOff(broken_turn, sender, going.pass_s)
            going.sender = None
        try:
            streams = await open_again(going.order, self._addresses, again, going.turn, going.trust)
        except ClusterError as error:
            self._feed(PeerLost(again.attempt, str(error)))
            return
        if await self._stands(going.order, going, streams):
            self._feed(Reconnected(again.attempt, streams.network))

    # ---- Rounds and last pages (S5 to S9)

    def send_round(self, order: SendRound) -> None:
        """Start a round. Completes with `RoundSent`, `ConnectionBroken` or `PeerLost`."""
        going = self._attempts[order.attempt]
        going.job = self._spawn(self._send_round(order, going, going.turn))

    async def _send_round(self, order: SendRound, going: Outgoing, turn: int) -> None:
        vm = self._vms.get(going.vm)
        if vm is not None and going.tracker is None:
            await vm.end_watches()
        if going.turn != turn:
            return  # the connection broke before the round started
        asked = Pass(order.round, rate_bytes_per_s=going.least(order.rate_bytes_per_s))
        throttle = 0.0 if vm is None or vm.worker is None else vm.worker.throttle
        meter = Meter(going.leaves_by)
        job = self._begin_pass(going, asked)
        if (record := await self._passed(order.attempt, going, turn, job)) is not None:
            record = replace(record, throttle=throttle, nic_bytes=meter.sent_bytes())
            going.parts = [part for part in going.parts if part.round_no == order.round]
            self._feed(RoundSent(order.attempt, with_parts(record, going.parts)))

    def send_last_pages(self, order: SendLastPages) -> None:
        """Start the last round.

        Completes with `LastPagesSent`, `ConnectionBroken` or `PeerLost`.
        """
        going = self._attempts[order.attempt]
        asked = Pass(order.round, True, going.least(order.rate_bytes_per_s))
        job = self._begin_pass(going, asked)
        going.job = self._spawn(self._end_last_pages(order, going, going.turn, job))

    async def _end_last_pages(
        self, order: SendLastPages, going: Outgoing, turn: int, job: PassJob
    ) -> None:
        record = await self._passed(order.attempt, going, turn, job)
        if record is None:
            return
        digest, began_s = b"", boottime()
        if order.verify is not Verify.OFF:
            vm = self._vms.get(going.vm)
            if vm is None or vm.is_ending:
                self._feed(PeerLost(order.attempt, GONE))
                return
            digest = await vm.digest(order.verify)
        self._feed(LastPagesSent(order.attempt, record, digest, boottime() - began_s))

    # ---- Post-copy (S8, S9, S14)

    def open_pull(self, order: OpenPull) -> None:
        """Open the post-copy connection. Completes with `DiscardBitmapReady` or `PeerLost`."""
        going = self._attempts[order.attempt]
        vm = self._vms.get(going.vm)
        if vm is None or vm.is_ending or going.order is None or going.dirty is None:
            asyncio.get_running_loop().call_soon(self._feed, PeerLost(order.attempt, GONE))
            return
        going.serving = Serving(
            going.order, order.rates, self._addresses, vm, self._feed, self._spawn, going.trust
        )
        going.job = self._spawn(self._draw_map(going, going.serving, going.dirty, vm.spec))

    async def _draw_map(
        self, going: Outgoing, serving: Serving, dirty: DirtyPages, spec: VmSpec
    ) -> None:
        """Build the discard bitmap once connected, so that the paused guest never waits for a
        connect.
        """
        attempt = serving.attempt
        try:
            await serving.joined()
        except ClusterError as error:
            self._feed(PeerLost(attempt, str(error)))
            return
        going.named = missing_of(dirty.left, spec)
        self._feed(MapDrawn(attempt, missing_parts(attempt, going.named.to_map(spec.pages))))

    def name_again(self, attempt: AttemptId) -> None:
        """Scan for newly dirtied pages. Completes with `DiscardBitmapReady` or `PeerLost`."""
        going = self._attempts[attempt]
        vm = self._vms.get(going.vm)
        if vm is None or vm.is_ending or going.tracker is None:
            asyncio.get_running_loop().call_soon(self._feed, PeerLost(attempt, GONE))
            return
        look = going.thread.run(going.tracker.look)
        vm.use(look)
        going.job = self._spawn(self._draw_again(attempt, going, look, vm.spec))

    async def _draw_again(
        self, attempt: AttemptId, going: Outgoing, look: asyncio.Future[Runs], spec: VmSpec
    ) -> None:
        try:
            more = missing_besides(going.named, await asyncio.shield(look), spec)
        except OSError as error:
            self._feed(PeerLost(attempt, why_untracked(error)))
            return
        going.named = union(going.named, more)
        self._feed(MapDrawn(attempt, missing_parts(attempt, more.to_map(spec.pages))))

    def send_late(self, order: SendLate) -> None:
        """Send the late pages. Only the target gets a completion event."""
        going = self._attempts[order.attempt]
        vm = self._vms.get(going.vm)
        if vm is None or vm.is_ending or going.serving is None or going.dirty is None:
            return  # the VM's loss is reported separately
        look = LastLook(order.round, going.dirty, vm.spec, going.named, order.most_pages)
        going.serving.send_late(look, going.thread)

    def digest(self, order: DigestMemory) -> None:
        """Compute the digest after `send_late_pages`.

        Completes with `MemoryDigested` or `PeerLost`.
        """
        going = self._attempts[order.attempt]
        if going.serving is not None:
            going.job = self._spawn(going.serving.digest(order.verify))

    def serve(self, attempt: AttemptId) -> None:
        """Report the post-copy connection's state.

        `PostcopyServed` follows if the target survives.
        """
        if (serving := self._attempts[attempt].serving) is not None:
            serving.tell()

    # ---- Running a round

    def _begin_pass(self, going: Outgoing, asked: Pass) -> PassJob:
        """Start a round immediately. If it cannot start, the returned future holds the error."""
        assert going.pass_job is None or going.pass_job.done(), "a round is already in progress"
        try:
            going.pass_job = self._pass_of(going, asked)
        except (ClusterError, OSError) as error:
            going.pass_job = asyncio.get_running_loop().create_future()
            going.pass_job.set_exception(error)
        return going.pass_job

    def _pass_of(self, going: Outgoing, asked: Pass) -> PassJob:
        vm = self._vms.get(going.vm)
        if vm is None or vm.is_ending or going.sender is None:
            raise NotReady(GONE)
        assert vm.worker is not None, "a migrating VM has a worker"
        assert vm.memory is not None, "a migrating VM has memory"
        if going.tracker is None or going.dirty is None:
            going.tracker = sparing(self._tracker(vm.worker), vm.memory.pages)
            going.dirty = DirtyPages(going.tracker, going.travel.marking, vm.memory.pages)
        work = partial(send_pass, asked, going.dirty, going.sender, going.stop)
        job = asyncio.ensure_future(self._pass(going, work))
        vm.use(job)
        return job

    async def _passed(
        self, attempt: AttemptId, going: Outgoing, turn: int, job: PassJob
    ) -> RoundRecord | None:
        """Wait for a round, reporting progress, and return its record.

        Return None if the round failed, which is reported as an event, or if its connection was
        replaced.
        """
        began_s = boottime()
        try:
            while not job.done():
                await asyncio.wait({job}, timeout=PROGRESS_EVERY_S)
                if not job.done() and going.sender is not None:
                    self._heard(going, turn, PagesMoved(attempt, going.sender.moved_pages))
            going.pass_s = boottime() - began_s
            record = job.result()
            return record if going.turn == turn else None
        except PeerUnreachable as error:
            self._heard(going, turn, CopyBroke(attempt, str(error)))
        except ClusterError as error:
            self._heard(going, turn, PeerLost(attempt, str(error)))
        except OSError as error:
            self._heard(going, turn, PeerLost(attempt, why_untracked(error)))
        return None

    def _tracker(self, worker: VmWorker) -> DirtyTracker:
        return worker.tracker()

    def _pass(self, going: Outgoing, work: Callable[[], RoundRecord]) -> Awaitable[RoundRecord]:
        """Run a round in a thread, so that heartbeats are not delayed.

        It starts at once, because a paused guest may be waiting for it.
        """
        return going.thread.ahead(work)

    # ---- Shutdown

    def close(self, attempt: AttemptId) -> asyncio.Task[None] | None:
        """Flush pending messages, close the streams and drop the attempt."""
        going = self._attempts.pop(attempt, None)
        return None if going is None else self._spawn(self._close(going))

    async def _close(self, going: Outgoing) -> None:
        going.stop.set()
        if going.job is not None:  # first, since it may still be opening what is closed below
            going.job.cancel()
            await asyncio.gather(going.job, return_exceptions=True)
        if going.talk is not None:
            going.talk.close()
        if going.serving is not None:
            await going.serving.close()
        if going.sender is not None:
            await asyncio.to_thread(going.sender.close)
        if going.pass_job is not None:
            await asyncio.gather(going.pass_job, return_exceptions=True)
        await going.thread.end()  # before closing the tracker, which the thread may still use
        if going.tracker is not None:
            going.tracker.close()
        # These reference the VM's mapping, and the cycle collector may not run for a long time.
        going.talk = going.sender = going.dirty = going.tracker = going.broken = None

    async def close_all(self) -> None:
        closing = [self.close(attempt) for attempt in sorted(self._attempts)]
        await asyncio.gather(*(task for task in closing if task is not None))
