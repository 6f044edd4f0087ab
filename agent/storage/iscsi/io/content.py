"""Probing and formatting of an unmounted disk."""

import uuid

from agent.storage.block_device import BlockDevice
from agent.storage.csv.io.blocks import capacity_blocks, read_blocks, write_transaction
from agent.storage.csvfs.layout import HEAD_BLOCKS
from agent.storage.csvfs.mkfs import format_volume
from agent.storage.errors import DiskError, ForeignContent, NotMountable
from agent.storage.io.concurrency import complete_all
from agent.storage.iscsi.content import Content, check_geometry, classify_content
from protocol.disks import DiskContent, is_later_label
from protocol.names import Epoch


async def probe_content(device: BlockDevice) -> Content:
    """Read and classify a disk. A disk that cannot be read is reported as unknown."""
    blocks = capacity_blocks(device)
    if geometry_error := check_geometry(device.block_bytes, blocks):
        return Content(DiskContent.FOREIGN, reason=geometry_error)
    try:
        head, tail = await complete_all(
            [read_blocks(device, 0, HEAD_BLOCKS), read_blocks(device, blocks - 1, 1)]
        )
    except DiskError as error:
        return Content(reason=error.message)
    return classify_content(head, tail, blocks)


async def format_disk(device: BlockDevice, label: str, epoch: Epoch, force: bool) -> None:
    """Create an empty volume. Idempotent: an existing volume with this label is kept.

    Raises `VolumeError` if the disk is unchanged, or `DiskError` if formatting failed partway.
    """
    content = await probe_content(device)
    if content.is_ours and content.label == label:
        return
    if content.is_ours and is_later_label(content.label, label):
        raise ForeignContent(
            "the disk was formatted again after this format was ordered, so the database is older "
            "than the volume: add the disk as a volume again, without force, to keep its files"
        )
    blocks = capacity_blocks(device)
    if geometry_error := check_geometry(device.block_bytes, blocks):
        raise NotMountable(geometry_error)
    head = await read_blocks(device, 0, HEAD_BLOCKS)
    volume_uuid = uuid.uuid4().bytes
    transaction = format_volume(
        head, blocks, volume_uuid, label, int(epoch), force or content.is_disposable
    )
    await write_transaction(device, transaction)
