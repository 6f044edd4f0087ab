"""Mounting and crash recovery: load the newest intact checkpoint and replay later records.

An acknowledged record is intact in both mirrors. If both copies of a record are damaged and nothing
follows it, the owner crashed while writing it and never acknowledged it. If an intact record
follows, acknowledged changes are lost and the volume becomes read-only.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from agent.storage.csvfs import checkpoint, journal_records, layout
from agent.storage.csvfs.consistency import check_metadata
from agent.storage.csvfs.directory import Metadata
from agent.storage.csvfs.extents import BLOCK_BYTES, Extent
from agent.storage.csvfs.filesystem import Filesystem
from agent.storage.csvfs.group_commit import Committer
from agent.storage.csvfs.journal import (
    RECORD,
    SLOT,
    Blocks,
    Frame,
    Journal,
    checkpoint_interval,
    declared_blocks,
    declared_sequence,
    decode_frame,
    encode_frame,
)
from agent.storage.csvfs.layout import HEAD_BLOCKS, Superblock, read_superblock, refuse_if_deposed
from agent.storage.csvfs.transaction import Transaction, Write
from agent.storage.errors import Damaged, Deposed
from protocol.units import plural


@dataclass(frozen=True, slots=True)
class MountResult:
    """The result of a mount. Write `transaction` to disk before serving any request."""

    filesystem: Filesystem
    transaction: Transaction
    repairs: tuple[str, ...]
    """Descriptions of the damage that the transaction repairs."""


@dataclass(slots=True)
class Replay:
    """The state recovered from the metadata area, and any damage found in it."""

    superblock: Superblock
    metadata: Metadata
    journal: Journal
    epoch: int
    rewrites: list[Write] = field(default_factory=list)
    broken_records: int = 0
    broken_slots: tuple[int, ...] = ()
    damage: str | None = None


def mount(head: bytes, area: Blocks, epoch: int, blocks: int) -> MountResult:
    """Mount a volume at `epoch`.

    `head` is the disk's first `HEAD_BLOCKS` blocks, and `area` is the content of the
    `superblock.metadata` extent. Only what `metadata_reads` names matters.
    """
    superblock = read_superblock(head, blocks)
    refuse_if_deposed(superblock, epoch)
    replay = replay_journal(superblock, area)
    if replay.epoch > epoch:
        raise Deposed(
            f"stale epoch {epoch}: the journal has records of epoch {replay.epoch}, so the volume "
            "has a newer owner"
        )
    findings = check_metadata(replay.metadata, superblock)
    damage = replay.damage or next(
        (finding.message for finding in findings if finding.harmful), None
    )
    committer = Committer(superblock, replay.metadata, replay.journal, damage)
    filesystem = Filesystem(committer)
    if damage is not None:
        return MountResult(filesystem, Transaction(), ())
    leaks = any(finding.kind == "leaked" for finding in findings)
    return MountResult(filesystem, *_build_repairs(committer, replay, head, epoch, leaks))


def _build_repairs(
    committer: Committer, replay: Replay, head: bytes, epoch: int, leaks: bool
) -> tuple[Transaction, tuple[str, ...]]:
    """Build a mount's first transaction, and list its repairs.

    It writes the epoch, restores lost redundant copies and releases leaked quarantine.
    """
    copies = layout.superblock_copies(head)
    repairs = []
    if None in copies or copies[0] != copies[1]:
        repairs.append("one superblock was damaged or older than the other")
    weaker = min((0, 1), key=lambda index: getattr(copies[index], "generation", -1))
    transaction = committer.set_epoch(epoch, first=weaker)
    if replay.rewrites:
        transaction += Transaction((tuple(replay.rewrites),))
    if replay.broken_records:
        repairs.append(f"{plural(replay.broken_records, 'journal record')} had one damaged copy")
    if replay.broken_slots:
        repairs.append("one checkpoint was damaged, so the other was used")
        committer.journal.slot = replay.broken_slots[0]
        # The ring will not be retained back to the surviving checkpoint, so rewrite both.
        transaction += Transaction(((committer.checkpoint(),), (committer.checkpoint(),)))
    elif committer.journal.is_checkpoint_due:
        transaction += Transaction(((committer.checkpoint(),),))
    if leaks:
        repairs.append("blocks were quarantined for grants that no longer exist")
        committer.change(journal_records.LeaksRepaired())
        transaction += committer.commit()
    return transaction, tuple(repairs)


def replay_journal(superblock: Superblock, area: Blocks) -> Replay:
    """Load the newest checkpoint and replay the journal. Raises `Damaged` if none is intact."""
    expected = superblock.metadata.blocks * BLOCK_BYTES
    if len(area) < expected:
        raise Damaged(f"the metadata area has {len(area)} bytes; expected {expected}")
    frames = [_read_checkpoint(superblock, area, index) for index in (0, 1)]
    broken = tuple(index for index, frame in enumerate(frames) if frame is None)
    good = [(frame.sequence, index) for index, frame in enumerate(frames) if frame is not None]
    if not good:
        raise Damaged("both checkpoints of the volume are damaged: restore it from a backup")
    newest = max(good)[1]
    frame = frames[newest]
    assert frame is not None
    journal = Journal(superblock, frame.sequence, frame.chain, frame.position)
    journal.slot = 1 - newest
    replay = Replay(superblock, checkpoint.decode(frame.payload), journal, frame.epoch)
    replay.broken_slots = broken
    _apply_records(replay, _journal_mirrors(superblock, area))
    return replay


def metadata_reads(superblock: Superblock, area: Blocks) -> Iterator[list[Extent]]:
    """Yield what a mount must read. The caller puts each list's blocks into `area` at once.

    See rules 7 and 8 of crash consistency in `docs/internals/csv.md`.
    """
    yield [Extent(slot, 1) for slot in superblock.slots]
    yield [
        Extent(slot + 1, _checkpoint_blocks(superblock, area, slot) - 1)
        for slot in superblock.slots
    ]
    first, second = (_read_checkpoint(superblock, area, index) for index in (0, 1))
    if first is None or second is None:
        yield _ring_extents(superblock, 0, superblock.journal_blocks)
        return
    newest = max(first, second, key=lambda frame: frame.sequence)
    blocks = 1 if superblock.clean_at == newest.sequence else checkpoint_interval(superblock)
    yield _ring_extents(superblock, newest.position, blocks)
    if _may_continue(superblock, area, newest, blocks):
        rest = superblock.journal_blocks - blocks
        yield _ring_extents(superblock, newest.position + blocks, rest)


def _ring_extents(superblock: Superblock, position: int, blocks: int) -> list[Extent]:
    """Return a part of the ring in both mirrors. Some extents may be empty."""
    position %= superblock.journal_blocks
    before_end = min(blocks, superblock.journal_blocks - position)
    extents = []
    for start in superblock.journals:
        extents += [Extent(start + position, before_end), Extent(start, blocks - before_end)]
    return extents


def _may_continue(superblock: Superblock, area: Blocks, newest: Frame, blocks: int) -> bool:
    """Return whether a record after the checkpoint `newest` reaches the end of the next blocks."""
    for start in superblock.journals:
        for distance in range(blocks):
            block = _block(area, start + (newest.position + distance) % superblock.journal_blocks)
            is_newer = declared_sequence(superblock.uuid, block) > newest.sequence
            if is_newer and distance + declared_blocks(block) >= blocks:
                return True
    return False


def _block(area: Blocks, disk_block: int) -> Blocks:
    start = (disk_block - HEAD_BLOCKS) * BLOCK_BYTES
    return area[start : start + BLOCK_BYTES]


def _checkpoint_blocks(superblock: Superblock, area: Blocks, slot: int) -> int:
    """Return how many blocks of the slot that begins at the disk's block `slot` are in use."""
    return min(declared_blocks(_block(area, slot)), superblock.slot_blocks)


