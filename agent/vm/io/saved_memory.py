"""Writes the memory of a paused VM to a state folder, and reads it back.

The memory file has a table of the runs of non-zero pages, padded to whole pages, and then those
pages. Memory that is all in use needs no table.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from itertools import takewhile

import numpy as np

from agent.memory.contents import pages_at, read_sparse, without_zeros
from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import (
    RUN_BYTES,
    Runs,
    all_pages,
    batches,
    decode_runs,
    encode_runs,
    intersect,
    round_out,
)
from agent.storage.vdisk.io.interface import VhdFolder, VirtualDisk
from agent.storage.vhd.blocks import split_range
from agent.storage.vhd.io.pipeline import copy_chunks
from agent.vm.saved_state import expected_layout, format_metadata
from protocol.errors import Refused
from protocol.io.machine_memory import machine_memory
from protocol.names import PAGE_BYTES, Epoch, VmName, VmSpec
from protocol.vm_files import MEMORY_FILE, METADATA_FILE, state_folder

CHUNK_PAGES = 1024
READ_PAGES = 512
"""Smaller, because several reads are in flight."""


@dataclass(frozen=True, slots=True)
class PausedVm:
    """A paused VM. Long-running work on its memory is aborted once `is_wanted` returns False."""

    vm: VmName
    epoch: Epoch
    spec: VmSpec
    memory: VmMemory
    is_wanted: Callable[[], bool]

    def raise_if_cancelled(self) -> None:
        if not self.is_wanted():
            raise Refused(f"{self.vm} is being stopped.")


async def write_memory(folder: VhdFolder, paused: PausedVm, path: str = "") -> None:
    """Replace the state folder `path`, by default the VM's saved state. The metadata comes last.

    Raises ClusterError or OSError on failure or cancellation.
    """
    epoch, spec, memory = paused.epoch, paused.spec, paused.memory
    vm = spec.folder_of(paused.vm)
    path = path or state_folder(vm)
    in_use = await asyncio.to_thread(memory.in_use)
    dense = in_use.pages == memory.pages
    runs = await asyncio.to_thread(without_zeros, memory.array, in_use)
    table = b"" if dense else encode_runs(runs).ljust(_table_bytes(len(runs)), b"\0")
    size_bytes = memory.memory_bytes if dense else len(table) + runs.pages * PAGE_BYTES
    await folder.remove_state(spec.home, path)
    await folder.make_vhd(spec.home, f"{path}/{MEMORY_FILE}", size_bytes)
    disk = await folder.open_vhd(spec.home, f"{path}/{MEMORY_FILE}", vm, epoch)
    try:
        if dense:
            await _write_dense(disk, paused, runs)
        else:
            await disk.write(0, [memoryview(table)])
            await _write_packed(disk, paused, runs, len(table))
        await disk.flush()
    finally:
        await disk.close()
    digest = await asyncio.to_thread(memory.digest, False, dense=dense)
    metadata = format_metadata(spec, epoch, digest, None if dense else len(runs))
    await folder.write_text(spec.home, f"{path}/{METADATA_FILE}", metadata)


async def read_memory(folder: VhdFolder, paused: PausedVm, path: str = "") -> None:
    """Restore the pages from the state folder `path` into zeroed memory, and verify their digest.

    Raises like `write_memory`, `Refused` if the state is damaged, and `NoMemory`.
    """
    vm, spec, memory = paused.vm, paused.spec, paused.memory
    stored_as = spec.folder_of(vm)
    path = path or state_folder(stored_as)
    layout = expected_layout(await folder.read_text(spec.home, f"{path}/{METADATA_FILE}"), vm, spec)
    disk = await folder.open_vhd(spec.home, f"{path}/{MEMORY_FILE}", stored_as, paused.epoch)
    try:
        if layout.runs is None:
            await _read_dense(disk, paused)
        else:
            await _read_packed(disk, paused, layout.runs)
    finally:
        await disk.close()
    if await asyncio.to_thread(memory.digest, False, dense=layout.runs is None) != layout.digest:
        raise _damaged(vm, "its checksum does not match")


async def _write_packed(disk: VirtualDisk, paused: PausedVm, runs: Runs, offset: int) -> None:
    for chunk in batches(runs, CHUNK_PAGES):
        paused.raise_if_cancelled()
        await disk.write(offset, [pages_at(paused.memory.array, chunk.numbers()).data.cast("B")])
        offset += chunk.pages * PAGE_BYTES


async def _write_dense(disk: VirtualDisk, paused: PausedVm, runs: Runs) -> None:
    chunks = intersect(round_out(runs, CHUNK_PAGES), all_pages(paused.memory.pages))
    for chunk in batches(chunks, CHUNK_PAGES):
        paused.raise_if_cancelled()
        content = read_sparse(paused.memory.array, chunk, runs)
        await disk.write(int(chunk.starts[0]) * PAGE_BYTES, [content.data.cast("B")])


async def _read_packed(disk: VirtualDisk, paused: PausedVm, run_count: int) -> None:
    memory, offset = paused.memory, _table_bytes(run_count)
    if disk.size_bytes < offset:
        raise _wrong_size(paused.vm, disk)
    table = memoryview(bytearray(offset))
    await disk.read_into(0, table)
    runs = decode_runs(table[: run_count * RUN_BYTES], memory.pages)
    if runs is None:
        raise _damaged(paused.vm, "its table of pages is invalid")
    if disk.size_bytes != offset + runs.pages * PAGE_BYTES:
        raise _wrong_size(paused.vm, disk)
    await asyncio.to_thread(memory.populate, lambda _: paused.is_wanted(), runs)
    numbers = runs.numbers()

    async def read_chunk(stored: range) -> None:
        pages = numbers[stored.start : stored.stop]
        is_direct = pages[-1] - pages[0] == len(pages) - 1
        shape = (len(pages), PAGE_BYTES // 8)
        into = memory.array[pages[0] : pages[-1] + 1] if is_direct else np.empty(shape, np.uint64)
        await disk.read_into(offset + stored.start * PAGE_BYTES, into.data.cast("B"))
        if not is_direct:
            memory.array[pages] = into

    # A stop only ends the supply of chunks, because cancelling a read would end its iSCSI session.
    chunks = takewhile(lambda _: paused.is_wanted(), split_range(range(runs.pages), READ_PAGES))
    await copy_chunks(chunks, read_chunk, on_copied=lambda _: None)
    paused.raise_if_cancelled()


async def _read_dense(disk: VirtualDisk, paused: PausedVm) -> None:
    memory = paused.memory
    if disk.size_bytes != memory.memory_bytes:
        raise _wrong_size(paused.vm, disk)
    populated = all_pages(paused.spec.filled_pages)
    await asyncio.to_thread(memory.populate, lambda _: paused.is_wanted(), populated)
    buffer = np.empty((CHUNK_PAGES, PAGE_BYTES // 8), np.uint64)
    for chunk in batches(all_pages(memory.pages), CHUNK_PAGES):
        paused.raise_if_cancelled()
        first = int(chunk.starts[0])
        is_direct = intersect(chunk, populated).pages == chunk.pages
        into = memory.array[first : first + chunk.pages] if is_direct else buffer[: chunk.pages]
        await disk.read_into(first * PAGE_BYTES, into.data.cast("B"))
        if not is_direct and len(used := without_zeros(into, all_pages(chunk.pages)).numbers()):
            machine_memory().check_room(len(used) * PAGE_BYTES)
            memory.array[first + used] = into[used]


def _table_bytes(run_count: int) -> int:
    """Return the size of the table, which is never 0 because a VHD cannot be empty."""
    return (run_count * RUN_BYTES // PAGE_BYTES + 1) * PAGE_BYTES


def _wrong_size(vm: VmName, disk: VirtualDisk) -> Refused:
    return Refused(f"The saved state of {vm} has the wrong size: {disk.size_bytes} bytes.")


def _damaged(vm: VmName, reason: str) -> Refused:
    return Refused(
        f"The saved state of {vm} is damaged: {reason}. Discard it to boot the VM from scratch."
    )
