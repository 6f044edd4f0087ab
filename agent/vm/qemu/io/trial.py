"""Tries QEMU for real: runs a VM as an agent would, saves its device state, and continues it."""

import asyncio
import contextlib
import math
import tempfile

from agent.memory.io.dirty_tracker import KERNEL
from agent.memory.io.guest_memory import VmMemory
from agent.storage.vdisk.io.server import DiskServer
from agent.vm.io.control_block import LeasePage
from agent.vm.io.fork_server import ForkServer
from agent.vm.io.local_folder import LocalDisk
from agent.vm.io.worker import WorkerConfig
from agent.vm.io.worker_handle import VmWorker
from protocol.errors import ClusterError, Refused
from protocol.io.os_errors import in_words
from protocol.names import Epoch, Fill, Hold, LinuxGuest, VmSpec
from protocol.workload import LINUX_BYTES_MIN, LINUX_WORKLOAD

_TIMEOUT_S = 60.0
_DISK_BYTES = 1 << 20
_SPEC = VmSpec(
    LINUX_BYTES_MIN, LINUX_WORKLOAD, Fill.ZERO, 0, guest=LinuxGuest(machine="pc", boot="disk")
)
"""The trial VM, which has every device. Only the firmware runs, so no kernel is needed."""


def try_qemu(tracker: str = KERNEL) -> str | None:
    """Return why the trial failed, or None. It forks, so call it before any thread is started."""
    with contextlib.closing(ForkServer.fork()) as fork_server:
        try:
            asyncio.run(asyncio.wait_for(_run_twice(fork_server, tracker), _TIMEOUT_S))
        except TimeoutError:
            return f"QEMU did not answer within {_TIMEOUT_S:g} s"
        except (ClusterError, OSError) as error:
            return in_words(error).rstrip(".")
    return None


async def _run_twice(fork_server: ForkServer, tracker: str) -> None:
    with (
        contextlib.closing(VmMemory.create("trial", _SPEC.memory_bytes)) as memory,
        contextlib.closing(LeasePage.create()) as lease,
        tempfile.TemporaryFile() as file,
    ):
        lease.end_s = math.inf
        file.truncate(_DISK_BYTES)
        for boot in (True, False):
            config = WorkerConfig(_SPEC, boot, tracker, _DISK_BYTES)
            worker = await VmWorker.spawn(
                fork_server, memory, lease, config, epoch=Epoch(1), died=_ignore
            )
            await _run_and_save(worker, LocalDisk(file.fileno(), _DISK_BYTES), is_saved=not boot)


async def _run_and_save(worker: VmWorker, disk: LocalDisk, *, is_saved: bool) -> None:
    assert worker.ring is not None, "the VM has a disk"
    server = DiskServer(
        "trial", worker.ring, worker.doorbell_fd, worker.command_fd, _ignore, _ignore
    )
    try:
        await server.serve(disk)
        if is_saved:
            await worker.load_device_state()
        await worker.wait_resumed()
        worker.set_holds(Hold.OPERATOR)
        await worker.wait_quiesced()
        if worker.pause_failure:
            raise Refused(worker.pause_failure)
    finally:
        worker.destroy()
        await server.stop()
        await worker.wait_destroyed()


def _ignore(*_arguments: object) -> None:
    """A failure shows in what the trial waits for."""
