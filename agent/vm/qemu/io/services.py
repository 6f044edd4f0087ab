"""The worker's side of the built-in guest's services: its readiness, and the lab's requests."""

import contextlib
import os
import time
from collections.abc import Callable
from pathlib import Path

from agent.vm.io.control_block import Readiness
from agent.vm.qemu.integration import (
    LINE_BYTES_MAX,
    flags_command,
    read_acknowledgement,
    read_ports,
    read_readiness,
)
from agent.vm.qemu.io.console_log import ConsoleLog
from agent.vm.qemu.io.device import Device, DeviceContext
from agent.vm.qemu.io.listened_ports import ListenedPorts
from agent.vm.qemu.io.monitor import Monitor, Request
from agent.vm.qemu.io.request_file import read_requests
from agent.vm.qemu.requests import NO_REQUEST, REQUEST_AT, LabRequests, request_line
from protocol.names import VmName, VmSpec
from protocol.vm_switch import vm_identity

READ_INTERVAL_S = 0.05
FLAGS_INTERVAL_S = 0.2
"""A boot clears the flags at a moment that the worker does not see, so they are set repeatedly."""

BOOT_MAX_S = 60.0
"""After this long, the ports that listen are recorded even though the guest still lacks some."""

_READINESS = {True: Readiness.READY, False: Readiness.BOOTING, None: Readiness.UNKNOWN}

WriteRam = Callable[[int, bytes], None]


class GuestServices(Device):
    """Without the built-in image, a guest can only be frozen, and boots with the lab's time."""

    def __init__(self, context: DeviceContext) -> None:
        config = context.config
        spec = config.spec
        assert spec.guest is not None, "not a Linux guest"
        self._context = context
        self._control = context.shared.control
        self._has_services = spec.guest.has_services
        self._syncs_time = spec.syncs_time
        vm_folder = spec.folder_of(VmName(config.name))
        self._identity = vm_identity(vm_folder, spec.seed)
        self._folder = None if config.vm_switch is None else Path(config.vm_switch.socket).parent
        self._ports: ListenedPorts | None = None
        if self._folder is not None:
            log = ConsoleLog(self._folder, vm_folder, spec.seed)
            self._ports = ListenedPorts(log.path.with_suffix(".ports"), spec)
        self._requests = LabRequests()
        self._read_requests()
        self._read_s = 0.0
        self._is_pending = False
        self._is_waiting = False
        """The guest has yet to confirm a request or a flag, so its report is read often."""

        self._flags = ""
        self._flags_s = 0.0
        self._flags_request = Request("", is_answered=True)
        self._control.set_takes_requests(self._has_services)

    def arguments(self) -> list[str]:
        """A guest that is not booted here gets the real-time clock from its device state."""
        offset_s = self._requests.clock_offset_of(self._identity)
        if not offset_s or not self._context.config.boot:
            return []
        base = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(int(time.time()) + round(offset_s)))
        return ["-rtc", f"base={base}"]

    def kernel_arguments(self) -> list[str]:
        awaited = self._ports.read() if self._ports and self._has_services else []
        return [f"hvlab_awaited={','.join(map(str, awaited))}"] if awaited else []

    def attach_monitor(self, monitor: Monitor) -> None:
        self._monitor = monitor

    def reconfigure(self, spec: VmSpec) -> bool:
        self._syncs_time = spec.syncs_time
        return True

    @property
    def is_frozen(self) -> bool:
        return self._requests.of(self._identity).is_frozen

    def serve(self, write_ram: WriteRam, now_ns: int, ran_s: float) -> None:
        """Follow the guest's report and the lab's file. Call it often while the guest may run."""
        now_s = now_ns / 1e9
        is_due = now_s - self._read_s >= READ_INTERVAL_S
        if is_due:
            self._read_s = now_s
            self._read_requests()
        if self.is_frozen or not self._has_services:
            self._control.set_applied_revision(self._requests.revision)
        elif is_due or self._is_waiting or self._control.readiness is not Readiness.READY:
            lines = os.pread(self._context.shared.memory.fd, LINE_BYTES_MAX, 0)
            self._note_readiness(lines, now_ns, ran_s)
            if self._requests.revision:
                self._pass_on_request(lines, write_ram)
            self._send_flags(now_s)

    def _read_requests(self) -> None:
        if self._folder is not None:
            with contextlib.suppress(OSError, ValueError):  # the lab waits in vain, and says so
                self._requests = read_requests(self._folder)

    def _note_readiness(self, lines: bytes, now_ns: int, ran_s: float) -> None:
        is_ready = read_readiness(lines)
        if self._control.readiness is not Readiness.READY:
            self._control.set_readiness(_READINESS[is_ready], now_ns)
        if self._ports is not None and (is_ready or ran_s >= BOOT_MAX_S):
            self._ports.update(read_ports(lines) or ())

    def _pass_on_request(self, lines: bytes, write_ram: WriteRam) -> None:
        wanted = self._requests.state_of(self._identity)
        answer = read_acknowledgement(lines)
        if answer is None:  # it boots, its first page has yet to arrive, or it is of 0.8.0 or older
            is_older = read_readiness(lines) is not False
            self._control.set_takes_requests(not is_older)
            self._is_pending = not is_older
            return
        self._control.set_takes_requests(True)
        was_pending = self._is_pending
        self._is_pending = answer.applied != wanted
        if self._is_pending:
            offset_s = self._requests.clock_offset_of(self._identity)
            lab_time_s = time.time() + offset_s if self._syncs_time else 0
            write_ram(REQUEST_AT, request_line(answer.beat, wanted, lab_time_s))
        elif was_pending:
            write_ram(REQUEST_AT, NO_REQUEST)
        if self._is_pending or answer.expects_restore != self._requests.expects_restore:
            self._is_waiting = True
            return
        if self._is_waiting:  # so the report is new
            self._is_waiting = False
            self._control.set_clock_offset_s(answer.clock_s - time.time())
        self._control.set_applied_revision(self._requests.revision)

    def _send_flags(self, now_s: float) -> None:
        expects_restore = self._requests.expects_restore
        freezes_files = self._control.is_freeze_requested
        flags = flags_command(
            syncs_time=self._syncs_time,
            has_request=self._is_pending,
            expects_restore=expects_restore,
            freezes_files=freezes_files,
        )
        is_any_set = self._is_pending or expects_restore or freezes_files or not self._syncs_time
        is_due = is_any_set and now_s - self._flags_s >= FLAGS_INTERVAL_S
        if (flags != self._flags or is_due) and self._flags_request.is_answered:
            self._flags = flags
            self._flags_s = now_s
            arguments = {"command-line": flags}
            self._flags_request = self._monitor.send("human-monitor-command", arguments)
