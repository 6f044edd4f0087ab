"""A simulated agent process: the real `AgentCore` with a simulated I/O layer."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from agent import actions, events
from agent.core import AgentCore
from agent.events import Event
from agent.vm.export_events import RunSteps, StepsRan
from agent.vm.spec_events import ApplySpec, SpecApplied
from agent.witness.db_copy_record import DatabaseCopy
from lab.verify.simulation import saved
from lab.verify.simulation.control_link import SimControlLink
from lab.verify.simulation.guest import LeasePage, SimWorker
from lab.verify.simulation.migration import (
    SourceStreams,
    Streams,
    TargetStreams,
    digest,
    reconnect_handlers,
)
from lab.verify.simulation.postcopy import SimPostcopy
from lab.verify.simulation.sampling import query_handlers
from lab.verify.simulation.storage.disks import SimDisks
from lab.verify.simulation.storage.ledger import take_over
from lab.verify.simulation.vms import SimVms
from lab.verify.simulation.witness import Failed, ReadResult
from protocol.messages import CommitRequest, Progress
from protocol.names import AttemptId, Incarnation, NetworkName, Step

if TYPE_CHECKING:
    from lab.verify.simulation.node import SimMachine

SOCKET_BUFFER_DATAGRAMS = 100
"""Datagrams that are buffered for a frozen agent; further ones are dropped."""


@dataclass(slots=True)
class Backlog:
    """Calls that queue up while the process is frozen."""

    calls: list[tuple[Callable[..., None], tuple[Any, ...]]]
    datagrams: int = 0


class SimAgent:
    """One incarnation of an agent. Feeds events to its core and executes the resulting actions."""

    def __init__(self, machine: "SimMachine", incarnation: Incarnation) -> None:
        self.machine = machine
        self.cluster = machine.cluster
        self.node = machine.node
        self.incarnation = incarnation
        self.alive = True
        self.frozen = False
        self.lease = LeasePage()
        self.vms = SimVms(self)
        self.streams: dict[AttemptId, Streams] = {}
        self.postcopy = SimPostcopy(self)
        self.core = AgentCore(machine.config, machine.disk, incarnation, machine.clock.now)
        self.control = SimControlLink(self)
        self._backlog = Backlog([])
        self._wakes_at = float("inf")
        self._handlers: dict[type[Any], Callable[[Any], None]] = {
            actions.Persist: self._persist,
            actions.SendToCoordinator: self._send_to_coordinator,
            actions.CloseLink: lambda action: self.control.close(action.reason),
            actions.SendHeartbeat: self._send_heartbeat,
            actions.SetLease: self._set_lease,
            actions.ReadWitness: self._read_witness,
            actions.WriteWitness: self._write_witness,
            actions.StoreDbCopy: self._store_copy,
            actions.FetchDbCopy: self._fetch_copy,
            actions.CreateVm: self.vms.create,
            actions.ResumeKept: self.vms.resume_kept,
            actions.SetHolds: self.vms.set_holds,
            actions.SetThrottle: self.vms.set_throttle,
            actions.DestroyVm: self._destroy,
            actions.ObserveGuests: self._observe,
            **query_handlers(self),
            actions.Connect: self._connect,
            actions.SendRound: self._send_round,
            **reconnect_handlers(self),
            actions.BeginLastPages: lambda _: None,  # saving a simulated guest takes no time
            actions.SendLastPages: self._send_last,
            actions.SendToPeer: self._send_to_peer,
            actions.Reserve: self._reserve,
            actions.DigestMemory: self._digest,
            actions.OpenStorage: self._open_storage,
            actions.CloseStorage: self._close_storage,
            actions.CloseAttempt: self._close_attempt,
            actions.Announce: self._announce,
            actions.Rejoin: self._rejoin,
            actions.Log: self._log,
            **self.postcopy.handlers(),
            **saved.handlers(self),
            ApplySpec: self._apply_spec,
            RunSteps: lambda order: self.call_later(0.01, self.feed, StepsRan(order.job)),
        }
        san = self.cluster.san
        self.disks: SimDisks | None = None if san is None else SimDisks(self, san)
        if self.disks is not None:
            self._handlers.update(self.disks.handlers())

    # ---- process lifecycle

    def start(self) -> None:
        self.call_later(0.01, self.control.connect)
        if self.disks is not None:
            self.disks.start()
        self.sense_carrier()
        self._schedule()

    def sense_carrier(self) -> None:
        """Report the networks on which the node's own link is cut, and not just some paths."""
        no_carrier = tuple(
            network
            for network in self.cluster.networks
            if self.cluster.net.is_cut((network, self.node, self.node))
        )
        if no_carrier != self.core.no_carrier:
            self.feed(events.CarrierChanged(no_carrier))

    def terminate(self) -> None:
        self.alive = False
        self.control.close("the agent exited")
        if self.disks is not None:
            self.disks.terminate()
        self.postcopy.terminate()
        for streams in list(self.streams.values()):
            streams.close("the peer exited")

    def thaw(self) -> None:
        """Resume the process and run the queued calls.

        With probability 0.5 a Tick comes first, so that the core sees the time jump before any
        other event.
        """
        self.frozen = False
        if self.disks is not None:
            self.disks.flush_outbox()
        calls, self._backlog = self._backlog.calls, Backlog([])
        if self.machine.random.random() < 0.5:
            self.feed(events.Tick())
        for call, args in calls:
            self.call_soon(call, *args)
        self._schedule()

    def call_soon(self, call: Callable[..., None], *args: Any) -> None:
        """Run `call` in this process: now, after the thaw if it is frozen, or never if it is
        dead.
        """
        if not self.alive:
            return
        if not self.frozen:
            call(*args)
            return
        if call == self._on_heartbeat:
            self._backlog.datagrams += 1
            if self._backlog.datagrams > SOCKET_BUFFER_DATAGRAMS:
                return
        self._backlog.calls.append((call, args))
        self.cluster.delayed[self.node] += 1

    def call_later(self, delay_s: float, call: Callable[..., None], *args: Any) -> None:
        self.cluster.world.after(delay_s, self.call_soon, call, *args)

    # ---- events and timers

    def feed(self, event: Event) -> None:
        if not self.alive:
            return
        if self.frozen:
            self.call_soon(self.feed, event)
            return
        handlers = self._handlers
        for action in self.core.handle(event, self.machine.clock.now):
            handlers[type(action)](action)
            if not self.alive:
                return  # a crash can happen between any two actions
        self._schedule()

    def on_datagram(self, network: NetworkName, message: Any) -> None:
        self.call_soon(self._on_heartbeat, network, message)

    def _on_heartbeat(self, network: NetworkName, message: Any) -> None:
        """Handle a heartbeat.

        Skips rescheduling: heartbeats are frequent and never make the next Tick earlier.
        """
        event = events.HeartbeatReceived(network, message)
        for action in self.core.handle(event, self.machine.clock.now):
            self._handlers[type(action)](action)

    def _schedule(self) -> None:
        at = self.core.wake_at()
        if at < self._wakes_at:
            self._wakes_at = at
            when = self.machine.clock.to_world_time(at) + 1e-6
            self.cluster.world.at(when, self.call_soon, self._tick, at)

    def _tick(self, planned: float) -> None:
        if planned == self._wakes_at:
            self._wakes_at = float("inf")
            self.feed(events.Tick())

    # ---- the control link

    def _send_to_coordinator(self, action: actions.SendToCoordinator) -> None:
        message = action.message
        self.cluster.on_agent_message(self, message)
        if self.alive:
            self.control.send(message)
        if isinstance(message, Progress):
            self.cluster.mark_step(message.step, message.attempt)
        elif isinstance(message, CommitRequest):
            self.cluster.mark_step(Step.COMMIT, message.attempt)

    # ---- membership and witness

    def _apply_spec(self, order: ApplySpec) -> None:
        if (worker := self.vms.worker(order.vm)) is not None:
            worker.set_processor_limit(order.spec.processor_limit)
        self.feed(SpecApplied(order.vm, order.revision))

    def _persist(self, action: actions.Persist) -> None:
        self.cluster.checker.on_persist(self.node, self.machine.disk, action.record)
        self.machine.disk = action.record

    def _send_heartbeat(self, action: actions.SendHeartbeat) -> None:
        receiver = self.cluster.node_at(action.address)
        message = self.cluster.round_trip(action.message)
        self.cluster.net.send(action.network, self.node, receiver, message)

    def _set_lease(self, action: actions.SetLease) -> None:
        workers = list(self.vms.workers())
        if self.machine.clock.now < self.lease.end_s <= action.end_s:
            workers = [
                other for other in workers if not other.is_idling
            ]  # an extension changes nothing
        for worker in workers:
            worker.advance()
        self.lease.end_s = action.end_s
        for worker in workers:
            worker.update_run_state()

    def _read_witness(self, action: actions.ReadWitness) -> None:
        def on_answer(answer: ReadResult | Failed) -> None:
            match answer:
                case ReadResult(version, record):
                    self.feed(events.WitnessRead(version, record, action.started_at))
                case Failed(reason):
                    self.feed(events.WitnessFailed(reason, action.started_at))

        witness = self.cluster.witnesses[action.witness.path]
        witness.read(self.node, lambda answer: self.call_soon(on_answer, answer))

    def _write_witness(self, action: actions.WriteWitness) -> None:
        def on_answer(answer: bool | Failed) -> None:
            if isinstance(answer, Failed):
                self.feed(events.WitnessFailed(answer.reason, action.started_at))
            else:
                self.feed(events.WitnessWritten(action.version, answer, action.started_at))

        witness = self.cluster.witnesses[action.witness.path]
        witness.write_if(
            self.node,
            action.version,
            action.record,
            lambda answer: self.call_soon(on_answer, answer),
        )

    def _store_copy(self, action: actions.StoreDbCopy) -> None:
        def on_answer(answer: Failed | None) -> None:
            if answer is None:
                self.feed(events.DbCopyStored(action))
            else:
                self.feed(events.DbCopyFailed(action, answer.reason))

        witness = self.cluster.witnesses[action.witness.path]
        witness.store_copy(self.node, action.copy, lambda answer: self.call_soon(on_answer, answer))

    def _fetch_copy(self, action: actions.FetchDbCopy) -> None:
        def on_answer(answer: DatabaseCopy | Failed | None) -> None:
            if isinstance(answer, Failed):
                self.feed(events.DbCopyFailed(action, answer.reason))
            else:
                self.feed(events.DbCopyFetched(action, answer))

        witness = self.cluster.witnesses[action.witness.path]
        witness.fetch_copy(self.node, lambda answer: self.call_soon(on_answer, answer))

    def _rejoin(self, action: actions.Rejoin) -> None:
        self.cluster.log(f"{self.incarnation} must rejoin: {action.reason}")
        kept = self.vms.detach(guest.vm for guest in action.kept)
        self.machine.kill(spared=[vm.worker for vm in kept])
        if kept:
            self.machine.start(action, kept, rejoins=True)
        else:
            self.cluster.world.after(0.2, lambda: self.machine.start(rejoins=True))

    def _log(self, action: actions.Log) -> None:
        self.cluster.log_verbose(f"{self.incarnation}: {action.text}")

    # ---- VMs

    def _destroy(self, action: actions.DestroyVm) -> None:
        worker = self.vms.worker(action.vm)
        # A node that has left the view has failed itself, and its VM may already run elsewhere.
        if worker is not None and self.cluster.checker.is_member(self.incarnation):
            self.cluster.checker.aborts.on_destroy(worker)
        self.vms.destroy(action.vm)

    def _observe(self, _: actions.ObserveGuests) -> None:
        for seen in self.vms.observe():
            self.core.handle(seen, self.machine.clock.now)

    # ---- migrations

    def _connect(self, action: actions.Connect) -> None:
        worker = self.vms.worker(action.vm)
        if worker is None:
            gone = events.PeerLost(action.attempt, f"{action.vm} is no longer on this node")
            self.call_later(0.01, self.feed, gone)
            return
        streams = SourceStreams(self, action.attempt, worker)
        self.streams[action.attempt] = streams
        self.postcopy.on_connect(action)
        streams.connect(action)

    def _send_round(self, action: actions.SendRound) -> None:
        streams = self.streams.get(action.attempt)
        if isinstance(streams, SourceStreams):
            self.cluster.mark_step(Step.ROUND if action.round else Step.FIRST_ROUND, action.attempt)
            streams.send_round(action.round, action.rate_bytes_per_s, action.defers_all)

    def _send_last(self, action: actions.SendLastPages) -> None:
        streams = self.streams.get(action.attempt)
        if isinstance(streams, SourceStreams):
            streams.send_last(action.round, action.verify, action.rate_bytes_per_s)

    def _send_to_peer(self, action: actions.SendToPeer) -> None:
        streams = self.streams.get(action.attempt)
        if streams is not None:
            streams.send_control(action.message)

    def _reserve(self, action: actions.Reserve) -> None:
        self.cluster.mark_step(Step.RESERVE, action.attempt)
        self.vms.create(action)

    def on_reserved(self, order: actions.Reserve, worker: SimWorker) -> None:
        self.streams[order.attempt] = TargetStreams(self, order, worker)
        self.feed(events.ReserveDone(order.attempt))

    def on_handshake(
        self, order: actions.Connect, network: NetworkName, source: SourceStreams, generation: int
    ) -> None:
        streams = self.streams.get(order.attempt)
        if isinstance(streams, TargetStreams) and order.target.incarnation == self.incarnation:
            streams.on_handshake(order, network, source, generation)
            return
        refused = "the target rejected the handshake"
        self.cluster.world.after(
            0.002, source.agent.call_soon, source.on_rejected, refused, generation
        )

    def _digest(self, action: actions.DigestMemory) -> None:
        streams = self.streams.get(action.attempt)
        if streams is not None and streams.worker.alive:
            memory_digest = digest(
                streams.worker, action.verify, self.postcopy.missing(action.attempt)
            )
            done = events.MemoryDigested(action.attempt, memory_digest, 0.001)
            self.call_later(0.001, self.feed, done)

    def _open_storage(self, action: actions.OpenStorage) -> None:
        self.cluster.mark_step(Step.STORAGE, action.attempt)
        self.call_later(self.machine.random.uniform(0.001, 0.02), self._finish_open_storage, action)

    def _finish_open_storage(self, action: actions.OpenStorage) -> None:
        if self.machine.storage_failures_left:
            self.machine.storage_failures_left -= 1
            self.machine.storage_failure_count += 1
            self.feed(events.StorageFailed(action.attempt, "the LUN is in use"))
        elif (ledger := self.vms.ledger(action.vm)) is not None:
            take_over(self, ledger, action)
        elif action.attempt in self.streams and self.streams[action.attempt].worker.alive:
            self.feed(events.StorageReady(action.attempt))

    def _close_storage(self, _: actions.CloseStorage) -> None:
        """Do nothing: simulated disks need no closing."""

    def _close_attempt(self, action: actions.CloseAttempt) -> None:
        self.postcopy.close(action.attempt)
        streams = self.streams.pop(action.attempt, None)
        if streams is not None:
            streams.close()

    def _announce(self, action: actions.Announce) -> None:
        self.cluster.mark_step(Step.ANNOUNCE, self.cluster.current_attempt(action.vm))
