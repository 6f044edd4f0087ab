"""The worker of a Linux guest: runs it in QEMU, subject to the agent's holds and lease.

To the agent it looks like the worker of a synthetic guest. When it acknowledges a pause for a
migration or a save, the whole guest is in the VM's memory, including its device state. A step is a
millisecond of running.

If QEMU refuses to stop the guest or to hand over its state, the worker reports that with the
acknowledgement and keeps the guest, so that the migration or the save can be aborted.
"""

import contextlib
import math
import os
import select
import socket
import time
from collections.abc import Callable

import numpy as np

from agent.io.clock import boottime, boottime_ns
from agent.memory.io import uffd_missing
from agent.memory.io.dirty_tracker import KERNEL
from agent.memory.io.uffd_write_protect import register_mapping
from agent.memory.page_cells import clip
from agent.vm.holds import may_run
from agent.vm.io.control_block import Command, Readiness, WorkerState
from agent.vm.io.worker import (
    EXIT_AGENT_GONE,
    EXIT_DONE,
    EXIT_FAILED,
    EXIT_PROGRAM_FAILED,
    AgentGone,
    SharedResources,
    WorkerConfig,
)
from agent.vm.qemu.boot_loop import BootLoopDetector
from agent.vm.qemu.console_tail import ConsoleTail
from agent.vm.qemu.device_state import DeviceState, decode_state, encode_state
from agent.vm.qemu.io.device import DeviceContext
from agent.vm.qemu.io.devices import create_devices
from agent.vm.qemu.io.monitor import Event, MonitorClosed, Request
from agent.vm.qemu.io.process import QemuProcess
from agent.vm.qemu.io.services import GuestServices
from agent.vm.qemu.io.state_transfer import StateTransfer
from agent.vm.qemu.program_exit import describe_exit
from agent.vm.throttle import CpuThrottle, withheld_share
from linux_image.runtime import EXIT_RECORD, read_exit
from protocol.errors import ClusterError, Refused
from protocol.io.clock import WallClockWatch
from protocol.io.os_errors import in_words
from protocol.io.realtime import THIS_THREAD, BoostPriority, boost, unboost
from protocol.names import PAGE_BYTES, POWERED_OFF, Hold

LEASE_MARGIN_S = 0.1
"""The guest is stopped this long before the lease expires, since QEMU takes time to obey.

With very short leases it is a quarter of the longest one seen, or the guest would never run.
"""

_POLL_S = 0.01
_HELD_POLL_S = 0.05
_THROTTLED_POLL_S = 0.001
_QUIESCE_MAX_S, _QUIESCE_POLL_S = 0.02, 0.0002
_EARLY_SAVE_MAX_S = 0.02
"""How long the guest may run on while QEMU begins its save. Less than `LEASE_MARGIN_S`."""

_SLOW_STOP_S = 0.05
"""After this long, a pause is acknowledged although QEMU still waits for its disk."""

_SAVE_MAX_S = 20.0
_CONTINUE_MAX_S = 8.0
"""How long a refused `cont` is repeated: less than the agent waits, to keep QEMU's reason."""

_PING_INTERVAL_S = 1.0

_HOLDS_THAT_SAVE = Hold.ATTEMPT | Hold.OPERATOR


class QemuRefused(Refused):
    """QEMU did not do what it was asked, but still has the guest."""


