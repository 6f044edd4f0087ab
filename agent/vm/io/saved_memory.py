"""The pages of a VM into a file and back, while its guest stands."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass

from agent.memory.io.guest_memory import VmMemory
from agent.storage.vdisk.io.interface import VhdFolder
from agent.vm.saved_state import description, description_path, digest_in, memory_path, state_folder
from protocol.errors import Refused
from protocol.names import PAGE_BYTES, Epoch, VmName, VmSpec

AT_ONCE_BYTES = 4 << 20


@dataclass(frozen=True, slots=True)
class Standing:
    """A VM whose guest stands; long work on its memory ends once it `is_wanted` no more."""

    vm: VmName
    epoch: Epoch
    spec: VmSpec
    memory: VmMemory
    is_wanted: Callable[[], bool]

    def check(self) -> None:
        if not self.is_wanted():
            raise Refused(f"{self.vm} is being ended.")


async def write_memory(folder: VhdFolder, one: Standing) -> None:
    """All pages, and last what tells that they are whole. In a new file what is not written is
    zero. Raises ClusterError or OSError, also once it is not wanted any more.
    """
    vm, epoch, spec, memory = one.vm, one.epoch, one.spec, one.memory
    await folder.remove_folder(spec.home, state_folder(vm))
    await folder.make_vhd(spec.home, memory_path(vm), memory.memory_bytes)
    disk = await folder.open_vhd(spec.home, memory_path(vm), vm, epoch)
    try:
        for start in range(0, memory.memory_bytes, AT_ONCE_BYTES):
            one.check()
            end = min(start + AT_ONCE_BYTES, memory.memory_bytes)
            if memory.array[start // PAGE_BYTES : end // PAGE_BYTES].any():
                await disk.write(start, [memory.view[start:end]])
        await disk.flush()
    finally:
        await disk.close()
    digest = await asyncio.to_thread(memory.digest, False)
    await folder.write_text(spec.home, description_path(vm), description(spec, epoch, digest))


async def read_memory(folder: VhdFolder, one: Standing) -> None:
    """Every page as it was; raises as `write_memory` does, and `Refused` for what is damaged."""
    vm, epoch, spec, memory = one.vm, one.epoch, one.spec, one.memory
    told = await folder.read_text(spec.home, description_path(vm))
    digest = digest_in(told, vm, spec)
    disk = await folder.open_vhd(spec.home, memory_path(vm), vm, epoch)
    try:
        if disk.size_bytes != memory.memory_bytes:
            raise Refused(f"The saved state of {vm} has {disk.size_bytes} bytes of memory.")
        for start in range(0, memory.memory_bytes, AT_ONCE_BYTES):
            one.check()
            end = min(start + AT_ONCE_BYTES, memory.memory_bytes)
            await disk.read_into(start, memory.view[start:end])
    finally:
        await disk.close()
    if await asyncio.to_thread(memory.digest, False) != digest:
        raise Refused(
            f"The saved state of {vm} is damaged: its pages are not those that were written."
            " Discard it, and the VM starts anew."
        )