def _read_checkpoint(superblock: Superblock, area: Blocks, index: int) -> Frame | None:
    start = (superblock.slots[index] - HEAD_BLOCKS) * BLOCK_BYTES
    blocks = _checkpoint_blocks(superblock, area, superblock.slots[index])
    slot = area[start : start + blocks * BLOCK_BYTES]
    return decode_frame(SLOT, superblock.uuid, slot, 0, wraps=False)


def _journal_mirrors(superblock: Superblock, area: Blocks) -> list[Blocks]:
    size = superblock.journal_blocks * BLOCK_BYTES
    starts = [(start - HEAD_BLOCKS) * BLOCK_BYTES for start in superblock.journals]
    return [area[start : start + size] for start in starts]


def _apply_records(replay: Replay, mirrors: list[Blocks]) -> None:
    """Apply records in order until the chain ends."""
    journal, uuid = replay.journal, replay.superblock.uuid
    last: tuple[Write, ...] = ()
    while replay.damage is None and journal.blocks_since_checkpoint < journal.ring_blocks:
        expected = (journal.sequence + 1, journal.chain)
        frames = [
            decode_frame(RECORD, uuid, ring, journal.position, wraps=True) for ring in mirrors
        ]
        intact = [
            frame
            for frame in frames
            if frame is not None and (frame.sequence, frame.chain) == expected
        ]
        if not intact:
            break
        frame = intact[0]
        try:
            for change in journal_records.decode(frame.payload):
                replay.metadata.apply(change)
        except Damaged as exc:
            replay.damage = exc.message
            return
        last = journal.mirror_writes(encode_frame(RECORD, uuid, frame), journal.position)
        if len(intact) < len(mirrors):
            replay.broken_records += 1
            replay.rewrites += last
            last = ()
        replay.epoch = max(replay.epoch, frame.epoch)
        journal.sequence, journal.chain = frame.sequence, frame.checksum
        journal.position = (journal.position + frame.blocks) % journal.ring_blocks
        journal.blocks_since_checkpoint += frame.blocks
    # The last record may have come from a volatile disk cache. Rewrite it to make it durable.
    replay.rewrites += last
    later = _highest_sequence(replay, mirrors)
    if later is not None and later > journal.sequence:
        replay.damage = (
            f"the journal is damaged after record {journal.sequence}, and records up to {later} "
            "are lost: the volume shows its earlier state and stays read-only"
        )


def _highest_sequence(replay: Replay, mirrors: list[Blocks]) -> int | None:
    """Return the highest sequence number of any intact record in the ring."""
    out = None
    for ring in mirrors:
        for block in range(replay.journal.ring_blocks):
            start = block * BLOCK_BYTES
            if ring[start : start + len(RECORD)] != RECORD:
                continue
            frame = decode_frame(RECORD, replay.superblock.uuid, ring, block, wraps=True)
            if frame is not None and (out is None or frame.sequence > out):
                out = frame.sequence
    return out
