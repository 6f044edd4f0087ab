"""Copies a user's disk image to a VM's new disk."""

import asyncio
from pathlib import Path
from typing import BinaryIO

import numpy as np

from agent.storage.vdisk.io.interface import VirtualDisk
from protocol.errors import Refused
from protocol.io.disk_image import SECTOR_BYTES, inspect_image

CHUNK_BYTES = 1 << 20


async def copy_image(path: str, disk: VirtualDisk) -> None:
    """Copy the image, unless the disk has content. Raises ClusterError or OSError.

    The first chunk is written last and marks the copy as complete. So an interrupted copy is
    repeated, and a disk that a guest has used is never overwritten.
    """
    old = memoryview(bytearray(min(CHUNK_BYTES, disk.size_bytes)))
    await disk.read_into(0, old)
    if not _is_blank(old):
        return
    size_bytes = (await asyncio.to_thread(inspect_image, path)).size_bytes
    if size_bytes > disk.size_bytes:
        raise Refused(
            f"The disk image {path} has {size_bytes} bytes, but the VM's disk only "
            f"{disk.size_bytes}: create the VM with a larger disk."
        )
    with await asyncio.to_thread(Path(path).open, "rb") as file:
        for start in (*range(CHUNK_BYTES, size_bytes, CHUNK_BYTES), 0):
            length = min(CHUNK_BYTES, size_bytes - start)
            chunk = await asyncio.to_thread(_read_sectors, file, start, length)
            if start == 0:
                await disk.flush()
            if _is_blank(chunk):  # writing zeros would make a sparse LUN grow
                await disk.read_into(start, old[: len(chunk)])
                if _is_blank(old[: len(chunk)]):
                    continue
            await disk.write(start, [chunk])
    await disk.flush()


def _read_sectors(file: BinaryIO, start: int, length: int) -> memoryview:
    file.seek(start)
    return memoryview(file.read(length).ljust(length + -length % SECTOR_BYTES, b"\0"))


def _is_blank(content: memoryview) -> bool:
    return not np.frombuffer(content, np.uint8).any()
