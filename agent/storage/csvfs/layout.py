"""The on-disk layout of a volume, and the superblock that describes it."""

import struct
from dataclasses import dataclass, replace

from crc32c import crc32c

from agent.storage.csvfs.extents import BLOCK_BYTES, Extent
from agent.storage.errors import BadName, Damaged, Deposed, DiskTooSmall, ForeignContent

HEAD_BLOCKS = 16
SUPERBLOCK_LOCATIONS = (0, HEAD_BLOCKS - 1)
"""Two copies, far enough apart that overwriting the disk's first sectors spares the second."""

MAGIC = b"HVLABVOL"
VERSION = 1
LABEL_BYTES_MAX = 64
MIB_BLOCKS = (1 << 20) // BLOCK_BYTES
DISK_BLOCKS_MIN = 16 * MIB_BLOCKS
JOURNAL_BLOCKS_MIN = 4

_FIELDS = struct.Struct(">8sII16s64sQIIQQ?Q")
_CHECKSUM = struct.Struct(">I")


@dataclass(frozen=True, slots=True, kw_only=True)
class Superblock:
    """The parameters needed to read the rest of a volume."""

    uuid: bytes
    label: str
    blocks: int
    journal_blocks: int
    """Size of each of the two journal mirrors."""

    slot_blocks: int
    """Size of each of the two checkpoint slots."""

    epoch: int = 0
    generation: int = 0
    """Incremented on every superblock write. The copy with the higher generation wins."""

    clean_at: int | None = None
    """After a clean unmount, the sequence number of the last journal record."""

    @property
    def journals(self) -> tuple[int, int]:
        return HEAD_BLOCKS, HEAD_BLOCKS + self.journal_blocks

    @property
    def slots(self) -> tuple[int, int]:
        first = HEAD_BLOCKS + 2 * self.journal_blocks
        return first, first + self.slot_blocks

    @property
    def metadata(self) -> Extent:
        """Both journals and both checkpoint slots: the area that a mount reads after the head."""
        return Extent(HEAD_BLOCKS, 2 * (self.journal_blocks + self.slot_blocks))

    @property
    def data(self) -> Extent:
        return Extent(self.metadata.end, self.blocks - self.metadata.end)

    def to_bytes(self) -> bytes:
        fields = _FIELDS.pack(
            MAGIC,
            VERSION,
            BLOCK_BYTES,
            self.uuid,
            self.label.encode(),
            self.blocks,
            self.journal_blocks,
            self.slot_blocks,
            self.epoch,
            self.generation,
            self.clean_at is not None,
            self.clean_at or 0,
        )
        body = fields.ljust(BLOCK_BYTES - _CHECKSUM.size, b"\0")
        return body + _CHECKSUM.pack(crc32c(body))


def plan_layout(blocks: int, uuid: bytes, label: str, epoch: int) -> Superblock:
    """Lay out a disk of `blocks` blocks. Metadata takes about 1/32 of it, and at most 24 MiB."""
    if blocks < DISK_BLOCKS_MIN:
        raise DiskTooSmall(
            f"the disk has {blocks * BLOCK_BYTES} bytes, but a volume needs at least "
            f"{DISK_BLOCKS_MIN * BLOCK_BYTES}"
        )
    if len(label.encode()) > LABEL_BYTES_MAX or "\0" in label:
        raise BadName(
            f"invalid label {label!r}: expected at most {LABEL_BYTES_MAX} bytes and no NUL "
            "character"
        )
    share = blocks // 128
    return Superblock(
        uuid=uuid,
        label=label,
        blocks=blocks,
        journal_blocks=min(max(share, MIB_BLOCKS // 4), 4 * MIB_BLOCKS),
        slot_blocks=min(max(share, MIB_BLOCKS // 4), 8 * MIB_BLOCKS),
        epoch=epoch,
        generation=1,
    )


def parse_superblock(block: bytes) -> Superblock | None:
    """Parse a superblock, or return None if the magic number or the checksum is wrong."""
    body, checksum = block[: -_CHECKSUM.size], block[-_CHECKSUM.size :]
    if not block.startswith(MAGIC) or _CHECKSUM.unpack(checksum) != (crc32c(body),):
        return None
    _, version, block_bytes, uuid, label, *numbers = _FIELDS.unpack_from(body)
    if version != VERSION or block_bytes != BLOCK_BYTES:
        raise Damaged(
            f"the volume has format version {version} with {block_bytes}-byte blocks; this "
            f"program supports version {VERSION} with {BLOCK_BYTES}-byte blocks"
        )
    blocks, journal_blocks, slot_blocks, epoch, generation, is_clean, clean_at = numbers
    return Superblock(
        uuid=uuid,
        label=label.rstrip(b"\0").decode(errors="replace"),
        blocks=blocks,
        journal_blocks=journal_blocks,
        slot_blocks=slot_blocks,
        epoch=epoch,
        generation=generation,
        clean_at=clean_at if is_clean else None,
    )


def superblock_copies(head: bytes) -> list[Superblock | None]:
    """Parse both superblock copies, in disk order."""
    if len(head) < HEAD_BLOCKS * BLOCK_BYTES:
        raise DiskTooSmall(f"the disk has only {len(head)} bytes, which is too small for a volume")
    return [
        parse_superblock(head[location * BLOCK_BYTES : (location + 1) * BLOCK_BYTES])
        for location in SUPERBLOCK_LOCATIONS
    ]


def read_superblock(head: bytes, blocks: int) -> Superblock:
    """Return the newest intact superblock. `head` is the disk's first `HEAD_BLOCKS` blocks.

    Raises `ForeignContent`, `DiskTooSmall` or `Damaged`.
    """
    intact = [copy for copy in superblock_copies(head) if copy is not None]
    if not intact:
        if MAGIC in (
            head[location * BLOCK_BYTES :][: len(MAGIC)] for location in SUPERBLOCK_LOCATIONS
        ):
            raise Damaged("the disk held a volume, but both superblocks are damaged")
        content = "data that is not a volume" if any(head) else "nothing"
        raise ForeignContent(f"the disk holds {content}; format it before mounting")
    newest = max(intact, key=lambda copy: copy.generation)
    if newest.blocks > blocks:
        raise DiskTooSmall(
            f"the volume has {newest.blocks} blocks, but its disk has only {blocks}: restore the "
            "disk to its original size"
        )
    if (
        newest.journal_blocks < JOURNAL_BLOCKS_MIN
        or not newest.slot_blocks
        or newest.data.blocks < 0
    ):
        raise Damaged(
            f"the superblock describes an invalid layout: {newest.journal_blocks} blocks per "
            f"journal and {newest.slot_blocks} per checkpoint, of {newest.blocks} in total"
        )
    return newest


def refuse_if_deposed(superblock: Superblock, epoch: int) -> None:
    if superblock.epoch > epoch:
        raise Deposed(
            f"stale epoch {epoch}: the disk was mounted at epoch {superblock.epoch} and has a "
            "newer owner"
        )


def with_epoch(superblock: Superblock, epoch: int) -> Superblock:
    return replace(superblock, epoch=epoch, generation=superblock.generation + 1, clean_at=None)
