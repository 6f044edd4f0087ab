"""Formatting of a volume. Existing data is overwritten only with `force`."""

from agent.storage.csvfs import checkpoint, layout
from agent.storage.csvfs.directory import Metadata
from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.csvfs.journal import Journal
from agent.storage.csvfs.layout import SUPERBLOCK_LOCATIONS, Superblock
from agent.storage.csvfs.transaction import Transaction, Write
from agent.storage.errors import Damaged, ForeignContent


def format_volume(
    head: bytes, blocks: int, uuid: bytes, label: str, epoch: int, force: bool = False
) -> Transaction:
    """Return the transaction that formats the disk.

    `head` is the current content of its first `HEAD_BLOCKS` blocks, and `uuid` must be new. `force`
    allows overwriting existing data, but not that of a newer owner. Raises `DiskTooSmall`,
    `BadName` (for the label), `ForeignContent` or `Deposed`.
    """
    superblock = layout.plan_layout(blocks, uuid, label, epoch)
    _check_overwrite(head, epoch, force)
    return empty_volume_transaction(superblock)


def empty_volume_transaction(superblock: Superblock) -> Transaction:
    """Return the transaction that writes an empty volume.

    The old superblocks are erased first and the new ones are written last, so a crash never leaves
    a mix of two volumes.
    """
    assert len(superblock.uuid) == 16, "a UUID has 16 bytes"
    journal = Journal(superblock, 0, 0, 0)
    empty = checkpoint.encode(Metadata())
    slots = [journal.checkpoint(empty, superblock.epoch) for _ in superblock.slots]
    # Records of an older volume carry that volume's UUID, so the ring need not be zeroed.
    return Transaction(
        (
            tuple(Write(block, bytes(BLOCK_BYTES)) for block in SUPERBLOCK_LOCATIONS),
            tuple(slots),
            tuple(Write(block, superblock.to_bytes()) for block in SUPERBLOCK_LOCATIONS),
        )
    )


def _check_overwrite(head: bytes, epoch: int, force: bool) -> None:
    try:
        existing = [copy for copy in layout.superblock_copies(head) if copy is not None]
    except Damaged:
        existing = []  # an unknown format version counts as foreign data
    for copy in existing:
        layout.refuse_if_deposed(copy, epoch)
    if force or not any(head):
        return
    if existing:
        raise ForeignContent(
            f"the disk already holds the volume {existing[0].label!r}: mount it, or format with "
            "force to erase it"
        )
    raise ForeignContent("the disk holds data that is not a volume: format with force to erase it")
