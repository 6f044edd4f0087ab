"""Probing and formatting of an unmounted disk."""

import uuid

from agent.storage.block_device import BlockDevice
from agent.storage.csv.io.mount import blocks_of, carry_out, read_blocks
from agent.storage.csvfs.layout import HEAD_BLOCKS
from agent.storage.csvfs.mkfs import format_volume
from agent.storage.errors import DiskError, NotMountable
from agent.storage.iscsi.content import Content, content_in, why_unfit
from protocol.disks import DiskContent
from protocol.names import Epoch


async def content_of(device: BlockDevice) -> Content:
    """Read and classify a disk. A disk that cannot be read is reported as unknown."""
    blocks = blocks_of(device)
    if unfit := why_unfit(device.block_bytes, blocks):
        return Content(DiskContent.FOREIGN, reason=unfit)
    try:
        head = await read_blocks(device, 0, HEAD_BLOCKS)
        tail = await read_blocks(device, blocks - 1, 1)
    except DiskError as error:
        return Content(reason=error.message)
    return content_in(head, tail, blocks)


async def format_disk(device: BlockDevice, label: str, epoch: Epoch, force: bool) -> None:
    """Create an empty volume. Idempotent: an existing volume with this label is kept.

    Raises `VolumeError` if the disk is unchanged, or `DiskError` if formatting failed partway.
    """
    content = await content_of(device)
    if content.is_ours and content.label == label:
        return
    blocks = blocks_of(device)
    if unfit := why_unfit(device.block_bytes, blocks):
        raise NotMountable(unfit)
    head = await read_blocks(device, 0, HEAD_BLOCKS)
    new = uuid.uuid4().bytes
    made = format_volume(head, blocks, new, label, int(epoch), force or content.is_spent)
    await carry_out(device, made)
