"""The VM worker: the process that runs one guest, subject to the agent's holds and lease.

It checks between steps whether the guest may continue. It pauses the guest by itself when the lease
expires, and exits when the agent is gone.
"""

import math
import os
import select
from dataclasses import dataclass, replace

from agent.guests import create_guest
from agent.guests.disk_guest import DataLost
from agent.guests.disk_queue import DiskQueue
from agent.guests.pacing import SLEEP_MAX_S, PacedGuest
from agent.guests.replay import Replay
from agent.guests.service import ConnectionPages
from agent.guests.workloads import divide_memory
from agent.io.clock import boottime_ns
from agent.memory.io import uffd_missing
from agent.memory.io.dirty_tracker import KERNEL, DirtyMap
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.uffd_write_protect import track_writes, track_writes_and_missing
from agent.network.io.adapter import Adapter
from agent.network.io.proxy_adapter import ProxiedAdapter, TunnelConfig
from agent.network.io.switch_link import VmSwitchConfig
from agent.storage.vdisk.io.device import DiskDevice
from agent.storage.vdisk.io.ring import Ring
from agent.vm.holds import may_run
from agent.vm.io.control_block import Command, ControlBlock, LeasePage, WorkerState
from agent.vm.io.fill import fill_memory
from agent.vm.throttle import CpuThrottle, withheld_share
from protocol.errors import ClusterError
from protocol.io.os_errors import in_words
from protocol.io.realtime import THIS_THREAD, unboost
from protocol.names import Hold, VmSpec
from protocol.traces.io.files import load_trace_for
from protocol.vm_settings.adapter_list import client_obstacle, macs_of
from protocol.workload import block_bytes

EXIT_DONE = 0
EXIT_FAILED = 1
EXIT_AGENT_GONE = 3
EXIT_PROGRAM_FAILED = 4


@dataclass(frozen=True, slots=True)
class WorkerConfig:
    """The configuration of a worker.

    - `boot`: fill the memory and boot the guest. Otherwise it continues from its registers once
      they have arrived.
    - `tracker`: the dirty tracker, `kernel`, or else `map` for a synthetic guest and `compare`
      for a Linux guest.
    - `disk_bytes`: size of the guest's disk; 0 for none.
    - `may_miss`: the guest may have to run before all its pages have arrived (post-copy).
    - `cable`: the proxy tunnel for its clients, on fabrics without movable interfaces.
    - `is_incoming`: the memory is still to arrive from another node.
    - `system_drive`: the folder behind the node's drive C:, where ISO files may be.
    - `name`, `vm_switch`: the VM's name, and where a Linux guest's adapter and console connect.
    """

    spec: VmSpec
    boot: bool
    tracker: str
    disk_bytes: int = 0
    may_miss: bool = False
    cable: TunnelConfig | None = None
    is_incoming: bool = False
    name: str = ""
    vm_switch: VmSwitchConfig | None = None
    system_drive: str = ""


@dataclass(frozen=True, slots=True)
class SharedResources:
    """The memory and descriptors that a worker shares with its agent.

    `marks` is set only with the `map` tracker or a Linux guest, `ring` only with a disk, and
    `watch_fd` (a socket) only if pages may be missing.
    """

    memory: VmMemory
    control: ControlBlock
    lease: LeasePage
    command_fd: int
    reply_fd: int
    agent_fd: int
    marks: DirtyMap | None
    ring: Ring | None = None
    doorbell_fd: int = -1
    watch_fd: int = -1


class AgentGone(Exception):
    """The agent's liveness pipe was closed."""


