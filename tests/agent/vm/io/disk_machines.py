"""Two machines that share a volume, and helpers for tests of guests with disks."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from pathlib import Path

import numpy as np

from agent.actions import OpenStorage, SendLastPages, SendRound
from agent.events import (
    GuestIoDrained,
    GuestPaused,
    GuestResumed,
    LastPagesSent,
    RoundArrived,
    RoundSent,
    StorageReady,
    VmCreated,
    VmFailed,
)
from agent.guests import Pages, disk_guest
from agent.guests.checksummed_blocks import ENTRY, BlockHeader, parse_block
from agent.guests.disk_queue import SLOTS, DiskOp, DiskQueue
from agent.memory.io.dirty_tracker import MAP, choose_tracker
from agent.storage.io.disk_loop import DiskLoop
from agent.storage.vdisk.io.ring import RingRequest, SlotState
from agent.vm.io.files import VmStorage
from protocol.names import (
    AttemptId,
    Epoch,
    Fill,
    Hold,
    Verify,
    VmDisk,
    VmSpec,
    VolumeName,
    Workload,
)
from protocol.workload import LOG_BLOCKS
from tests.agent.io.machine import (
    VM,
    WAIT_TIMEOUT_S,
    E,
    Machine,
    connected,
)
from tests.agent.storage.vdisk.io.volume_model import ModelVolume

V1 = VolumeName("Volume1")
DATA = "/sql01/data.vhd"
WORK = Workload("ledger", 1000 * 512, set_bytes=1 << 20)
DISK_BYTES = 4 << 20
LEDGER = VmSpec(4 << 20, WORK, Fill.RANDOM, 7, (VmDisk(V1, DATA, DISK_BYTES),), V1)
DATABASE = replace(LEDGER, workload=Workload("database", 3000 * 4096, set_bytes=64 << 10))
NEXT = Epoch(E + 1)
TRACKERS = sorted({choose_tracker()[0], MAP})


@contextlib.asynccontextmanager
async def nodes(
    tmp_path: Path, tracker: str = TRACKERS[0], volume: ModelVolume | None = None
) -> AsyncIterator[tuple[Machine, Machine, ModelVolume]]:
    """Two nodes that share a volume, each with its own event loop for disk I/O."""
    volume, loops = volume or ModelVolume(), (DiskLoop(), DiskLoop())
    machines = []
    for number, disks in enumerate(loops, start=1):
        folder = tmp_path / f"node{number}"
        storage = VmStorage(folder, volume, disks)
        machines.append(Machine(f"127.88.3.{number}", folder, storage, tracker))
    for disks in loops:  # as in an agent, no thread runs before the fork server has been forked
        disks.start()
    try:
        yield machines[0], machines[1], volume
        assert not [event for host in machines for event in host.events if type(event) is VmFailed]
    finally:
        for machine, disks in zip(machines, loops, strict=True):
            await machine.close()
            await disks.stop()
    assert volume.open_count == 0, "a VM that is gone has left its disk open"


def pages(machine: Machine) -> Pages:
    memory = machine.vms[VM].memory
    assert memory is not None
    return memory.array


def steps(machine: Machine) -> int:
    worker = machine.vms[VM].worker
    assert worker is not None
    return worker.steps


async def until(happened: Callable[[], bool]) -> None:
    async with asyncio.timeout(WAIT_TIMEOUT_S):
        while not happened():  # noqa: ASYNC110 - workers set no event of this loop
            await asyncio.sleep(0)


async def more(machine: Machine, count: int) -> None:
    """Wait until the guest has run `count` more steps."""
    wanted = steps(machine) + count
    await until(lambda: steps(machine) >= wanted)


async def with_guest(machine: Machine, spec: VmSpec, epoch: Epoch = E) -> None:
    machine.vms.create(VM, epoch, spec, Hold.NONE)
    await machine.wait_for(VmCreated)


async def pause_guest(machine: Machine, epoch: Epoch, holds: Hold = Hold.ATTEMPT) -> GuestPaused:
    machine.vms.set_holds(VM, epoch, holds)
    paused = await machine.wait_for(GuestPaused)
    if paused.unanswered:
        await machine.wait_for(GuestIoDrained)
    return paused


async def stalled(machine: Machine, volume: ModelVolume) -> None:
    """Stall the volume and wait until the ledger's request ring is full."""
    await more(machine, 1)  # a booting ledger waits for a single flush, and never fills the ring
    memory = pages(machine)
    queue = DiskQueue(memory)
    worker = machine.vms[VM].worker
    assert worker is not None
    ring = worker.ring
    assert ring is not None

    def is_full() -> bool:
        return all(ring.state(slot) is SlotState.ASKED for slot in range(SLOTS))

    def is_overtaken() -> bool:
        """A later write passed before the stall. Its slot stays taken until the oldest is done."""
        oldest = (int(memory[0, disk_guest.ACKED]) + 1) % SLOTS
        is_any_done = any(queue.completion(slot) is not None for slot in range(SLOTS))
        return is_any_done and ring.state(oldest) is SlotState.ASKED

    while True:
        volume.flows.clear()
        await until(lambda: is_full() or is_overtaken())
        if is_full():
            return
        unstall(machine, volume)
        await more(machine, 2 * SLOTS)


