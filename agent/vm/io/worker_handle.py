"""The agent's side of a VM worker process."""

import asyncio
import contextlib
import os
import socket
from collections.abc import Callable

from agent.guests.disk_queue import SLOTS
from agent.io.clock import boottime
from agent.memory.io.compare_tracker import COMPARE, CompareTracker
from agent.memory.io.dirty_tracker import (
    MAP,
    DirtyMap,
    DirtyTracker,
    IdleTracker,
    InUseTracker,
    JoinedTracker,
    KernelTracker,
    MapTracker,
)
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.uffd_missing import FaultHandler, receive_uffd
from agent.storage.vdisk.io.ring import Ring, SlotState
from agent.vm.holds import may_run
from agent.vm.io.control_block import ControlBlock, LeasePage, Readiness, WorkerState
from agent.vm.io.fork_server import ForkServer
from agent.vm.io.worker import EXIT_DONE, EXIT_PROGRAM_FAILED, WorkerConfig
from protocol.errors import NotReady
from protocol.failure_causes import PROGRAM_EXITED
from protocol.io import timeouts
from protocol.io.realtime import BoostPriority, boost
from protocol.names import Epoch, Hold, VmSpec

DRAIN_POLL_S = 0.25

DeathCallback = Callable[[str], None]
"""Called with a full sentence when a worker exits unexpectedly."""


class WorkerDied(NotReady):
    """The worker exited while an operation was waiting for it."""


