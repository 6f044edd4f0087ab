"""The VMs of a simulated agent, with the timing of the real one.

A fork in progress cannot be cancelled, commands to a worker stay in order, and a worker's death is
reported only after its memory has been released.
"""

import collections
import functools
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from agent import actions, events
from agent.events import Event
from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.saved import missing_state_event, restore
from lab.verify.simulation.storage.ledger import Ledger
from protocol.names import Epoch, Hold, Step, VmName

if TYPE_CHECKING:
    from lab.verify.simulation.agent import SimAgent

FORK_S = (0.02, 0.08)
FILL_S = (0.001, 0.02)
COMMAND_DELAY_S = (0.0001, 0.002)
RELEASE_S = ((0.001, 0.005), (0.001, 0.005), (0.001, 0.005), (0.02, 0.3), (0.3, 1.0))
"""Ranges of the time to end a worker and release its memory; the long ones model large VMs."""

POLL_INTERVAL_S = 0.05
"""Interval at which a frozen process is polled."""


@dataclass(slots=True)
class SimVm:
    """A VM on this node, including while it is being created or destroyed."""

    order: actions.CreateVm | actions.Reserve
    worker: SimWorker | None = None
    is_created: bool = False
    is_resuming: bool = False
    """A kept guest is reopening its disks. As on a real agent, it is not observed meanwhile."""

    is_ending: bool = False
    is_destroy_requested: bool = False
    """Destruction was requested, so only VmDestroyed may report the VM's end."""

    seen_at: Epoch | None = None
    """The epoch at which the VM was running when last observed."""

    applies_at_s: float = 0.0
    commands: collections.deque[tuple[actions.SetHolds, float]] = field(
        default_factory=collections.deque
    )
    """Commands that the worker has not yet applied, each with its delay."""

    ledger: Ledger | None = None
    """The VM's disk workload, if the VM has a disk."""

    observed: tuple[int, int] = (-1, 0)
    """The ledger's entries and the guest's steps at the last observation."""

    def observe_steps(self, worker: SimWorker) -> int:
        """Return the steps to report. As on a real lab, they stand while the ledger's I/O hangs."""
        if self.ledger is None:
            return worker.steps
        if not (self.ledger.pending_ios and self.ledger.entries == self.observed[0]):
            self.observed = self.ledger.entries, worker.steps
        return self.observed[1]


