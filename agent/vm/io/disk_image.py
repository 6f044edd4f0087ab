"""Copies a user's disk image to a VM's new disk."""

import asyncio
from dataclasses import dataclass
from pathlib import Path

from agent.storage.vhd.blocks import merge_ranges
from agent.storage.vhd.io.files import (
    CHUNK_BYTES,
    NO_EPOCH,
    NO_VM,
    Progress,
    VirtualDisk,
    is_blank,
    read_bytes,
)
from agent.storage.vhd.io.operations import copy_ranges
from agent.vm.io.local_folder import LocalDisk, LocalFolder
from protocol.errors import Refused
from protocol.io.disk_image import inspect_image
from protocol.names import NO_VOLUME


@dataclass(slots=True)
class _PaddedImage:
    """The first `size_bytes` of a file, followed by zeros. A fixed VHD's footer is left out."""

    file: LocalDisk
    size_bytes: int

    async def read_into(self, offset: int, into: memoryview) -> None:
        length = max(0, min(len(into), self.size_bytes - offset))
        await self.file.read_into(offset, into[:length])
        into[length:] = bytes(len(into) - length)

    async def allocated(self) -> list[range]:
        return await self.file.allocated()


async def copy_image(path: str, disk: VirtualDisk, on_progress: Progress | None = None) -> None:
    """Copy the image, unless the disk has content. Raises ClusterError or OSError.

    The first chunk is written last and marks the copy as complete. So an interrupted copy is
    repeated, and a disk that a guest has used is never overwritten. Holes are not read.
    """
    first = range(min(CHUNK_BYTES, disk.size_bytes))
    if not is_blank(await read_bytes(disk, 0, len(first))):
        return
    size_bytes = (await asyncio.to_thread(inspect_image, path)).size_bytes
    if size_bytes > disk.size_bytes:
        raise Refused(
            f"The disk image {path} has {size_bytes} bytes, but the VM's disk only "
            f"{disk.size_bytes}: create the VM with a larger disk."
        )
    file = await LocalFolder(Path("/")).open_file(NO_VOLUME, path, NO_VM, NO_EPOCH, writable=False)
    try:
        image = _PaddedImage(file, size_bytes)
        allocated = await image.allocated() + await disk.allocated()
        later = range(first.stop, disk.size_bytes)
        chunks = merge_ranges(_whole_chunks(span, within=later) for span in allocated)
        await copy_ranges(image, disk, chunks, on_progress)
        await copy_ranges(image, disk, [first], on_progress)
    finally:
        await file.close()


def _whole_chunks(span: range, within: range) -> range:
    """Widen a range, or a file system's many small extents would each take a round trip."""
    start = span.start - span.start % CHUNK_BYTES
    stop = span.stop + -span.stop % CHUNK_BYTES
    return range(max(start, within.start), min(stop, within.stop))
