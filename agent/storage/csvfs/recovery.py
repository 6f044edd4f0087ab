"""Mounting and crash recovery: load the newest intact checkpoint and replay later records.

An acknowledged record is intact in both mirrors. If both copies of a record are damaged and nothing
follows it, the owner crashed while writing it and never acknowledged it. If an intact record
follows, acknowledged changes are lost and the volume becomes read-only.
"""

from dataclasses import dataclass, field

from agent.storage.csvfs import checkpoint, journal_records, layout
from agent.storage.csvfs.consistency import inspect
from agent.storage.csvfs.directory import Metadata
from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.csvfs.filesystem import Filesystem
from agent.storage.csvfs.group_commit import Committer
from agent.storage.csvfs.journal import RECORD, SLOT, Frame, Journal, packed, unpacked
from agent.storage.csvfs.layout import HEAD_BLOCKS, Superblock, read_superblock, refuse_if_deposed
from agent.storage.csvfs.transaction import Transaction, Write
from agent.storage.errors import Damaged, Deposed
from protocol.units import plural


@dataclass(frozen=True, slots=True)
class Mounted:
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


def mount(head: bytes, area: bytes, epoch: int, blocks: int) -> Mounted:
    """Mount a volume at `epoch`.

    `head` is the disk's first `HEAD_BLOCKS` blocks, and `area` is the content of the
    `superblock.metadata` extent.
    """
    superblock = read_superblock(head, blocks)
    refuse_if_deposed(superblock, epoch)
    found = replayed(superblock, area)
    if found.epoch > epoch:
        raise Deposed(
            f"stale epoch {epoch}: the journal has records of epoch {found.epoch}, so the volume "
            "has a newer owner"
        )
    findings = inspect(found.metadata, superblock)
    damage = found.damage or next(
        (finding.sentence for finding in findings if finding.harmful), None
    )
    committer = Committer(superblock, found.metadata, found.journal, damage)
    filesystem = Filesystem(committer)
    if damage is not None:
        return Mounted(filesystem, Transaction(), ())
    leaks = any(finding.kind == "leaked" for finding in findings)
    return Mounted(filesystem, *_mended(committer, found, head, epoch, leaks))


def _mended(
    committer: Committer, found: Replay, head: bytes, epoch: int, leaks: bool
) -> tuple[Transaction, tuple[str, ...]]:
    """Build a mount's first transaction, and list its repairs.

    It writes the epoch, restores lost redundant copies and releases leaked quarantine.
    """
    copies = layout.copies(head)
    repairs = []
    if None in copies or copies[0] != copies[1]:
        repairs.append("one superblock was damaged or older than the other")
    weaker = min((0, 1), key=lambda place: getattr(copies[place], "generation", -1))
    transaction = committer.set_epoch(epoch, first=weaker)
    if found.rewrites:
        transaction += Transaction((tuple(found.rewrites),))
    if found.broken_records:
        repairs.append(f"{plural(found.broken_records, 'journal record')} had one damaged copy")
    if found.broken_slots:
        repairs.append("one checkpoint was damaged, so the other was used")
        committer.journal.slot = found.broken_slots[0]
        # The ring will not be retained back to the surviving checkpoint, so rewrite both.
        transaction += Transaction(((committer.checkpoint(),), (committer.checkpoint(),)))
    elif committer.journal.is_due:
        transaction += Transaction(((committer.checkpoint(),),))
    if leaks:
        repairs.append("blocks were quarantined for grants that no longer exist")
        committer.change(journal_records.LeaksMended())
        transaction += committer.commit()
    return transaction, tuple(repairs)


def replayed(superblock: Superblock, area: bytes) -> Replay:
    """Load the newest checkpoint and replay the journal. Raises `Damaged` if none is intact."""
    expected = superblock.metadata.blocks * BLOCK_BYTES
    if len(area) < expected:
        raise Damaged(f"the metadata area has {len(area)} bytes; expected {expected}")
    frames = [_slot(superblock, area, place) for place in (0, 1)]
    broken = tuple(place for place, frame in enumerate(frames) if frame is None)
    good = [(frame.sequence, place) for place, frame in enumerate(frames) if frame is not None]
    if not good:
        raise Damaged("both checkpoints of the volume are damaged: restore it from a backup")
    newest = max(good)[1]
    frame = frames[newest]
    assert frame is not None
    journal = Journal(superblock, frame.sequence, frame.chain, frame.position)
    journal.slot = 1 - newest
    found = Replay(superblock, checkpoint.decode(frame.payload), journal, frame.epoch)
    found.broken_slots = broken
    _replay(found, _mirrors(superblock, area))
    return found


def _slot(superblock: Superblock, area: bytes, place: int) -> Frame | None:
    start = (superblock.slots[place] - HEAD_BLOCKS) * BLOCK_BYTES
    slot = area[start : start + superblock.slot_blocks * BLOCK_BYTES]
    return unpacked(SLOT, superblock.uuid, slot, 0, wraps=False)


def _mirrors(superblock: Superblock, area: bytes) -> list[bytes]:
    size = superblock.journal_blocks * BLOCK_BYTES
    starts = [(start - HEAD_BLOCKS) * BLOCK_BYTES for start in superblock.journals]
    return [area[start : start + size] for start in starts]


def _replay(found: Replay, mirrors: list[bytes]) -> None:
    """Apply records in order until the chain ends."""
    journal, uuid = found.journal, found.superblock.uuid
    last: tuple[Write, ...] = ()
    while found.damage is None and journal.since < journal.ring:
        wanted = (journal.sequence + 1, journal.chain)
        frames = [unpacked(RECORD, uuid, ring, journal.position, wraps=True) for ring in mirrors]
        whole = [
            frame
            for frame in frames
            if frame is not None and (frame.sequence, frame.chain) == wanted
        ]
        if not whole:
            break
        frame = whole[0]
        try:
            for change in journal_records.decode(frame.payload):
                found.metadata.apply(change)
        except Damaged as exc:
            found.damage = exc.message
            return
        last = journal.placed(packed(RECORD, uuid, frame), journal.position)
        if len(whole) < len(mirrors):
            found.broken_records += 1
            found.rewrites += last
            last = ()
        found.epoch = max(found.epoch, frame.epoch)
        journal.sequence, journal.chain = frame.sequence, frame.checksum
        journal.position = (journal.position + frame.blocks) % journal.ring
        journal.since += frame.blocks
    # The last record may have come from a volatile disk cache. Rewrite it to make it durable.
    found.rewrites += last
    later = _latest(found, mirrors)
    if later is not None and later > journal.sequence:
        found.damage = (
            f"the journal is damaged after record {journal.sequence}, and records up to {later} "
            "are lost: the volume shows its earlier state and stays read-only"
        )


def _latest(found: Replay, mirrors: list[bytes]) -> int | None:
    """Return the highest sequence number of any intact record in the ring."""
    out = None
    for ring in mirrors:
        for block in range(found.journal.ring):
            start = block * BLOCK_BYTES
            if ring[start : start + len(RECORD)] != RECORD:
                continue
            frame = unpacked(RECORD, found.superblock.uuid, ring, block, wraps=True)
            if frame is not None and (out is None or frame.sequence > out):
                out = frame.sequence
    return out