class SimVms:
    """Creates, pauses and destroys the workers of one agent."""

    def __init__(self, agent: "SimAgent") -> None:
        self._agent = agent
        self._machine = agent.machine
        self._cluster = agent.cluster
        self._world = agent.cluster.world
        self._random = agent.machine.random
        self._vms: dict[VmName, SimVm] = {}

    def workers(self) -> Iterator[SimWorker]:
        """Yield all live workers, including those that are being destroyed."""
        for vm in list(self._vms.values()):
            if vm.worker is not None and vm.worker.alive:
                yield vm.worker

    def worker(self, name: VmName) -> SimWorker | None:
        """Return the VM's worker, or None if it is dead or being destroyed."""
        vm = self._vms.get(name)
        if vm is None or vm.is_ending or vm.worker is None or not vm.worker.alive:
            return None
        return vm.worker

    def ledger(self, name: VmName) -> Ledger | None:
        vm = self._vms.get(name)
        return None if vm is None else vm.ledger

    # ---- creation

    def create(self, order: actions.CreateVm | actions.Reserve) -> None:
        vm = self._vms[order.vm] = SimVm(order)
        self._world.after(self._random.uniform(*FORK_S), self._on_forked, vm)

    def _on_forked(self, vm: SimVm) -> None:
        """Complete the fork.

        A separate process forks, so this also happens if the agent is frozen or has just died, or
        if the VM is being destroyed.
        """
        agent = self._agent
        if agent.frozen and self._machine.workers_frozen:
            self._world.after(POLL_INTERVAL_S, self._on_forked, vm)
            return
        vm.worker = self._machine.new_worker(agent, vm.order)
        if isinstance(vm.order, actions.Reserve):
            vm.worker.is_cold, vm.worker.attempt = False, vm.order.attempt
        if not agent.alive:
            vm.worker.update_run_state()
            self._machine.orphan(vm.worker)
            return
        self._world.after(self._random.uniform(*FILL_S), self._on_filled, vm, vm.worker)

    def _on_filled(self, vm: SimVm, worker: SimWorker) -> None:
        if worker.alive:
            worker.update_run_state()
        self._agent.call_soon(self._on_ready, vm, worker)

    def _on_ready(self, vm: SimVm, worker: SimWorker) -> None:
        if vm.is_ending:
            return  # `_end` reports it
        if not worker.alive:
            self._end(vm, _creation_failed_event(vm.order))
            return
        if vm.order.spec.disks and vm.order.spec.workload.name != "idle":
            vm.ledger = Ledger(self._agent, worker, vm.order.spec)
        if vm.order.spec.saved is not None and isinstance(vm.order, actions.CreateVm):
            self._restore(vm, vm.order, worker)
        elif isinstance(vm.order, actions.Reserve):
            vm.is_created = True
            self._agent.on_reserved(vm.order, worker)
        elif vm.ledger is not None:
            vm.ledger.boot(vm.order.epoch, lambda error: self._on_booted(vm, error))
        else:
            self._on_booted(vm, "")

    def _restore(self, vm: SimVm, order: actions.CreateVm, worker: SimWorker) -> None:
        file = restore(self._agent, order, worker)
        if file is None:
            self._end(vm, missing_state_event(order.vm))
        elif vm.ledger is not None:
            vm.ledger.resume(file.entries, order.epoch, lambda error: self._on_booted(vm, error))
        else:
            self._on_booted(vm, "")

    def _on_booted(self, vm: SimVm, error: str) -> None:
        if vm.is_ending:
            return
        if error:
            self._end(vm, events.VmFailed(vm.order.vm, error))
            return
        vm.is_created = True
        self._agent.feed(events.VmCreated(vm.order.vm))

    # ---- guests that outlive their incarnation

    def detach(self, names: Iterable[VmName]) -> list[SimVm]:
        """Give up the VMs that still have a worker, which by now has seen all its commands."""
        kept = []
        for name in names:
            if (worker := self.worker(name)) is not None:
                vm = self._vms.pop(name)
                while vm.commands:
                    order, _ = vm.commands.popleft()
                    worker.set_holds(order.epoch, order.holds)
                kept.append(replace(vm, commands=collections.deque()))
        return kept

    def inherit(self, kept: Iterable[SimVm]) -> None:
        for vm in kept:
            assert vm.worker is not None, vm.order.vm
            vm.worker.lease, vm.worker.incarnation = self._agent.lease, self._agent.incarnation
            vm.worker.is_kept, vm.worker.on_resumed = True, None
            vm.ledger = vm.ledger and vm.ledger.carried_to(self._agent)
            self._vms[vm.order.vm] = vm

    def resume_kept(self, action: actions.ResumeKept) -> None:
        if (vm := self._vms.get(action.vm)) is None or vm.is_ending:
            return
        vm.is_resuming = True

        def on_opened(error: str) -> None:
            vm.is_resuming = False
            if not error:
                self.set_holds(actions.SetHolds(action.vm, action.epoch, action.holds))
            self._on_booted(vm, error)

        if vm.ledger is None:
            self._agent.call_later(0.001, on_opened, "")
        else:
            vm.ledger.reopen(action.epoch, on_opened)

    # ---- destruction

    def destroy(self, name: VmName) -> None:
        """Destroy a VM. Always results in VmDestroyed, even if the VM does not exist."""
        vm = self._vms.get(name)
        if vm is None:
            self._agent.call_later(0.001, self._agent.feed, events.VmDestroyed(name))
            return
        vm.is_destroy_requested = True
        self._end(vm, events.VmDestroyed(name))

    def crash_worker(self, name: VmName) -> bool:
        """Crash the VM's worker. Return False if it has no live worker or is being destroyed."""
        vm = self._vms.get(name)
        if vm is None or vm.is_ending or vm.worker is None or not vm.worker.alive:
            return False
        self._machine.end_worker(vm.worker)
        self._agent.call_soon(self._on_died, vm)
        return True

    def _on_died(self, vm: SimVm) -> None:
        if vm.is_created and not vm.is_ending:
            self._end(vm, events.VmFailed(vm.order.vm, "its worker died"))

    def _end(self, vm: SimVm, event: Event) -> None:
        vm.is_ending = True
        if vm.worker is None:  # wait for the fork, or its worker would leak
            self._agent.call_later(0.005, self._end, vm, event)
            return
        if vm.ledger is not None and not vm.ledger.stop():
            self._agent.call_later(0.02, self._end, vm, event)  # its I/O may still be in flight
            return
        duration_s = self._random.uniform(*self._random.choice(RELEASE_S))
        self._agent.call_later(duration_s / 2, self._machine.end_worker, vm.worker)
        self._agent.call_later(duration_s, self._on_ended, vm, event)

    def _on_ended(self, vm: SimVm, event: Event) -> None:
        if self._vms.get(vm.order.vm) is vm:
            del self._vms[vm.order.vm]
        if isinstance(event, events.VmDestroyed) or not vm.is_destroy_requested:
            self._agent.feed(event)

    # ---- pausing and monitoring

    def set_holds(self, action: actions.SetHolds) -> None:
        """Change the pause reasons, as through shared memory.

        The worker applies changes in order; pausing results in GuestPaused, resuming in
        GuestResumed.
        """
        vm = self._vms.get(action.vm)
        if vm is None or vm.worker is None or vm.is_ending:
            return
        delay_s = self._random.uniform(*COMMAND_DELAY_S)
        vm.commands.append((action, delay_s))
        vm.applies_at_s = max(vm.applies_at_s, self._world.now + delay_s)
        self._world.at(vm.applies_at_s, self._apply_command, vm, vm.worker)
        step = Step.PAUSE if action.holds & Hold.ATTEMPT else Step.RESUME
        self._cluster.mark_step(step, self._cluster.current_attempt(action.vm))

    def _apply_command(self, vm: SimVm, worker: SimWorker) -> None:
        if not worker.alive or not vm.commands:
            return
        if worker.frozen:
            self._world.after(POLL_INTERVAL_S, self._apply_command, vm, worker)
            return
        order, after_s = vm.commands.popleft()
        vm.seen_at = None
        previous = worker.holds
        if previous and not order.holds:
            worker.on_resumed = functools.partial(self._on_resumed, worker)
        elif order.holds:
            worker.on_resumed = None
        worker.set_holds(order.epoch, order.holds)
        if order.holds is Hold.SUSPEND and worker.attempt is not None:
            self._cluster.checker.on_guest_arrived_paused(worker)
        added = order.holds & ~previous
        if order.holds and (not previous or added & Hold.OPERATOR or _moves_paused(order, added)):
            self._cluster.checker.check_memory(worker)
            unanswered = 0 if vm.ledger is None else vm.ledger.pending_ios
            self._agent.feed(events.GuestPaused(worker.vm, worker.steps, after_s, unanswered))

    def _on_resumed(self, worker: SimWorker) -> None:
        self._agent.feed(events.GuestResumed(worker.vm))

    def set_throttle(self, action: actions.SetThrottle) -> None:
        """Throttle the guest. Does nothing if the VM is gone or being destroyed."""
        worker = self.worker(action.vm)
        if worker is not None:
            worker.set_throttle(action.share)

    def observe(self) -> Iterator[events.GuestObserved]:
        """Like the real agent, skip idle guests that were last seen running, and still are."""
        has_lease = self._machine.clock.now < self._agent.lease.end_s
        for name, vm in self._vms.items():
            if has_lease and vm.worker and vm.worker.is_idling and vm.seen_at == vm.worker.epoch:
                continue
            worker = self.worker(name)
            if worker is not None and vm.is_created and not vm.is_resuming:
                worker.advance()
                running, steps = worker.is_running(), vm.observe_steps(worker)
                vm.seen_at = worker.epoch if running else None
                yield events.GuestObserved(name, running, steps, worker.rate * 4096.0)


def _moves_paused(order: actions.SetHolds, added: Hold) -> bool:
    return Hold.ATTEMPT in added and Hold.SUSPEND in order.holds


def _creation_failed_event(order: actions.CreateVm | actions.Reserve) -> Event:
    reason = "the worker died during creation"
    if isinstance(order, actions.Reserve):
        return events.ReserveFailed(order.attempt, reason)
    return events.VmFailed(order.vm, reason)