class Worker:
    """Runs one guest until the agent exits or kills it."""

    def __init__(self, config: WorkerConfig, shared: SharedResources) -> None:
        self._config = config
        self._shared = shared
        self._control = shared.control
        self._has_replied = False
        self._uffd = -1
        workload = config.spec.workload
        marks = shared.marks.marks if shared.marks else None
        memory = shared.memory.array[: config.spec.usable_pages]
        self._adapter = self._create_adapter(config) if workload.name == "service" else None
        self._connections: ConnectionPages | None = None
        self._parts: list[PacedGuest] = []
        for part, pages in zip(workload.parts, divide_memory(workload, len(memory)), strict=True):
            own_marks = None if marks is None else marks[pages]
            guest = create_guest(
                part,
                memory[pages],
                own_marks,
                config.disk_bytes,
                self._adapter,
                config.spec.processor,
            )
            self._parts.append(PacedGuest(part, guest))
            if part.name == "service":
                self._connections = ConnectionPages(memory[pages], own_marks)
        self._is_connected = False
        self._is_cut_off = self._adapter is not None and bool(client_obstacle(config.spec))
        """Clients cannot reach the guest, so its service has nothing to do."""

        self._disk: DiskDevice | None = None
        if shared.ring is not None:
            self._disk = DiskDevice(
                queue=DiskQueue(memory, marks),
                ring=shared.ring,
                submit_fd=shared.doorbell_fd,
                disk_bytes=config.disk_bytes,
                block_bytes=block_bytes(workload),
            )
        self._poll, self._poll_open = select.poll(), select.poll()
        for poll in (self._poll, self._poll_open):
            poll.register(shared.command_fd, select.POLLIN)
            poll.register(shared.agent_fd, select.POLLIN)
        if self._adapter is not None:
            self._poll_open.register(self._adapter.fd, select.POLLIN)

    def _create_adapter(self, config: WorkerConfig) -> Adapter | ProxiedAdapter:
        if config.cable is None:
            return Adapter(config.spec.address, bytes.fromhex("".join(macs_of(config.spec)[:1])))
        control = self._control
        return ProxiedAdapter(config.spec.address, config.cable, lambda: control.granted_epoch)

    def run(self) -> int:
        """Run the guest, and return the exit status of the process."""
        try:
            if self._config.spec.workload.trace:
                self._load_trace()
            elif self._config.boot:
                self._fill()
            if self._config.spec.workload.name == "idle":
                return self._report_exit(
                    EXIT_DONE, "The memory is filled; an idle guest needs no worker."
                )
            if self._adapter is not None:
                self._adapter.create()
            self._start_tracking()
            while True:
                command = self._wait_until_runnable()
                self._connect_adapter()
                self._run_until_paused(command)
                self._disconnect_adapter()
        except AgentGone:
            return EXIT_AGENT_GONE
        except DataLost as error:
            self._control.set_lost_data()
            return self._report_exit(EXIT_FAILED, str(error))
        except (ClusterError, OSError) as error:
            return self._report_exit(EXIT_FAILED, in_words(error))

    def _fill(self) -> None:
        spec = self._config.spec
        for done_bytes in fill_memory(self._shared.memory, spec.fill, spec.seed, spec.filled_pages):
            self._control.set_filled(done_bytes)
            self._wait(0)
        for part in self._parts:
            part.guest.boot(spec.seed)

    def _load_trace(self) -> None:
        """Create the guest of a trace workload, and boot it if the VM is new."""
        spec, shared = self._config.spec, self._shared
        marks = shared.marks.marks if shared.marks else None
        replay = Replay(load_trace_for(spec), shared.memory.array, marks)
        self._parts = [PacedGuest(spec.workload, replay)]
        if self._config.boot:
            replay.boot(spec.seed)
            for _ in replay.fill():
                self._wait(0)

    def _connect_adapter(self) -> None:
        """Connect the network adapter, for as long as the guest may run."""
        if self._adapter is not None and self._connections is not None and not self._is_cut_off:
            self._is_connected = True
            unboost(THIS_THREAD)  # restoring many connections can exceed the boost limit
            left_s = self._shared.lease.end_s - boottime_ns() / 1e9
            self._adapter.connect(self._connections.load, left_s)

    def _disconnect_adapter(self) -> None:
        """Disconnect the adapter and save its connections to memory, before reporting a pause."""
        if self._adapter is not None and self._connections is not None and self._is_connected:
            self._is_connected = False
            unboost(THIS_THREAD)  # as in `_connect_adapter`
            self._adapter.disconnect(self._connections.store, self._connections.room_bytes)

    def _start_tracking(self) -> None:
        """Map the pages in use, then start dirty tracking, so that writes do not fault them in."""
        memory = self._shared.memory
        memory.map_populated(self._on_populate_progress)
        if self._config.tracker == KERNEL:
            self._uffd = self._open_userfaultfd(memory)  # stays open until exit
        self._control.set_address(memory.address)

    def _open_userfaultfd(self, memory: VmMemory) -> int:
        if self._config.may_miss:
            try:
                uffd = track_writes_and_missing(memory.address, memory.memory_bytes)
            except OSError:
                pass  # older kernel: the agent notices that it gets no descriptor
            else:
                uffd_missing.send_uffd(self._shared.watch_fd, uffd)
                return uffd
        return track_writes(memory.address, memory.memory_bytes)

    def _on_populate_progress(self, _done_bytes: int) -> bool:
        self._wait(0)
        return True

    def _wait_until_runnable(self) -> Command:
        """Stay paused until the guest may run, and return the command that allows it."""
        acked_sequence = None
        while True:
            self._complete_disk_io()
            command, now_ns = self._control.command, boottime_ns()
            if may_run(command.holds, self._shared.lease.end_s, now_ns / 1e9):
                return command
            self._write_progress(now_ns)
            if command.sequence != acked_sequence:
                self._reply(command, WorkerState.PAUSED, now_ns)
                acked_sequence = command.sequence
            # A command wakes the worker, but a lease renewal does not, so poll for that.
            self._wait(None if command.holds else SLEEP_MAX_S)

    def _run_until_paused(self, command: Command) -> None:
        """Step the guest at its workload's rate until it must pause.

        Throttled time does not accrue work, so the guest does not catch up on it.
        """
        control = self._control
        lease = self._shared.lease
        acked_sequence = None
        throttle = CpuThrottle(boottime_ns())
        for part in self._parts:
            part.budget = 1.0
        while True:
            now_ns = boottime_ns()
            if not may_run(command.holds, lease.end_s, now_ns / 1e9):
                return
            if self._adapter is not None and not self._is_cut_off:
                if not self._is_connected:
                    self._connect_adapter()
                self._adapter.renew(lease.end_s - now_ns / 1e9)
            if command.sequence != acked_sequence:
                self._reply(command, WorkerState.RUNNING, now_ns)
                acked_sequence = command.sequence
            share = withheld_share(control.throttle, self._config.spec.processor_limit)
            running_s = throttle.advance(now_ns, share)
            for part in self._parts:
                part.accrue(running_s)
            if throttle.is_open:
                sleep_s = self._step()
            else:
                self._complete_disk_io()
                sleep_s = min(throttle.opens_in_s, SLEEP_MAX_S)
            self._write_progress(now_ns)
            may_serve = throttle.is_open and not self._is_cut_off and self._parts[0].budget >= 1
            self._wait(sleep_s, is_open=may_serve)
            command = control.command

    def _step(self) -> float:
        """Run one step of each part, and return how long to sleep.

        Disk requests are submitted at the epoch that the guest stamped on them.
        """
        epoch = self._control.epoch
        self._complete_disk_io()
        sleep_s = SLEEP_MAX_S
        for part in self._parts[1:] if self._is_cut_off else self._parts:
            sleep_s = min(sleep_s, part.step(epoch))
        # A step can block for long on a missing page. Submit its requests only if the lease is
        # still valid; otherwise they go out with the next step.
        lease = self._shared.lease
        if self._disk is not None and may_run(Hold.NONE, lease.end_s, boottime_ns() / 1e9):
            self._disk.submit_requests(epoch)
        return sleep_s

    def _write_progress(self, now_ns: int) -> None:
        # Requests touch only a few pages, so they do not count beside a part that writes.
        writers = self._parts[1:] if self._adapter is not None else self._parts
        written_bytes = sum(part.written_bytes for part in writers or self._parts)
        self._control.write_progress(self._parts[-1].guest.steps, written_bytes, now_ns)

    def _complete_disk_io(self) -> None:
        """Deliver disk completions, and notify the agent when none is outstanding."""
        if self._disk is not None and self._disk.deliver_completions():
            os.eventfd_write(self._shared.reply_fd, 1)

    def _wait(self, timeout_s: float | None, *, is_open: bool = False) -> None:
        """Wait for a command or, if `is_open`, a client.

        Raises AgentGone if the agent has exited.
        """
        if self._has_replied:  # a boost for a command lasts only until it is answered
            self._has_replied = False
            unboost(THIS_THREAD)
        timeout_ms = None if timeout_s is None else math.ceil(timeout_s * 1000)
        for fd, _ in (self._poll_open if is_open else self._poll).poll(timeout_ms):
            if fd == self._shared.agent_fd:
                raise AgentGone
            if fd == self._shared.command_fd:
                os.eventfd_read(fd)
                if not self._control.is_spec_applied:
                    self._reconfigure(self._control.read_spec())
                    self._control.set_spec_applied()
                    os.eventfd_write(self._shared.reply_fd, 1)

    def _reconfigure(self, spec: VmSpec) -> None:
        """Follow a new specification, between two steps."""
        self._config = replace(self._config, spec=spec)
        self._is_cut_off = self._adapter is not None and bool(client_obstacle(spec))
        if self._is_cut_off:
            self._disconnect_adapter()

    def _reply(self, command: Command, state: WorkerState, now_ns: int) -> None:
        self._control.write_reply(command.sequence, state, self._control.granted_epoch, now_ns)
        os.eventfd_write(self._shared.reply_fd, 1)
        self._has_replied = True

    def _report_exit(self, status: int, reason: str) -> int:
        self._control.set_reason(reason)
        self._reply(self._control.command, WorkerState.ENDED, boottime_ns())
        return status
