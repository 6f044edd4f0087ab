"""When a worker asks its guest to report and to correct its clock."""

import contextlib
import os
import socket
from types import SimpleNamespace

import pytest

from agent.vm.io.control_block import ControlBlock
from agent.vm.io.worker import WorkerConfig
from agent.vm.qemu.console_tail import ConsoleTail
from agent.vm.qemu.io.device import DeviceContext
from agent.vm.qemu.io.monitor import Monitor
from agent.vm.qemu.io.services import GuestServices
from agent.vm.qemu.requests import NO_REQUEST
from agent.vm.qemu.time_sync import WARM_UP_S
from protocol.io.kernel import memfd_create
from protocol.names import Fill, LinuxGuest, VmSpec
from protocol.workload import LINUX_WORKLOAD

RESUMED_S = 1000.0
LATE_REPORT = (
    "hvlab-is1\t{beat}\t\tvm\t{beat}\nready\t1\t{beat}\nports\t\t{beat}\n"
    "state\t0\t{applied}\t1\t{beat}\nfiles\tthawed\t{beat}\nclock\t1\t{beat}\n"
)


class ResumedGuest:
    """A guest whose clock is far behind."""

    def __init__(self, stack, *, is_incoming, applied="0 0"):
        self._applied = applied
        self._beat = 0
        self._memory = memfd_create("ram")
        stack.callback(os.close, self._memory)
        self.control = stack.enter_context(contextlib.closing(ControlBlock.create("test")))
        shared = SimpleNamespace(control=self.control, memory=SimpleNamespace(fd=self._memory))
        spec = VmSpec(128 << 20, LINUX_WORKLOAD, Fill.ZERO, 0, guest=LinuxGuest())
        config = WorkerConfig(spec, False, "kernel", is_incoming=is_incoming, name="vm")
        monitor, _qemu = map(stack.enter_context, socket.socketpair())
        self._services = GuestServices(DeviceContext(config, shared, ConsoleTail()))
        self._services.attach_monitor(Monitor(monitor))
        self._services.resume()
        self.is_asked_after(0)

    def is_asked_after(self, ran_s):
        self._beat += 1
        report = LATE_REPORT.format(beat=self._beat, applied=self._applied)
        os.pwrite(self._memory, report.encode(), 0)
        written = []
        now_ns = round((RESUMED_S + ran_s) * 1e9)
        self._services.serve(lambda _at, line: written.append(line), now_ns, ran_s)
        return any(line != NO_REQUEST for line in written)


@pytest.fixture
def stack():
    with contextlib.ExitStack() as opened:
        yield opened


def test_clock_of_a_migrated_guest_is_corrected_once_its_servers_have_warmed_up(stack):
    guest = ResumedGuest(stack, is_incoming=True)

    assert not guest.is_asked_after(WARM_UP_S / 2)
    assert guest.control.is_guest_behind
    assert guest.is_asked_after(WARM_UP_S * 1.1)


def test_clock_of_a_restored_guest_is_corrected_at_once(stack):
    assert ResumedGuest(stack, is_incoming=False).is_asked_after(0.01)


def test_heal_does_not_wait_for_the_warm_up(stack):
    assert ResumedGuest(stack, is_incoming=True, applied="1 0").is_asked_after(0.01)
