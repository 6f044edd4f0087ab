"""Has a Linux guest freeze its file systems for a production checkpoint, as Hyper-V's VSS does.

The guest keeps them frozen only while it sees the request. A worker starts without one, so a guest
also thaws when it resumes from memory that was saved meanwhile.
"""

import asyncio
import os

from agent.io.clock import boottime
from agent.vm.io.instance import VmInstance
from agent.vm.qemu.integration import LINE_BYTES_MAX, FileSystems, has_reported, read_file_systems

FREEZE_TIMEOUT_S = 30.0
POLL_S = 0.01


async def freeze(vm: VmInstance | None) -> str:
    """Return why the guest has not frozen its file systems, or an empty string. Then `thaw`."""
    deadline_s = boottime() + FREEZE_TIMEOUT_S
    is_requested = False
    while boottime() < deadline_s:
        if vm is None or vm.worker is None or vm.memory is None or vm.is_ending:
            return "the VM is being stopped"
        lines = os.pread(vm.memory.fd, LINE_BYTES_MAX, 0)
        state = read_file_systems(lines)
        if not has_reported(lines):
            return "the guest has not booted"
        if state is FileSystems.UNSUPPORTED:
            return "the guest has booted from an older image"
        if state is FileSystems.THAWED and not is_requested:  # so an answer is not an earlier one
            is_requested = True
            vm.worker.request_freeze(True)
        elif state is FileSystems.FROZEN and is_requested:
            return ""
        elif state is FileSystems.FAILED and is_requested:
            return "the guest could not freeze its file systems"
        await asyncio.sleep(POLL_S)
    return f"the guest did not freeze its file systems within {FREEZE_TIMEOUT_S:g} s"


def thaw(vm: VmInstance | None) -> None:
    if vm is not None and vm.worker is not None and not vm.is_ending:
        vm.worker.request_freeze(False)