class QemuWorker:
    """Runs one Linux guest until it powers off or fails, or the agent exits or kills it."""

    def __init__(self, config: WorkerConfig, shared: SharedResources) -> None:
        """Start QEMU. Raises ClusterError or OSError."""
        self._config = config
        self._shared = shared
        self._control = shared.control
        self._console = ConsoleTail()
        self._context = DeviceContext(config, shared, self._console)
        self._services = GuestServices(self._context)
        self._devices = [*create_devices(self._context), self._services]
        self._qemu = QemuProcess(
            config.spec,
            shared.memory.fd,
            self._devices,
            is_incoming=not config.boot,
            is_tracked=config.tracker == KERNEL,
            note_frozen=self._control.set_qemu_stopped,
        )
        self._monitor = self._qemu.monitor
        for device in self._devices:
            device.on_spawned()
        self._processor_limit = config.spec.processor_limit
        self._ran_ns = 0
        self._margin_s = 0.0
        self._has_state = config.boot
        """QEMU has the guest: it was booted here, or its device state was loaded."""

        self._is_saved = not config.boot
        """The device state in the VM's memory is not older than QEMU's."""

        self._is_halted = True
        self._is_powered_off = False
        self._presses = 0
        self._stop: Request | None = None
        """The `stop` command, until the devices have been told of its completion."""

        self._stop_sent_s = 0.0
        self._stop_refusal = ""
        """Why QEMU did not stop the guest. The whole process is then frozen instead."""

        self._has_continued = False
        """The guest ran after `stop` was sent. QEMU continues it if an early save fails."""

        self._changed_ns = 0
        """When QEMU stopped or continued the guest, until that has been acknowledged."""

        self._wall_clock = WallClockWatch()
        self._save: StateTransfer | None = None
        self._load: StateTransfer | None = None
        """Begun before the pause, so that its setup is not part of the blackout."""

        self._is_loading = False
        self._boot_loop = BootLoopDetector()
        self._has_replied = False
        has_services = config.spec.guest is not None and config.spec.guest.has_services
        readiness = Readiness.BOOTING if has_services else Readiness.UNKNOWN
        self._control.set_readiness(readiness, boottime_ns())

    def run(self) -> int:
        """Run the guest, and return the exit status of the process."""
        try:
            self._set_up()
            while True:
                self._wait_until_runnable()
                self._resume()
                self._run_until_paused()
                self._begin_stop()
        except AgentGone:
            return EXIT_AGENT_GONE
        except MonitorClosed:
            if self._is_powered_off:
                return self._report_power_off()
            ending = self._qemu.describe_exit()
            if self._is_loading:
                ending = f"The device state did not load. {ending}"
            return self._report_exit(EXIT_FAILED, ending)
        except (ClusterError, OSError) as error:
            return self._report_exit(EXIT_FAILED, in_words(error))
        finally:
            self._qemu.kill()

    def _set_up(self) -> None:
        """Configure QEMU's migration to leave out the guest's RAM, and start dirty tracking."""
        capabilities = [{"capability": c, "state": True} for c in ("x-ignore-shared", "events")]
        self._complete(
            self._monitor.send("qmp_capabilities"),
            self._monitor.send("migrate-set-capabilities", {"capabilities": capabilities}),
            self._monitor.send(
                "migrate-set-parameters", {"max-bandwidth": 1 << 40, "announce-rounds": 0}
            ),
        )
        qemu, ram_bytes = self._qemu, self._config.spec.ram_pages * PAGE_BYTES
        address = qemu.find_ram()
        if self._config.is_incoming:  # QEMU started while the agent populated the memory
            self._poll_until(lambda: self._control.command.sequence > 1)
        elif not self._config.boot:  # or while it read the saved state
            self._poll_until(lambda: self._control.is_load_requested)
        qemu.map_ram(address, clip(self._shared.memory.in_use(), 0, ram_bytes // PAGE_BYTES))
        if qemu.uffd is not None:
            # QEMU passes guest pages to system calls, which must be able to wait for a missing one.
            may_miss = self._config.may_miss and qemu.sees_kernel_faults
            register_mapping(qemu.uffd, address, ram_bytes, missing=may_miss)
            if may_miss:
                uffd_missing.send_uffd(self._shared.watch_fd, qemu.uffd)
        self._control.set_tracked_pid(qemu.pid)
        self._control.set_address(address)
        if not self._config.boot:
            self._load = StateTransfer(self._monitor, "migrate-incoming")
            self._complete(*self._load.requests)
        if not (self._config.boot or self._config.is_incoming):
            self._load_state()  # from a saved VM

    # ---- Running

    def _may_run(self, command: Command) -> bool:
        end_s, now_s = self._shared.lease.end_s, boottime()
        self._margin_s = max(self._margin_s, min(LEASE_MARGIN_S, (end_s - now_s) / 4))
        return may_run(command.holds, end_s - self._margin_s, now_s)

    def _resume(self) -> None:
        assert self._has_state, "the guest was released before its device state was loaded"
        self._qemu.set_frozen(False)
        self._end_save()
        self._is_halted, self._is_saved, self._stop_refusal = False, False, ""
        deadline_s = boottime() + _CONTINUE_MAX_S
        while True:
            request = self._monitor.send("cont")
            self._wait_for(request)
            if not request.error or boottime() >= deadline_s:
                break
            is_cleaning_up = "not finalized" in request.error  # after a save
            time.sleep(_QUIESCE_POLL_S if is_cleaning_up else _POLL_S)
        self._complete(request)
        for device in self._devices:
            device.resume()

    def _run_until_paused(self) -> None:
        """Throttle the running guest and report its progress until it must pause.

        Steps advance only while QEMU answers, so that health checks notice a QEMU that hangs.
        They do advance in the fault `pause-guest`, which the cluster is not to notice.
        """
        last_ns = boottime_ns()
        acked_sequence, throttle = None, CpuThrottle(last_ns)
        ping, ping_s = Request("", is_answered=True), last_ns / 1e9
        while True:
            now_ns, command = boottime_ns(), self._control.command
            if not self._may_run(command):
                # A worker that wakes without a lease has let nothing out, so that is no run.
                if self._context.has_lease():
                    self._control.write_progress(self._steps, 0, now_ns)
                self._control.begin_pause(command.holds)
                return
            if command.sequence != acked_sequence:
                self._reply(command, WorkerState.RUNNING, now_ns)
                acked_sequence = command.sequence
            if self._presses != (presses := self._control.power_button_presses):
                self._presses = presses
                self._monitor.send("system_powerdown")
            self._services.serve(self._write_ram, now_ns, self._ran_ns / 1e9)
            is_frozen = self._services.is_frozen
            is_ping_due = now_ns / 1e9 - ping_s >= _PING_INTERVAL_S
            if is_ping_due and ping.is_answered:
                ping, ping_s = self._monitor.send("query-status"), now_ns / 1e9
            if ping.is_answered or not is_ping_due or is_frozen:
                self._ran_ns += now_ns - last_ns
            last_ns = now_ns
            share = withheld_share(self._control.throttle, self._processor_limit)
            throttle.advance(now_ns, share)
            self._qemu.set_frozen(is_frozen or not throttle.is_open)
            self._control.set_frozen(is_frozen)
            self._control.write_progress(self._steps, 0, now_ns)
            # The throttle would not count all of a longer sleep.
            sleep_s = min(max(throttle.opens_in_s, _THROTTLED_POLL_S), _POLL_S)
            self._poll(sleep_s if share else _POLL_S)

    def _write_ram(self, offset: int, data: bytes) -> None:
        self._qemu.write_ram(self._control.address, offset, data)

    @property
    def _steps(self) -> int:
        return self._ran_ns // 1_000_000

    # ---- Pausing

    def _begin_stop(self) -> None:
        """Let QEMU read its pending input, then tell it to stop the guest."""
        deadline_s = boottime() + _QUIESCE_MAX_S
        while True:
            are_quiet = [device.quiesce() for device in self._devices]
            if self._context.has_lease():  # only now, or a frozen guest would answer its input
                self._qemu.set_frozen(False)
            if all(are_quiet) or boottime() >= deadline_s or not self._context.has_lease():
                break
            time.sleep(_QUIESCE_POLL_S)
            self._poll(0)
        self._changed_ns = 0
        command = self._control.command
        if command.holds == Hold.ATTEMPT and self._context.has_lease():
            self._begin_save_early(command)
        if self._is_halted and self._save is not None and self._save.status == "completed":
            # QEMU has stopped the guest and drained its disks, so `stop` would only take time.
            self._stop, self._has_continued = Request("stop", is_answered=True), False
        else:
            self._send_stop()

    def _begin_save_early(self, command: Command) -> None:
        """Have QEMU set up its save and write the firmware while the guest still runs.

        QEMU then stops the guest by itself, and goes straight on to the devices. `_settle` reports
        any failure.
        """
        with contextlib.suppress(OSError):
            save = self._save = StateTransfer(self._monitor, "migrate")
            deadline_s = boottime() + _EARLY_SAVE_MAX_S
            self._poll_until(lambda: self._is_halted or save.has_ended or boottime() >= deadline_s)
            if self._is_halted and not save.has_ended:
                self._acknowledge_pause_early(command)
            self._poll_until(lambda: save.has_ended or boottime() >= deadline_s)

    def _acknowledge_pause_early(self, command: Command) -> None:
        """Acknowledge with the state pending, so that the agent sends pages while QEMU saves."""
        stopped_ns = self._changed_ns
        now_ns = boottime_ns()
        self._set_state_pending(True)
        self._control.write_progress(self._steps, 0, now_ns)
        self._reply(command, WorkerState.PAUSED, now_ns)
        self._changed_ns = stopped_ns  # the final acknowledgement reports the same time
        self._has_replied = False  # and only that one ends the boost

    def _send_stop(self) -> None:
        self._stop, self._stop_sent_s = self._monitor.send("stop"), boottime()
        self._has_continued = False

    def _wait_until_runnable(self) -> None:
        """Complete the stop, and stay paused until the guest may run.

        QEMU halts the processor at once, but answers `stop` only when its disk requests have
        completed. If that takes long, the pause is acknowledged with the state still pending.
        """
        acked_sequence = settled_sequence = None
        while True:
            command = self._control.command
            if not command.holds & _HOLDS_THAT_SAVE:
                self._abandon_save()
            self._finish_stop()
            is_stopping = self._stop is not None and self._context.has_lease()
            self._qemu.set_frozen(not (self._is_halted or is_stopping))
            if self._stop is None:
                if self._may_run(command):
                    self._set_state_pending(False)
                    return
                if self._control.is_load_requested and not self._has_state:
                    boost(THIS_THREAD, BoostPriority.WORKER)
                    self._load_state()
                if command.sequence != settled_sequence:
                    self._control.set_pause_failure(self._settle(command.holds))
                    settled_sequence = command.sequence
            self._set_state_pending(self._stop is not None)
            if self._is_halted or self._qemu.is_frozen:
                now_ns = boottime_ns()
                # Until the pause is acknowledged, progress counts as a run of the guest.
                if acked_sequence is not None or self._context.has_lease():
                    self._control.write_progress(self._steps, 0, now_ns)
                is_due = self._stop is None or now_ns / 1e9 - self._stop_sent_s >= _SLOW_STOP_S
                if is_due and command.sequence != acked_sequence:
                    self._reply(command, WorkerState.PAUSED, now_ns)
                    acked_sequence = command.sequence
            if self._control.command == command:  # a save or load may have consumed the wake-up
                self._poll(_HELD_POLL_S if command.holds and self._stop is None else _POLL_S)

    def _abandon_save(self) -> None:
        """Cancel an early save without waiting. `stop` is not answered while one is stalled."""
        if (save := self._save) is None or save.status == "completed":
            return
        if save.has_ended:
            self._end_save()
        elif self._context.has_lease():  # QEMU then continues the guest
            save.cancel()

    def _finish_stop(self) -> None:
        if self._stop is not None and self._stop.is_answered:
            self._stop_refusal = self._stop.refusal
            self._stop, self._is_halted = None, not self._stop_refusal
            for device in self._devices:
                device.on_stopped()
        if self._has_continued and self._stop is None and self._is_halted:
            self._is_halted = False
            self._send_stop()

    def _settle(self, holds: Hold) -> str:
        """Save the device state if the holds need it. Return why that failed, or an empty text."""
        if self._is_saved or not holds & _HOLDS_THAT_SAVE:
            return ""
        if self._stop_refusal:
            return self._stop_refusal
        try:
            self._save_state()
        except QemuRefused as refusal:
            return str(refusal)
        return ""

    def _set_state_pending(self, is_pending: bool) -> None:
        if is_pending != self._control.is_state_pending:
            self._control.set_state_pending(is_pending)
            if not is_pending:
                os.eventfd_write(self._shared.reply_fd, 1)

    # ---- The device state

    def _save_state(self) -> None:
        """Put QEMU's device state into the VM's last pages. Raises `QemuRefused`."""
        stream = self._receive_state()
        try:
            content = encode_state(DeviceState(self._steps, stream))
        except Refused as error:
            raise QemuRefused(str(error)) from None
        assert self._shared.marks is not None, "a Linux guest has a dirty map"
        memory, marks = self._shared.memory, self._shared.marks.marks
        pages = np.frombuffer(content + bytes(-len(content) % PAGE_BYTES), np.uint64)
        pages = pages.reshape(-1, memory.array.shape[1])
        first = self._config.spec.ram_pages
        # Most of the state is firmware, which an earlier save has left there. It was sent with the
        # first round, and need not be sent in the pause.
        changed = np.flatnonzero((memory.array[first : first + len(pages)] != pages).any(axis=1))
        marks[first + changed] = 1  # before the write, as the kernel does it
        memory.array[first + changed] = pages[changed]
        marks[first + changed] = 1  # a round may have cleared them meanwhile
        self._is_saved = True

    def _receive_state(self) -> bytes:
        """Have QEMU serialise its devices, unless it has begun to."""
        try:
            save = self._save = self._save or StateTransfer(self._monitor, "migrate")
        except OSError as error:
            raise QemuRefused(f"Cannot receive QEMU's device state: {error.strerror}.") from None
        deadline_s = boottime() + _SAVE_MAX_S
        self._poll_until(
            lambda: (
                save.has_ended
                or not self._control.command.holds & _HOLDS_THAT_SAVE
                or boottime() >= deadline_s
            )
        )
        has_ended = save.has_ended
        self._end_save()
        self._complete(*save.requests)
        if not has_ended:
            raise QemuRefused(f"QEMU did not save the device state within {_SAVE_MAX_S:g} s.")
        if save.status != "completed":
            self._wait_for(query := self._monitor.send("query-migrate"))
            cause = (query.result or {}).get("error-desc", save.status)
            raise QemuRefused(f"QEMU could not save the device state: {cause}.")
        return bytes(save.stream)

    def _end_save(self) -> None:
        """Take the rest of the stream, or cancel a save that is still going on."""
        if (save := self._save) is None:
            return
        save.cancel()
        self._poll_until(lambda: save.has_ended)
        with save.socket:
            save.receive()
        self._save = None

    def _load_state(self) -> None:
        """Load the device state from the VM's last pages. QEMU exits if it does not accept it."""
        state = decode_state(self._shared.memory.view[self._config.spec.ram_pages * PAGE_BYTES :])
        load, rest, self._is_loading = self._load, memoryview(state.stream), True
        assert load is not None, "QEMU does not wait for a device state"
        with load.socket, contextlib.suppress(ConnectionError):  # the monitor reports QEMU's exit
            while rest:
                with contextlib.suppress(BlockingIOError):
                    rest = rest[load.socket.send(rest) :]
                if rest:
                    self._poll(_POLL_S, writable=load.socket)
        self._poll_until(lambda: load.has_ended)
        if load.status != "completed":
            raise Refused(f"The device state did not load. {self._qemu.describe_exit()}")
        self._ran_ns, self._has_state = state.steps * 1_000_000, True
        self._load, self._is_loading = None, False
        self._control.set_loaded()
        os.eventfd_write(self._shared.reply_fd, 1)
        self._has_replied = True

    # ---- The poll loop

    def _complete(self, *requests: Request) -> None:
        """Wait for the answers. Raises `QemuRefused` if one is an error."""
        for request in requests:
            self._wait_for(request)
            if request.error:
                raise QemuRefused(request.refusal)

    def _wait_for(self, request: Request) -> None:
        self._poll_until(lambda: request.is_answered)

    def _poll_until(self, is_done: Callable[[], bool]) -> None:
        while not is_done():
            self._poll(_POLL_S)

    def _poll(self, timeout_s: float, writable: socket.socket | None = None) -> None:
        """Wait for anything to happen, then serve the devices and the monitor.

        Raises AgentGone or MonitorClosed if that process has exited.
        """
        if self._has_replied:  # a boost for a command lasts only until it is answered
            self._has_replied = False
            unboost(THIS_THREAD)
        shared, poll = self._shared, select.poll()
        for fd in (shared.command_fd, shared.agent_fd, self._monitor.fd):
            poll.register(fd, select.POLLIN)
        if writable is not None:
            poll.register(writable, select.POLLOUT)
        if (save := self._save) is not None and save.is_open:
            poll.register(save.socket, select.POLLIN)
        for device in self._devices:
            for fd, events in device.watched().items():
                poll.register(fd, events)
        ready = dict(poll.poll(math.ceil(timeout_s * 1000)))
        if shared.agent_fd in ready:
            raise AgentGone
        if shared.command_fd in ready:
            os.eventfd_read(shared.command_fd)
        if save is not None and save.socket.fileno() in ready:
            save.receive()
        received = self._monitor.receive() if self._monitor.fd in ready else []
        self._is_powered_off |= any(
            message.name == "SHUTDOWN" and message.data["guest"] for message in received
        )
        for device in self._devices:
            device.service(ready)
        has_clock_stepped = bool(self._wall_clock.take_step_s())
        for event in received:  # after the devices, so that the console is up to date
            self._on_event(event, has_clock_stepped=has_clock_stepped)
        if not self._control.is_spec_applied:
            self._reconfigure()

    def _reconfigure(self) -> None:
        spec = self._control.read_spec()
        self._processor_limit = spec.processor_limit
        are_done = [device.reconfigure(spec) for device in self._devices]
        if all(are_done):
            self._control.set_spec_applied()
            os.eventfd_write(self._shared.reply_fd, 1)

    def _on_event(self, event: Event, *, has_clock_stepped: bool) -> None:
        if event.name in ("STOP", "RESUME"):
            # QEMU dates its events only by the wall clock.
            age_s = 0.0 if has_clock_stepped else max(0.0, time.time() - event.unix_s)
            self._changed_ns = boottime_ns() - int(age_s * 1e9)
            self._is_halted |= event.name == "STOP"
            self._has_continued |= event.name == "RESUME"
        elif event.name == "MIGRATION" and (transfer := self._save or self._load):
            transfer.status = event.data["status"]
        elif event.name == "RESET" and event.data["guest"]:
            self._on_reset()

    def _on_reset(self) -> None:
        """Let the guest reboot in place, unless its kernel has panicked or does not boot."""
        if self._console.has_panic:
            raise Refused(f"The guest's kernel panicked. {self._console.describe()}")
        if self._boot_loop.on_reset(self._steps):
            raise Refused(
                "The guest resets again and again: check its kernel, and give it more memory. "
                f"{self._console.describe()}"
            )
        self._services.note_reset(boottime_ns())

    def _reply(self, command: Command, state: WorkerState, now_ns: int) -> None:
        at_ns, self._changed_ns = self._changed_ns or now_ns, 0
        self._control.write_reply(command.sequence, state, self._control.granted_epoch, at_ns)
        os.eventfd_write(self._shared.reply_fd, 1)
        self._has_replied = True

    def _report_power_off(self) -> int:
        """A guest also powers off when the program of its container image has failed."""
        status, output = read_exit(bytes(self._shared.memory.view[EXIT_RECORD]))
        if not status:
            return self._report_exit(EXIT_DONE, POWERED_OFF)
        reason = describe_exit(status, output, self._config.spec.processor)
        return self._report_exit(EXIT_PROGRAM_FAILED, reason)

    def _report_exit(self, status: int, reason: str) -> int:
        self._control.set_reason(reason)
        self._changed_ns = 0
        self._reply(self._control.command, WorkerState.ENDED, boottime_ns())
        return status
