"""The agent's I/O driver: executes the core's actions and feeds it events.

It makes no decisions.
"""

import asyncio
import math
import secrets
from collections.abc import Collection, Coroutine, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from agent import actions
from agent.actions import Action
from agent.config import AgentConfig
from agent.core import AgentCore
from agent.events import CarrierChanged, Event, HeartbeatReceived, LinkUp, MessageReceived, Tick
from agent.forecast.io.recorder import Recorder
from agent.forecast.io.sampler import Sampler
from agent.io import malloc
from agent.io.clock import boottime
from agent.io.log import Logger
from agent.io.state_dir import StateFolder
from agent.membership.io.control_link import ControlLink
from agent.membership.io.heartbeat_socket import HeartbeatSockets
from agent.memory.io.dirty_tracker import KERNEL
from agent.memory.io.image_cache import ImageCache
from agent.migration import memory_map
from agent.migration.io.breakpoints import StepBreakpoints
from agent.migration.io.source import Source
from agent.migration.io.target import Target
from agent.migration.postcopy import events
from agent.migration.postcopy.events import PostcopyAction
from agent.migration.reconnect_events import AwaitSource, Reconnect
from agent.migration.stream.io.tls_certificate import Credentials
from agent.network.io.carrier import read_no_carrier
from agent.network.io.proxy_adapter import TunnelConfig
from agent.network.io.switch_link import VmSwitchConfig
from agent.storage.events import DiskAction
from agent.storage.io_reports import IoReports
from agent.validation.actions import RunMeasurement
from agent.validation.io.runner import MeasurementRunner
from agent.vm.checkpoints.events import CheckpointAction
from agent.vm.checkpoints.io.runner import CheckpointRunner
from agent.vm.export_events import CopyFiles, RunSteps, StopCopying, StopSteps
from agent.vm.io.control_block import LeasePage
from agent.vm.io.export import TransferRunner
from agent.vm.io.files import VmStorage
from agent.vm.io.fork_server import ForkServer
from agent.vm.io.isos import IsoFiles, system_drive
from agent.vm.io.registry import VmManager
from agent.vm.save_events import RemoveState, WriteState
from agent.vm.spec_events import ApplySpec, RenameGuest
from agent.witness.io.folder import WitnessRunner
from agent.witness.io.folder_db_copy import CopyRunner
from agent.witness.io.locator import WitnessLocator
from agent.witness.io.prober import start_probe
from protocol.auth.io.authenticator import NO_SECRET, Authenticator
from protocol.errors import NotReady
from protocol.io.realtime import ProcessBoost
from protocol.messages import (
    Ping,
    ProbeIsos,
    ProbeWitness,
    ReadRecording,
    RecordWrites,
    RouteReport,
)
from protocol.messages.validations import ProbePeers
from protocol.names import AttemptId, Incarnation, NetworkName, VmName

if TYPE_CHECKING:
    from agent.io.disk_loop_bridge import DiskLoopBridge

JOB_GRACE_S = 5.0
"""How long the jobs of an incarnation that has ended may use the volumes, to clean up."""

CARRIER_POLL_S = 2.0
FORK_SERVER_EXITED = "The fork server for VM workers has exited: this node can no longer run VMs."


