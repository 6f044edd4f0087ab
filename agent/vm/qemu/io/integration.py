"""Samples a Linux guest's integration services, in the agent."""

import contextlib
import os
from pathlib import Path

from agent.vm.io.instance import VmInstance
from agent.vm.qemu.integration import LINE_BYTES_MAX
from agent.vm.throttle import withheld_share
from protocol.messages.power import NO_CONTACT, GuestReport


def sample_services(vm: VmInstance) -> GuestReport | None:
    """Return the guest's report, or None if it has no services or cannot be read yet."""
    guest, worker = vm.spec.guest, vm.worker
    if guest is None or not guest.has_services or worker is None or vm.memory is None:
        return None
    if vm.has_missing_pages:  # the line may be one of them, and the guest may be waiting
        return None if vm.services.report == NO_CONTACT else vm.services.report
    line = os.pread(vm.memory.fd, LINE_BYTES_MAX, 0)
    waited_s = _run_queue_wait_s(worker.qemu_pid)
    throttle = 1.0 if worker.is_frozen else withheld_share(worker.throttle, vm.spec.processor_limit)
    return vm.services.sample(line, worker.steps / 1000, waited_s, throttle)


def _run_queue_wait_s(pid: int) -> float:
    """Return how long the process's threads have waited for a processor, or 0 if unknown."""
    waited_ns = 0
    with contextlib.suppress(OSError):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(OSError):  # the thread has exited
                waited_ns += int((thread / "schedstat").read_bytes().split()[1])
    return waited_ns / 1e9
