"""Writes the memory of a paused VM to a file, and reads it back."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass

from agent.memory.io.guest_memory import VmMemory
from agent.storage.vdisk.io.interface import VhdFolder
from agent.vm.saved_state import expected_digest, format_metadata
from protocol.errors import Refused
from protocol.names import PAGE_BYTES, Epoch, VmName, VmSpec
from protocol.vm_files import memory_path, metadata_path, state_folder

CHUNK_BYTES = 4 << 20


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


async def write_memory(folder: VhdFolder, paused: PausedVm) -> None:
    """Write all pages, skipping zero chunks, then the metadata that marks the state complete.

    Raises ClusterError or OSError on failure or cancellation.
    """
    epoch, spec, memory = paused.epoch, paused.spec, paused.memory
    vm = spec.folder_of(paused.vm)
    await folder.remove_folder(spec.home, state_folder(vm))
    await folder.make_vhd(spec.home, memory_path(vm), memory.memory_bytes)
    disk = await folder.open_vhd(spec.home, memory_path(vm), vm, epoch)
    try:
        for start in range(0, memory.memory_bytes, CHUNK_BYTES):
            paused.raise_if_cancelled()
            end = min(start + CHUNK_BYTES, memory.memory_bytes)
            if memory.array[start // PAGE_BYTES : end // PAGE_BYTES].any():
                await disk.write(start, [memory.view[start:end]])
        await disk.flush()
    finally:
        await disk.close()
    digest = await asyncio.to_thread(memory.digest, False)
    await folder.write_text(spec.home, metadata_path(vm), format_metadata(spec, epoch, digest))


async def read_memory(folder: VhdFolder, paused: PausedVm) -> None:
    """Restore all pages and verify their digest.

    Raises like `write_memory`, and `Refused` if the saved state is damaged.
    """
    vm, epoch, spec, memory = paused.vm, paused.epoch, paused.spec, paused.memory
    stored_as = spec.folder_of(vm)
    metadata = await folder.read_text(spec.home, metadata_path(stored_as))
    digest = expected_digest(metadata, vm, spec)
    disk = await folder.open_vhd(spec.home, memory_path(stored_as), stored_as, epoch)
    try:
        if disk.size_bytes != memory.memory_bytes:
            raise Refused(f"The saved state of {vm} has the wrong size: {disk.size_bytes} bytes.")
        for start in range(0, memory.memory_bytes, CHUNK_BYTES):
            paused.raise_if_cancelled()
            end = min(start + CHUNK_BYTES, memory.memory_bytes)
            await disk.read_into(start, memory.view[start:end])
    finally:
        await disk.close()
    if await asyncio.to_thread(memory.digest, False) != digest:
        raise Refused(
            f"The saved state of {vm} is damaged: its checksum does not match. Discard it to boot "
            "the VM from scratch."
        )
