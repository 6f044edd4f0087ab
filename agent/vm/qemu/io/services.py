"""The worker's side of the built-in guest's services: readiness, time and the lab's requests."""

import contextlib
import math
import os
import time
from collections.abc import Callable
from pathlib import Path

from agent.vm.io.control_block import Readiness
from agent.vm.qemu.boot_loop import LASTING_MS
from agent.vm.qemu.integration import (
    LINE_BYTES_MAX,
    Acknowledgement,
    flags_command,
    has_reported,
    predates_requests,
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
from agent.vm.qemu.time_sync import WARM_UP_S, Correction, TimeSync
from protocol.names import VmName, VmSpec
from protocol.vm_switch import vm_identity

SERVE_INTERVAL_S = 0.002
"""The worker wakes for every frame, which must not wait for the guest's report to be parsed."""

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
        self._served_s = 0.0
        self._read_s = 0.0
        self._is_pending = False
        self._has_old_report = False
        """The guest has reset, and its memory still has the report from before that."""

        self._time_sync = TimeSync()
        self._warm_up_s = WARM_UP_S if config.is_incoming and spec.accelerator == "tcg" else 0.0
        self._warm_at_s = math.inf
        self._flags = ""
        self._flags_s = 0.0
        self._flags_request = Request("", is_answered=True)
        self._control.set_takes_requests(self._has_services)

    def arguments(self) -> list[str]:
        """A guest that is not booted here gets the real-time clock from its device state."""
        offset_s = self._requests.clock_offset_of(self._identity)
        if self._syncs_time and self._has_services:
            # Linux adds half a second to it. Start behind, so that the first step is forwards.
            offset_s = math.floor(offset_s) - 1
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

    def resume(self) -> None:
        """The guest's clock has stood still, and the lab may have changed its requests."""
        self._time_sync = TimeSync()
        self._control.set_guest_behind(self._has_services)
        self._read_requests()

    def note_reset(self, now_ns: int) -> None:
        """Publish the start of a reboot. The firmware's further resets belong to the same one."""
        control = self._control
        is_recent = now_ns - control.reset_ns < LASTING_MS * 1_000_000
        if not (self._is_rebooting and (self._has_services or is_recent)):
            control.set_reset(now_ns)
        self._has_old_report = True

    @property
    def _is_rebooting(self) -> bool:
        return self._control.reset_ns > self._control.rebooted_ns

    @property
    def is_frozen(self) -> bool:
        return self._requests.of(self._identity).is_frozen

    def serve(self, write_ram: WriteRam, now_ns: int, ran_s: float) -> None:
        """Follow the guest's report and the lab's file. Call it often while the guest may run."""
        now_s = now_ns / 1e9
        if now_s - self._served_s < SERVE_INTERVAL_S:
            return
        self._served_s = now_s
        self._warm_at_s = min(self._warm_at_s, now_s + self._warm_up_s)
        is_due = now_s - self._read_s >= READ_INTERVAL_S
        if is_due:
            self._read_s = now_s
            self._read_requests()
        if self.is_frozen or not self._has_services:
            self._control.set_guest_behind(False)
            self._control.set_applied_revision(self._requests.revision)
            return
        began_s = time.time()
        lines = os.pread(self._context.shared.memory.fd, LINE_BYTES_MAX, 0)
        ended_s = time.time()
        if is_due or self._is_rebooting or self._control.readiness is not Readiness.READY:
            self._note_readiness(lines, now_ns, ran_s)
        if answer := read_acknowledgement(lines):
            self._time_sync.note_report(
                answer.beat, answer.clock_s, began_s=began_s, ended_s=ended_s
            )
            self._answer(answer, write_ram, now_s)
        else:
            self._note_silence(lines)
        self._send_flags(now_s)

    def _read_requests(self) -> None:
        if self._folder is not None:
            with contextlib.suppress(OSError, ValueError):  # the lab waits in vain, and says so
                self._requests = read_requests(self._folder)

    def _note_readiness(self, lines: bytes, now_ns: int, ran_s: float) -> None:
        is_ready = read_readiness(lines)
        if self._control.readiness is not Readiness.READY:
            self._control.set_readiness(_READINESS[is_ready], now_ns)
        if is_ready is False:
            self._has_old_report = False
        elif self._is_rebooting and not self._has_old_report:
            self._control.set_rebooted(now_ns)
        if self._ports is not None and (is_ready or ran_s >= BOOT_MAX_S):
            self._ports.update(read_ports(lines) or ())

    def _note_silence(self, lines: bytes) -> None:
        if predates_requests(lines):
            self._control.set_takes_requests(False)
            self._is_pending = False
        elif not has_reported(lines):  # it boots, or its first page has yet to arrive
            self._time_sync = TimeSync()
            self._control.set_takes_requests(True)
            self._control.set_guest_behind(True)
            self._is_pending = True

    def _answer(self, answer: Acknowledgement, write_ram: WriteRam, now_s: float) -> None:
        requests = self._requests
        offset = self._time_sync.offset
        wanted = requests.state_of(self._identity)
        is_synchronized = self._syncs_time and answer.takes_corrections
        is_in_reset = requests.holds_clocks or answer.expects_restore
        correction = None
        if is_synchronized and not is_in_reset:
            correction = self._time_sync.correct(
                requests.clock_offset_of(self._identity)
                - requests.pending_shift_s(self._identity, answer.applied),
                now_s,
                has_just_booted=not answer.applied,
            )
        # A restored guest forgets its last request by itself.
        is_restored = answer.expects_restore and not requests.expects_restore
        was_pending = self._is_pending
        needs_time = correction is not None or offset is None
        has_news = answer.applied != wanted or (needs_time and now_s >= self._warm_at_s)
        self._is_pending = has_news and not is_restored
        # The request waits for a new report, so that a heal and its correction are one step.
        if self._is_pending and offset is not None:
            offset_s = requests.clock_offset_of(self._identity)
            lab_time_s = time.time() + offset_s if self._syncs_time else 0
            line = request_line(answer.beat, wanted, lab_time_s, correction or Correction())
            write_ram(REQUEST_AT, line)
        elif was_pending or offset is None:
            write_ram(REQUEST_AT, NO_REQUEST)

        is_behind = (
            offset is None
            or answer.applied != wanted
            or answer.expects_restore != requests.expects_restore
            or (correction is not None and not self._time_sync.is_checked)
        )
        if offset is not None:
            self._control.set_clock_offset_s(offset.least_s, offset.most_s - offset.least_s)
        self._control.set_takes_requests(True)
        self._control.set_guest_behind(is_behind)
        if not is_behind:
            self._control.set_applied_revision(requests.revision)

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
