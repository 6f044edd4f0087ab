"""Group commit: many in-memory changes become one journal record."""

from dataclasses import replace

from agent.storage.csvfs import checkpoint, journal_records
from agent.storage.csvfs.allocation import FreeSpace
from agent.storage.csvfs.directory import EXTENT_COST, Metadata
from agent.storage.csvfs.extents import BLOCK_BYTES, Extent
from agent.storage.csvfs.journal import Journal
from agent.storage.csvfs.journal_records import Change
from agent.storage.csvfs.layout import (
    SUPERBLOCK_LOCATIONS,
    Superblock,
    refuse_if_deposed,
    with_epoch,
)
from agent.storage.csvfs.transaction import Transaction, Write, Zero
from agent.storage.errors import BatchFull, VolumeFull, VolumeReadOnly

GROWTH_BYTES = 256
"""Upper bound on what a change adds to a checkpoint, beyond its encoding and its extents."""

DISCARD_BLOCKS_MIN = (64 << 10) // BLOCK_BYTES
"""Smaller extents, such as that of a replaced configuration, are not worth a round trip."""

NEVER_REFUSED = (
    journal_records.Deleted,
    journal_records.GrantReturned,
    journal_records.Fenced,
    journal_records.LeaksRepaired,
)
"""Changes that are allowed when metadata space is full, because they free some."""


class Committer:
    """Holds the metadata, the free space and the changes that are not yet journaled."""

    def __init__(
        self,
        superblock: Superblock,
        metadata: Metadata,
        journal: Journal,
        read_only_reason: str | None,
    ) -> None:
        self.superblock = superblock
        self.metadata = metadata
        self.journal = journal
        self.free = FreeSpace(superblock.data, metadata.used())
        self.read_only_reason = read_only_reason
        self._pending: list[bytes] = []
        self._pending_bytes = 0
        self._zeros: list[Zero] = []
        self._freed: list[Extent] = []
        self._to_discard = FreeSpace(Extent(0, 0))
        """The part of `free` that still holds the data of files freed during this mount."""

    @property
    def is_batch_full(self) -> bool:
        return 2 * self._pending_bytes >= self.journal.payload_bytes_max

    @property
    def freed(self) -> tuple[Extent, ...]:
        """Blocks that become free once the next commit is on disk."""
        return tuple(self._freed)

    def change(self, change: Change, zeros: tuple[Extent, ...] = ()) -> None:
        """Apply a validated change in memory and queue it for the next commit.

        The `zeros` extents are zeroed on disk before the journal record is written.
        """
        encoded = journal_records.encode(change)
        if self.read_only_reason is not None:
            raise VolumeReadOnly(self.read_only_reason)
        capacity = self.journal.payload_bytes_max
        if len(encoded) > capacity:
            raise VolumeFull(
                "free space is too fragmented for one journal record: allocate less at a time"
            )
        if self._pending_bytes + len(encoded) > capacity:
            raise BatchFull("the pending journal record is full: commit it, then retry")
        self._check_metadata_space(change, len(encoded))
        delta = self.metadata.apply(change)
        self.free.allocate(delta.allocated)
        self._to_discard.exclude(delta.allocated)
        # Freed blocks belong to the old file until the record is on disk. Reusing them earlier
        # could leave that file with another file's zeros after a crash.
        self._freed.extend(delta.freed)
        self._pending.append(encoded)
        self._pending_bytes += len(encoded)
        self._zeros.extend(map(Zero, zeros))

    def _check_metadata_space(self, change: Change, size: int) -> None:
        if isinstance(change, NEVER_REFUSED):
            return
        growth = GROWTH_BYTES + size + EXTENT_COST * len(getattr(change, "extents", ()))
        if isinstance(change, journal_records.Truncated):
            waiting = self.metadata.grants_of.get(change.file)
            extents = self.metadata.nodes[change.file].extents
            growth = GROWTH_BYTES + EXTENT_COST * len(extents) + 9 * len(waiting) if waiting else 0
        if growth and self.metadata.cost_bytes + growth > self.journal.checkpoint_bytes_max:
            raise VolumeFull(
                "the volume's metadata area is full: there are too many files, or free space is "
                "too fragmented; delete unneeded files"
            )

    def commit(self) -> Transaction:
        """Return the pending changes as one record. Write only one transaction at a time."""
        if not self._pending:
            return Transaction()
        stages: list[tuple[Write | Zero, ...]] = []
        if self._zeros:
            stages.append(tuple(self._zeros))
        epoch = self.superblock.epoch
        stages.append(self.journal.record(b"".join(self._pending), epoch))
        if self.journal.is_checkpoint_due:
            stages.append((self.checkpoint(),))
        self.free.release(self._freed)
        self._to_discard.release(
            freed for freed in self._freed if freed.written and freed.blocks >= DISCARD_BLOCKS_MIN
        )
        self._pending, self._pending_bytes, self._zeros, self._freed = [], 0, [], []
        return Transaction(tuple(stages))

    def next_discard(self, blocks_max: int) -> Extent | None:
        """Take the next free blocks to discard, if there are any.

        The last transaction must be on disk, or a crash would bring their file back. The next one
        must wait until the discard has ended, because it may give the blocks to another file.
        """
        return self._to_discard.take_first(blocks_max)

    def checkpoint(self) -> Write:
        """Checkpoint the current metadata. Every applied change must already be in a record."""
        return self.journal.checkpoint(checkpoint.encode(self.metadata), self.superblock.epoch)

    def set_epoch(self, epoch: int, first: int = 0) -> Transaction:
        """Write the epoch to both superblocks, one after the other, so that one is always intact.

        `first` is the index in `SUPERBLOCK_LOCATIONS` of the copy to write first.
        """
        refuse_if_deposed(self.superblock, epoch)
        if self.read_only_reason is not None:
            raise VolumeReadOnly(self.read_only_reason)
        self.superblock = with_epoch(self.superblock, epoch)
        return self._write_superblocks(first)

    def unmount(self) -> Transaction:
        """Checkpoint all changes, and mark the volume as clean. No change may follow."""
        if self.read_only_reason is not None:
            return Transaction()
        transaction = self.commit()
        if self.journal.blocks_since_checkpoint:
            transaction += Transaction(((self.checkpoint(),),))
        self.superblock = replace(
            self.superblock,
            generation=self.superblock.generation + 1,
            clean_at=self.journal.sequence,
        )
        return transaction + self._write_superblocks(first=0)

    def _write_superblocks(self, first: int) -> Transaction:
        content = self.superblock.to_bytes()
        locations = (SUPERBLOCK_LOCATIONS[first], SUPERBLOCK_LOCATIONS[1 - first])
        return Transaction(tuple((Write(block, content),) for block in locations))
