"""Formatting of a volume. Existing data is overwritten only with `force`."""

from agent.storage.csvfs import checkpoint, layout
from agent.storage.csvfs.directory import Metadata
from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.csvfs.journal import Journal
from agent.storage.csvfs.layout import SUPERBLOCK_PLACES, Superblock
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
    superblock = layout.planned(blocks, uuid, label, epoch)
    _refuse(head, epoch, force)
    return laid_out(superblock)


def laid_out(superblock: Superblock) -> Transaction:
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
            tuple(Write(place, bytes(BLOCK_BYTES)) for place in SUPERBLOCK_PLACES),
            tuple(slots),
            tuple(Write(place, superblock.to_bytes()) for place in SUPERBLOCK_PLACES),
        )
    )


def _refuse(head: bytes, epoch: int, force: bool) -> None:
    try:
        ours = [copy for copy in layout.copies(head) if copy is not None]
    except Damaged:
        ours = []  # an unknown format version counts as foreign data
    for copy in ours:
        layout.refuse_if_deposed(copy, epoch)
    if force or not any(head):
        return
    if ours:
        raise ForeignContent(
            f"the disk already holds the volume {ours[0].label!r}: mount it, or format with force "
            "to erase it"
        )
    raise ForeignContent("the disk holds data that is not a volume: format with force to erase it")