async def stalled_in_reads(machine: Machine, volume: ModelVolume) -> None:
    """Like `stalled`, with the database waiting for pages that are not in its buffers."""
    memory, queue = pages(machine), DiskQueue(pages(machine))
    worker = machine.vms[VM].worker
    assert worker is not None
    ring = worker.ring
    assert ring is not None

    def asked() -> list[RingRequest]:
        slots = [slot for slot in range(SLOTS) if ring.state(slot) is SlotState.ASKED]
        return [ring.request(slot) for slot in slots]

    def is_news(wanted: RingRequest) -> bool:
        stored = volume.disks[DATA][wanted.offset : wanted.offset + 4096]
        return wanted.operation is DiskOp.READ and bytes(queue.buffer(wanted.slot)[:4096]) != stored

    def is_full() -> bool:
        """Whether the log is full, so that no transaction starts before a flush."""
        begun, flushed = (int(memory[0, word]) for word in (disk_guest.NEXT, disk_guest.FIRST))
        return begun - flushed > LOG_BLOCKS

    while True:
        volume.flows.clear()
        await until(lambda: len(asked()) == SLOTS or is_full())
        if any(is_news(wanted) for wanted in asked()):
            return
        unstall(machine, volume)
        await more(machine, 10)


def unstall(machine: Machine, volume: ModelVolume) -> None:
    thread = machine.storage.thread
    assert thread is not None
    thread.loop.call_soon_threadsafe(volume.flows.set)


def on_disk(volume: ModelVolume, path: str = DATA) -> dict[int, BlockHeader]:
    blocks = np.frombuffer(bytes(volume.disks[path]), np.uint8).reshape(-1, 512)
    parsed = [parse_block(block, ENTRY) for block in blocks]
    return {block.sequence: block for block in parsed if block is not None}


async def moved(
    here: Machine, there: Machine, spec: VmSpec, epoch: Epoch, attempt: AttemptId, rounds: int = 2
) -> None:
    """Migrate a running guest (S3 to S13) and check that both memories match."""
    await connected(here, there, spec, attempt, epoch)
    for number in range(rounds):
        await more(here, 5)
        here.source.send_round(SendRound(attempt, number))
        await here.wait_for(RoundSent)
        await there.wait_for(RoundArrived)
    stands = await pause_guest(here, epoch)
    here.source.send_last_pages(SendLastPages(attempt, rounds, Verify.FULL))
    await here.wait_for(LastPagesSent)
    await there.wait_for(RoundArrived)
    there.target.open_storage(OpenStorage(attempt, VM, Epoch(epoch + 1)))
    await there.wait_for(StorageReady)
    different = np.flatnonzero((pages(here) != pages(there)).any(axis=1)).tolist()
    assert not different, "these pages were written, and not found"

    here.source.close(attempt)
    await here.vms.destroy(VM)
    there.target.close(attempt)
    there.vms.set_holds(VM, Epoch(epoch + 1), Hold.NONE)
    await there.wait_for(GuestResumed)
    await until(lambda: steps(there) >= stands.steps + 20)