class VmWorker:
    """The agent's handle on one guest.

    An idle guest needs no process once its memory is filled. The handle then emulates its state.
    """

    def __init__(
        self,
        fork_server: ForkServer,
        memory: VmMemory,
        lease: LeasePage,
        config: WorkerConfig,
        died: DeathCallback,
    ) -> None:
        self.memory = memory
        self.config = config
        self.pid: int | None = None
        self.holds = Hold.NONE
        self.is_steady = False
        """The guest is idle, has no process, and was seen running with its current holds."""

        self._throttle = 0.0
        self._epoch = Epoch(0)
        self._fork_server = fork_server
        self._lease = lease
        self._on_died = died
        self._idle = config.spec.workload.name == "idle"
        self._control = ControlBlock.create("vm")
        self._control.set_boot(config.boot)
        if not self._idle:
            self._control.show_spec(config.spec)
        marked = (config.tracker == MAP and not self._idle) or config.spec.guest is not None
        self._marks = DirtyMap.create("vm", memory.pages) if marked else None
        self.ring = Ring.create("vm") if config.disk_bytes else None
        self.doorbell_fd = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC) if self.ring else -1
        pair = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET) if config.may_miss else ()
        self._uffd_sockets: tuple[socket.socket, ...] = pair
        self._command_fd = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self._reply_fd = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self._loop = asyncio.get_running_loop()
        self._changed = asyncio.Event()
        self._sequence = 0
        self._is_emulated = False  # idle guest with filled memory
        self._exit_reason: str | None = None
        self._guest_failure = ""
        self.is_powered_off = False
        self.failure_cause = ""
        """The worker has exited because its Linux guest turned itself off."""

        """Why a Linux guest ended, if known. It says more than the worker's exit status."""

        self._is_kill_requested = False

    @classmethod
    async def spawn(
        cls,
        fork_server: ForkServer,
        memory: VmMemory,
        lease: LeasePage,
        config: WorkerConfig,
        *,
        epoch: Epoch,
        holds: Hold = Hold.NONE,
        died: DeathCallback,
    ) -> "VmWorker":
        """Start a worker, which fills or maps the memory. Await `wait_ready` before using it."""
        worker = cls(fork_server, memory, lease, config, died)
        worker.set_holds(holds, epoch)
        worker._loop.add_reader(worker._reply_fd, worker._on_reply)
        if worker._idle and not config.boot:
            worker._is_emulated, worker._exit_reason = True, "is not needed"
            return worker
        try:
            worker.pid = await fork_server.spawn(config, worker._fds(), worker._on_exit)
        except BaseException:
            worker._close()
            raise
        return worker

    def _fds(self) -> list[int]:
        fds = [self.memory.fd, self._control.fd, self._lease.fd, self._command_fd, self._reply_fd]
        if self._marks:
            fds.append(self._marks.fd)
        if self.ring:
            fds += [self.ring.fd, self.doorbell_fd]
        return [*fds, self._uffd_sockets[1].fileno()] if self._uffd_sockets else fds

    @property
    def command_fd(self) -> int:
        """The eventfd that wakes the worker."""
        return self._command_fd

    @property
    def pending_requests(self) -> int:
        """Number of disk requests that are in flight or whose result is not in guest memory yet."""
        in_flight = self.ring.in_flight if self.ring else 0
        return in_flight or int(self._control.is_state_pending)

    @property
    def pause_failure(self) -> str:
        """Why a quiesced guest's state is not in its memory. Empty if it is."""
        return self._control.pause_failure

    @property
    def steps(self) -> int:
        return self._control.steps

    @property
    def is_booting(self) -> bool:
        """Whether a Linux guest has yet to say that it is ready."""
        return self._control.readiness is Readiness.BOOTING

    @property
    def is_frozen(self) -> bool:
        return self._control.is_frozen

    @property
    def bytes_written(self) -> int:
        return self._control.bytes_written

    @property
    def filled_bytes(self) -> int:
        return self._control.filled_bytes

    @property
    def beat_ns(self) -> int:
        """Node time of the worker's last step boundary; 0 without a worker."""
        return self._control.beat_ns

    @property
    def changed_ns(self) -> int:
        """Node time of the guest's last pause or resume."""
        return self._control.changed_ns

    @property
    def epoch(self) -> Epoch:
        """The epoch at which the guest runs or was last told to run."""
        return self._epoch if self._idle else self._control.epoch

    @property
    def state(self) -> WorkerState:
        if not self._is_emulated:
            return WorkerState.ENDED if self._exit_reason else self._control.reply.state
        runs = may_run(self.holds, self._lease.end_s, boottime())
        return WorkerState.RUNNING if runs else WorkerState.PAUSED

    def mark_observed(self, runs_without_writing: bool) -> None:
        self.is_steady = self._is_emulated and runs_without_writing

    def set_holds(self, holds: Hold, epoch: Epoch | None = None) -> None:
        """Replace the guest's holds. They take effect at the next step boundary."""
        if (
            Hold.ATTEMPT in self.holds ^ holds
            and self.pid is not None
            and self._exit_reason is None
        ):
            boost(self.pid, BoostPriority.WORKER)  # before the command, as its reply ends the boost
        self.holds, self.is_steady = holds, False
        if epoch is not None:
            self._epoch = epoch
        if self._command_fd >= 0:
            self._sequence = self._control.write_command(holds, self._epoch)
        self.wake()

    @property
    def throttle(self) -> float:
        """The fraction of CPU time taken from the guest."""
        return self._throttle

    def set_throttle(self, share: float) -> None:
        """Set the fraction of CPU time taken from the guest, from the next step boundary."""
        self._throttle = share
        if self._command_fd >= 0:
            self._control.set_throttle(share)
        self.wake()

    @property
    def qemu_pid(self) -> int:
        return self._control.tracked_pid

    def press_power_button(self) -> None:
        self._control.press_power_button()
        self.wake()

    def request_freeze(self, is_requested: bool) -> None:
        """Ask a Linux guest to keep its file systems frozen, or let it thaw them."""
        self._control.request_freeze(is_requested)

    def wake(self) -> None:
        """Make the worker recheck its command and the lease immediately."""
        if self._exit_reason is None:
            os.eventfd_write(self._command_fd, 1)

    async def wait_ready(self) -> None:
        """Wait until the memory is filled and tracked and the worker accepts commands."""
        await self._wait_until(self._has_replied)

    async def wait_paused(self) -> None:
        """Wait until the last `set_holds` is applied and the guest is paused."""
        await self._wait_until(lambda: self._has_acked_state(WorkerState.PAUSED))

    async def wait_resumed(self) -> None:
        """Wait until the last `set_holds` is applied and the guest is running."""
        await self._wait_until(lambda: self._has_acked_state(WorkerState.RUNNING))

    async def wait_quiesced(self, on_progress: Callable[[int], None] = lambda _: None) -> None:
        """Wait until the guest is paused and has no outstanding disk requests.

        While requests complete, `on_progress` is called at intervals with how many remain.
        """

        def is_quiesced() -> bool:
            return self._has_acked_state(WorkerState.PAUSED) and not self.pending_requests

        while self._exit_reason is None and self.pending_requests:
            before = self._requests_in_flight()
            with contextlib.suppress(TimeoutError):
                async with timeouts.timeout(DRAIN_POLL_S):
                    return await self._wait_until(is_quiesced)
            self.raise_if_exited()
            if before - self._requests_in_flight() and (remaining := self.pending_requests):
                on_progress(remaining)
        await self._wait_until(is_quiesced)

    def _requests_in_flight(self) -> set[tuple[int, int]]:
        """Return their slots and offsets. A count would stand still while QEMU refills the ring."""
        if (ring := self.ring) is None:
            return set()
        slots = (slot for slot in range(SLOTS) if ring.state(slot) is SlotState.ASKED)
        return {(slot, ring.request(slot).offset) for slot in slots}

    async def load_device_state(self) -> None:
        """Have the paused guest load its device state, which must have arrived in its memory.

        Raises WorkerDied if the state does not load.
        """
        self._control.request_load()
        self.wake()
        await self._wait_until(lambda: self._control.is_loaded)

    async def reconfigure(self, spec: VmSpec) -> None:
        """Have the worker apply a new specification, running or paused. One call at a time."""
        if not self._idle:
            self.raise_if_exited()
            self._control.write_spec(spec)
            self.wake()
            await self._wait_until(lambda: self._control.is_spec_applied)

    def rename(self, name: str) -> None:
        self._control.set_new_name(name)

    def tracker(self) -> DirtyTracker:
        """Return a dirty tracker for the guest's memory. The worker must be ready."""
        if self._idle:
            return IdleTracker()
        if self.config.tracker == COMPARE:
            return CompareTracker(self.memory)
        tracker, mapped_pages = self._raw_tracker(), self.config.spec.pages
        if mapped_pages < self.memory.pages:  # the worker has not mapped what was added since
            tracker = JoinedTracker(tracker, IdleTracker(), mapped_pages, self.memory.pages)
        return InUseTracker(tracker, self.memory)

    def _raw_tracker(self) -> DirtyTracker:
        if self._marks is not None and self.config.spec.guest is None:
            return MapTracker(self._marks)
        assert self.pid is not None
        assert self._control.address, "the worker is not ready"
        ram_pages = self.config.spec.ram_pages
        ram = KernelTracker(self._control.tracked_pid or self.pid, self._control.address, ram_pages)
        if self._marks is None:
            return ram
        return JoinedTracker(ram, MapTracker(self._marks), ram_pages, self.memory.pages)

    def faults(self) -> FaultHandler | None:
        """Return the guest's missing-page fault handle, or None if post-copy is unavailable.

        The worker must be ready. The caller must close the handle.
        """
        fd = receive_uffd(self._uffd_sockets[0]) if self._uffd_sockets else None
        return (
            None
            if fd is None
            else FaultHandler(fd, self._control.address, self.config.spec.ram_pages)
        )

    def close_uffd_sockets(self) -> None:
        """Close the userfaultfd handover socket once no missing pages will be served."""
        for sock in self._uffd_sockets:
            sock.close()
        self._uffd_sockets = ()

    @property
    def has_guest(self) -> bool:
        """Whether the guest needs a process."""
        return not self._idle

    def destroy(self) -> None:
        """Kill the worker. The caller still owns the memory."""
        self._is_kill_requested = True
        if self._exit_reason is None and self.pid is not None:
            self._control.set_dismissed()
            self._fork_server.kill(self.pid)

    def fail(self, reason: str) -> None:
        """Kill the worker, and report that as its unexpected exit."""
        if self._exit_reason is None and self.pid is not None:
            self._guest_failure = reason
            self._fork_server.kill(self.pid)

    async def wait_destroyed(self) -> None:
        """Wait for the worker to exit, then release the handle's resources."""
        while self._exit_reason is None:
            await self._wait_for_change()
        self._close()

    def _has_replied(self) -> bool:
        """Return whether the worker has replied.

        ENDED does not count: it means that setup failed.
        """
        reply = self._control.reply
        return reply.sequence > 0 and reply.state is not WorkerState.ENDED

    def _has_acked_state(self, state: WorkerState) -> bool:
        reply = self._control.reply
        return reply.sequence == self._sequence and reply.state is state

    def raise_if_exited(self) -> None:
        """Raise WorkerDied if the process has exited."""
        if self._exit_reason is not None:
            raise WorkerDied(self._describe_exit())

    async def _wait_until(self, done: Callable[[], bool]) -> None:
        while not self._is_emulated:
            self.raise_if_exited()
            if done():
                return
            await self._wait_for_change()

    async def _wait_for_change(self) -> None:
        self._changed.clear()
        await self._changed.wait()

    def _on_reply(self) -> None:
        os.eventfd_read(self._reply_fd)
        self._changed.set()

    def _on_exit(self, description: str, status: int | None) -> None:
        self._is_emulated = self._idle and status == EXIT_DONE
        reason = "" if self._is_emulated else self._control.reason
        if self.config.spec.guest is not None:
            self.is_powered_off = status == EXIT_DONE and not self._guest_failure
            if status == EXIT_PROGRAM_FAILED and not self._guest_failure:
                self.failure_cause = PROGRAM_EXITED
            self._guest_failure = self._guest_failure or reason
        self._exit_reason = f"{description}: {reason.rstrip('.')}" if reason else description
        self._changed.set()
        if not self._is_emulated and not self._is_kill_requested:
            self._on_died(self._describe_exit())

    def _describe_exit(self) -> str:
        if self._guest_failure:
            return f"{self._guest_failure.rstrip('.')}."
        return f"The VM's worker {self.pid} {self._exit_reason}."

    def _close(self) -> None:
        if self._command_fd < 0:
            return
        self._loop.remove_reader(self._reply_fd)
        self.close_uffd_sockets()
        os.close(self._command_fd)
        os.close(self._reply_fd)
        self._command_fd = -1
        self._control.close()
        if self.ring:
            os.close(self.doorbell_fd)
            self.ring.close()
        if self._marks:
            self._marks.close()