class Driver:
    """The I/O layer of one agent process. Call `listen` to bind the ports, then `run`.

    All state changes happen in `_feed`, on the event loop, one event at a time. If the core raises
    an exception, such as a violated invariant, the process exits and its guests stop with it
    (fail-stop).
    """

    def __init__(
        self,
        state: StateFolder,
        fork_server: ForkServer,
        tracker: str,
        addresses: dict[NetworkName, str],
        coordinators: Sequence[tuple[str, str, int]],
        *,
        source: type[Source] = Source,
        beat_log: Path | None = None,
        disks: "DiskLoopBridge | None" = None,
        kept_bytes: int = 0,
        memory_bytes: int = 0,
        credentials: Credentials | None = None,
        tunnels: Sequence[TunnelConfig] = (),
        vm_switch: VmSwitchConfig | None = None,
        auth: Authenticator = NO_SECRET,
        linux_tracker: str = KERNEL,
        lab_folder: Path | None = None,
        relay_socket: Path | None = None,
    ) -> None:
        self._state = state
        self._log = Logger(part="agent")
        self._group = asyncio.TaskGroup()
        self._addresses = addresses
        self._lease = LeasePage.create()
        self._disks = disks
        self._storage = (
            VmStorage(state.path / "vms")
            if disks is None
            else VmStorage(state.path / "vms", disks.volumes, disks.thread)
        )
        self._fork_server = fork_server
        self._image_cache = ImageCache(kept_bytes, memory_bytes, self._feed)
        self._isos = IsoFiles(system_drive(state.path))
        self._vms = VmManager(
            fork_server,
            self._lease,
            tracker,
            self._storage,
            self._feed,
            self._spawn,
            kept=self._image_cache,
            tunnels=tunnels,
            vm_switch=vm_switch,
            isos=self._isos,
            linux_tracker=linux_tracker,
        )
        self._source = source(
            self._vms, addresses, self._feed, self._spawn, credentials, auth, relay_socket
        )
        self._target = Target(self._vms, self._storage, self._feed, self._spawn, credentials, auth)
        self._transfers = TransferRunner(
            self._storage, self._feed, self._spawn, self._vms.resize_open_disk
        )
        self._checkpoints = CheckpointRunner(self._vms, self._storage, self._feed, self._spawn)
        self._sampler = Sampler(self._vms, self._feed, self._spawn)
        self._recorder = Recorder(self._vms, self._feed, self._spawn, self._in_blackout)
        self._heartbeats = HeartbeatSockets(self._on_heartbeats, beat_log, auth)
        self._link = ControlLink(coordinators, self._on_link_event, auth, self._routes)
        self._io_reports = IoReports()
        loop = asyncio.get_running_loop()
        self._breakpoints = StepBreakpoints(
            state.path, lambda lost: loop.call_soon(self._feed, lost)
        )
        self._locator = WitnessLocator(None if disks is None else disks.witnesses, lab_folder)
        self._witness = WitnessRunner(
            self._feed, loop.call_later, loop.call_soon_threadsafe, self._locator.records
        )
        self._db_copies = CopyRunner(
            self._feed, loop.call_later, loop.call_soon_threadsafe, self._locator.copies
        )
        self._core: AgentCore | None = None
        self._boot = secrets.token_hex(10)
        self._timer: asyncio.TimerHandle | None = None
        self._timer_s = float("inf")
        self._closing: dict[VmName, list[asyncio.Task[None]]] = {}
        self._vm_by_attempt: dict[AttemptId, VmName] = {}
        self._fault: asyncio.Future[None] | None = None
        self._jobs: set[asyncio.Task[None]] = set()
        self._peer_probes: set[asyncio.Task[None]] = set()
        self._realtime_boost = ProcessBoost()
        self._is_stopping = False

    async def listen(
        self,
        heartbeat_port: int,
        migration_port: int,
        advertised: dict[NetworkName, str] | None = None,
    ) -> tuple[int, int]:
        """Bind both ports on all networks and return their numbers.

        `advertised` has the addresses that peers use. Raises `Refused` if a port is in use.
        """
        await self._heartbeats.listen(self._addresses, heartbeat_port, advertised)
        self._target.listen(self._addresses, migration_port)
        return self._heartbeats.port, self._target.port

    async def run(self, config: AgentConfig, stop: asyncio.Event) -> None:
        """Run the node until `stop` is set or a fatal error occurs."""
        self._fault = asyncio.get_running_loop().create_future()
        self._fork_server.watch(lambda: self._fail(NotReady(FORK_SERVER_EXITED)))
        if self._disks is not None:
            self._disks.watch(self._fail)
        try:
            async with self._group:
                self._start_incarnation(config)
                background = [
                    self._group.create_task(self._target.accept()),
                    self._group.create_task(self._link.run()),
                    self._group.create_task(self._watch_carrier()),
                ]
                waiting = self._group.create_task(self._wait_for_stop(stop))
                await asyncio.wait({waiting, self._fault}, return_when=asyncio.FIRST_COMPLETED)
                self._is_stopping = True
                for task in (*background, waiting):
                    task.cancel()
                await self._end_incarnation()
            if self._fault.done():
                self._fault.result()
        finally:
            self._realtime_boost.set_active(False)
            if self._timer is not None:
                self._timer.cancel()
            self._heartbeats.close()
            self._target.stop_listening()
            self._vms.abandon()
            self._lease.close()

    async def _wait_for_stop(self, stop: asyncio.Event) -> None:
        await stop.wait()

    async def _watch_carrier(self) -> None:
        while True:
            no_carrier = read_no_carrier(self._state.path)
            if self._core is not None and no_carrier != self._core.no_carrier:
                self._feed(CarrierChanged(no_carrier))
            await asyncio.sleep(CARRIER_POLL_S)

    # ---- Events

    def _start_incarnation(self, config: AgentConfig, ended: actions.Rejoin | None = None) -> None:
        suffix = "" if ended is None else f".{secrets.token_hex(5)}"
        incarnation = Incarnation(f"{config.node}-{self._boot}{suffix}")
        self._core = AgentCore(config, self._state.load(), incarnation, boottime())
        if ended is not None:
            self._core.inherit(ended)
        self._log = Logger(part="agent", incarnation=incarnation[-6:])
        self._log.info("incarnation-begun", full=incarnation)
        if self._disks is not None:
            self._disks.begin(incarnation, self._feed)
        self._image_cache.report()
        self._arm_timer()

    def _routes(self) -> tuple[RouteReport, ...]:
        return () if self._core is None else self._core.heartbeats.routes(boottime())

    def _feed(self, event: Event) -> None:
        """Pass an event to the core.

        Events are dropped after a fatal error and between incarnations.
        """
        if self._core is None:
            return
        try:
            pending: Sequence[Action] = self._core.handle(event, boottime())
            self._realtime_boost.set_active(self._core.attempts.in_blackout)
            if sides := self._core.attempts.sides:
                pending = self._breakpoints.check(self._core.config.node, sides, pending)
            self._execute_all(pending)
            self._arm_timer()
        except Exception as fault:
            self._fail(fault)

    def _feed_batch(self, batch: Iterable[Event]) -> None:
        """Like `_feed`, for many events that neither start nor end a switchover."""
        if (core := self._core) is None:
            return
        try:
            now = boottime()
            for event in batch:
                for action in core.handle(event, now):
                    self._execute(action)
            self._arm_timer()
        except Exception as fault:
            self._fail(fault)

    def _on_link_event(self, event: Event) -> None:
        self._feed(event)
        match event:
            case LinkUp():
                self._io_reports = IoReports()
            case MessageReceived(Ping()) if boottime() >= self._io_reports.due_at:
                self._report_disk_io()

    def _report_disk_io(self) -> None:
        """Send the figures past the core, which disk requests bypass too."""
        if self._core is None or self._disks is None or not self._link.is_welcomed:
            return
        report = self._io_reports.next_report(
            self._core.incarnation,
            now=boottime(),
            local=self._disks.sample_local_io(),
            volumes=self._disks.sample_volume_io(),
            vms=self._vms.sample_disk_io(),
        )
        if report is not None:
            self._link.send(report)

    def _on_heartbeats(self, batch: list[HeartbeatReceived]) -> None:
        self._feed_batch(batch)
        if self._core is not None:
            self._heartbeats.read_delay_s = self._core.heartbeats.read_delay_s

    def _fail(self, fault: Exception) -> None:
        """End the process, and with it all guests on this node."""
        self._core = None
        if self._fault is not None and not self._fault.done():
            self._fault.set_exception(fault)

    def _arm_timer(self) -> None:
        if self._core is None:
            return
        wake_s = self._core.wake_at()
        if wake_s == self._timer_s:
            return
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._timer_s = wake_s
        if wake_s != float("inf"):
            # Round up: the loop truncates to whole milliseconds and would fire too early.
            left_s = math.ceil(max(0.0, wake_s - boottime()) * 1000) / 1000
            self._timer = asyncio.get_running_loop().call_later(left_s, self._on_timer)

    def _on_timer(self) -> None:
        self._timer, self._timer_s = None, float("inf")
        if self._core is not None and boottime() >= self._core.wake_at():
            self._feed(Tick())
        else:
            self._arm_timer()  # loop timers can fire slightly early

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        job = self._group.create_task(work)
        self._jobs.add(job)
        job.add_done_callback(self._jobs.discard)
        return job

    # ---- Actions

    def _execute_all(self, pending: Sequence[Action]) -> None:
        for action in pending:
            self._execute(action)

    def _execute(self, action: Action) -> None:
        match action:
            case actions.SendHeartbeat(network, address, port, message):
                self._heartbeats.send(network, address, port, message)
            case actions.SetLease(end_s):
                lapsed = self._lease.end_s <= boottime()
                self._set_lease(end_s)
                if lapsed and end_s > 0:
                    self._vms.wake_all()
            case actions.ReadWitness() | actions.WriteWitness():
                self._witness.submit(action)
            case ProbeWitness():
                start_probe(action, self._locator, self._feed)
            case actions.StoreDbCopy() | actions.FetchDbCopy():
                self._db_copies.submit(action)
            case actions.SendToCoordinator(message):
                self._link.send(message)
            case actions.Persist(record):
                # Synchronous on purpose: later actions must not start before the record is on disk,
                # and terms and views rarely change.
                self._state.save(record)
            case actions.CloseLink(reason):
                self._log.info("hang-up", reason=reason)
                self._link.disconnect()
            case actions.Log(level, text, vm, node):
                where = {"vm": vm, "node": node}
                self._log.log(level, text, **{k: v for k, v in where.items() if v})
            case actions.Rejoin(reason):
                self._log.warning("incarnation-over", reason=reason)
                self._set_lease(0.0)
                assert self._core is not None, "only a running core can rejoin"
                self._group.create_task(self._rejoin(self._core.config, action))
            case _ if isinstance(action, DiskAction):
                if self._disks is not None:  # the node may have no SAN
                    self._disks.execute(action)
            case _:
                self._execute_vm_action(action)

    def _set_lease(self, end_s: float) -> None:
        self._lease.end_s = end_s
        if self._disks is not None:
            self._disks.lease_end_s = end_s

    def _execute_vm_action(self, action: Action) -> None:
        match action:
            case actions.CreateVm(vm, epoch, spec, holds):
                self._vms.create(vm, epoch, spec, holds)
            case actions.ResumeKept(vm, epoch, holds):
                self._vms.resume_kept(vm, epoch, holds)
            case actions.SetHolds(vm, epoch, holds):
                self._vms.set_holds(vm, epoch, holds)
            case actions.PressPowerButton(vm):
                self._vms.press_power_button(vm)
            case actions.SetThrottle(vm, share):
                self._vms.set_throttle(vm, share)
            case actions.DestroyVm(vm):
                self._spawn(self._destroy(action, self._closing.pop(vm, [])))
            case actions.ObserveGuests():
                self._feed_batch(list(self._vms.observe(skip_unchanged=True)))
            case actions.SampleWrites():
                self._sampler.sample(action)
            case RecordWrites() | ReadRecording():
                self._recorder.execute(action)
            case ProbeIsos():
                self._spawn(self._isos.probe(action, self._feed))
            case RunMeasurement():
                trials = None if self._disks is None else self._disks.disk_tests
                measurer = MeasurementRunner(self._addresses, self._heartbeats, trials)
                job = self._spawn(measurer.run(action, self._feed))
                if isinstance(action.order.task, ProbePeers):
                    self._peer_probes.add(job)
                    job.add_done_callback(self._peer_probes.discard)
            case actions.MirrorStorage():
                self._vms.mirror(action)
            case actions.AbortMirror(vm, move):
                self._vms.leave_mirror(vm, move)
            case actions.SwitchStorage(vm, move, spec):
                self._vms.switch_storage(vm, move, spec)
            case RenameGuest(old_name, vm):
                self._vms.rename(old_name, vm)
            case ApplySpec():
                self._vms.apply_spec(action)
            case WriteState(vm, epoch):
                self._vms.save(vm, epoch)
            case _ if isinstance(action, CheckpointAction):
                self._checkpoints.execute(action)
            case CopyFiles():
                self._transfers.begin(action)
            case RunSteps():
                self._transfers.run_steps(action)
            case StopCopying() | StopSteps():
                self._transfers.stop(action)
            case RemoveState(vm, spec):
                self._spawn(self._vms.remove_state(vm, spec))
            case actions.Announce(vm, epoch):
                self._log.info("announce", vm=vm, epoch=epoch)
            case _:
                self._execute_migration_action(action)

    def _execute_migration_action(self, action: Action) -> None:
        match action:
            case actions.Reserve():
                self._vm_by_attempt[action.attempt] = action.vm
                self._target.reserve(action)
            case actions.Connect():
                self._vm_by_attempt[action.attempt] = action.vm
                self._source.connect(action)
            case Reconnect():
                self._source.reconnect(action)
            case AwaitSource(attempt):
                self._target.await_source(attempt)
            case actions.SendRound():
                self._source.send_round(action)
            case actions.BeginLastPages():
                self._source.begin_last_pages(action)
            case actions.SendLastPages():
                self._source.send_last_pages(action)
            case actions.SendToPeer(attempt, message):
                for side in (self._source, self._target):
                    if side.has(attempt):
                        side.send(attempt, message)
            case actions.DigestMemory(attempt):
                (self._source if self._source.has(attempt) else self._target).digest(action)
            case actions.MapMemory(attempt):
                self._source.map_memory(action, partial(self._may_map, attempt))
            case actions.LoadDeviceState(attempt):
                self._target.load_device_state(attempt)
            case actions.OpenStorage():
                self._target.open_storage(action)
            case actions.CloseStorage(vm):
                self._target.close_storage(vm)
            case actions.CloseAttempt(attempt):
                self._close_attempt(attempt)
            case _ if isinstance(action, PostcopyAction):
                self._execute_postcopy_action(action)
            case _:
                raise AssertionError(f"no handler for {type(action).__name__}")

    def _in_blackout(self) -> bool:
        return self._core is not None and self._core.attempts.in_blackout

    def _may_map(self, attempt: AttemptId) -> bool:
        return self._core is not None and memory_map.may_map(self._core.attempts, attempt)

    def _execute_postcopy_action(self, action: PostcopyAction) -> None:
        match action:
            case events.OpenPostcopy():
                self._source.open_postcopy(action)
            case events.RescanDirty(attempt):
                self._source.rescan_dirty(attempt)
            case events.SendLatePages():
                self._source.send_late_pages(action)
            case events.ServePages(attempt):
                self._source.serve(attempt)
            case events.StopWorker(vm):
                self._target.close_storage(vm)
                self._vms.stop_guest(vm)
            case events.DiscardPages():
                self._target.discard(action)
            case events.FinishDiscard(attempt):
                self._target.finish_discard(attempt)
            case events.FetchPages(attempt):
                self._target.fetch_pages(attempt)

    def _close_attempt(self, attempt: AttemptId) -> None:
        """Close the attempt's streams.

        If the VM is destroyed next, its memory is freed after that.
        """
        vm = self._vm_by_attempt.pop(attempt, None)
        for side in (self._source, self._target):
            closing = side.close(attempt)
            if closing is not None and vm is not None:
                self._closing.setdefault(vm, []).append(closing)
                closing.add_done_callback(partial(self._on_attempt_closed, vm))

    def _on_attempt_closed(self, vm: VmName, task: asyncio.Task[None]) -> None:
        remaining = [other for other in self._closing.get(vm, []) if other is not task]
        if remaining:
            self._closing[vm] = remaining
        else:
            self._closing.pop(vm, None)
            malloc.trim()

    async def _destroy(self, order: actions.DestroyVm, closing: list[asyncio.Task[None]]) -> None:
        await asyncio.gather(*closing, return_exceptions=True)
        await self._vms.destroy(order.vm, order.moved, checks_memory=order.checks_memory)

    # ---- Shutdown

    async def _end_incarnation(self, kept: Collection[VmName] = ()) -> None:
        """Stop all streams and all VMs but `kept`, and wait for every task that emits events."""
        self._core = None
        self._set_lease(0.0)
        self._transfers.stop_all()
        self._checkpoints.stop_all()
        # A joining node probes all members, and would wait seconds for those that stop with it.
        for probe in self._peer_probes:
            probe.cancel()
        # A VM ends after its save or checkpoint, which may wait for an owner that will never
        # serve this incarnation again.
        deadline = asyncio.get_running_loop().call_later(JOB_GRACE_S, self._fail_disk_requests)
        try:
            await self._source.close_all()
            await self._target.close_all()
            await self._vms.destroy_all(kept)
        finally:
            deadline.cancel()
        if self._disks is not None:
            await self._disks.end_incarnation()
        while remaining := {job for job in self._jobs if job is not asyncio.current_task()}:
            await asyncio.wait(remaining)

    def _fail_disk_requests(self) -> None:
        if self._disks is not None:
            self._disks.fail_requests()

    async def _rejoin(self, config: AgentConfig, ended: actions.Rejoin) -> None:
        await self._end_incarnation({guest.vm for guest in ended.kept})
        if not self._is_stopping:
            alive = tuple(guest for guest in ended.kept if self._vms.get(guest.vm) is not None)
            self._start_incarnation(config, replace(ended, kept=alive))
            self._link.disconnect()
