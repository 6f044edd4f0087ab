"""The journal: a mirrored ring of records, and checkpoints that let old records be overwritten.

Each record starts on a new block, so a torn write cannot damage an older record. It carries its
predecessor's sequence and checksum, so leftovers from an earlier lap of the ring are never mistaken
for its continuation. A record is in both mirrors before any of its changes is acknowledged; after
that, one bad block loses nothing.

There are two checkpoint slots, and the older one is overwritten. The ring is retained back to the
*older* checkpoint, so if the newer one is damaged, the older one plus the ring yields the same
state.
"""

import struct
from dataclasses import dataclass

from crc32c import crc32c

from agent.storage.csvfs.extents import BLOCK_BYTES, blocks_for
from agent.storage.csvfs.layout import Superblock
from agent.storage.csvfs.transaction import Write

RECORD, SLOT = b"HVJR", b"HVCP"
_HEADER = struct.Struct(">4sI16sQQIII")
HEADER_BYTES = _HEADER.size
_CHECKSUM_AT = HEADER_BYTES - 4

Blocks = bytes | bytearray


@dataclass(frozen=True, slots=True)
class Frame:
    """A journal record or a checkpoint.

    In a checkpoint, `sequence` and `chain` are those of the last record that it includes, and
    `position` is where the ring continues after that record.
    """

    sequence: int
    epoch: int
    chain: int
    position: int
    payload: bytes
    checksum: int = 0

    @property
    def blocks(self) -> int:
        return blocks_for(HEADER_BYTES + len(self.payload))


def encode_frame(kind: bytes, uuid: bytes, frame: Frame) -> bytes:
    """Encode a frame as whole blocks. The checksum covers the other header fields and payload."""
    header = _HEADER.pack(
        kind,
        len(frame.payload),
        uuid,
        frame.sequence,
        frame.epoch,
        frame.chain,
        frame.position,
        0,
    )[:_CHECKSUM_AT]
    checksum = crc32c(frame.payload, crc32c(header))
    content = header + checksum.to_bytes(4, "big") + frame.payload
    return content.ljust(frame.blocks * BLOCK_BYTES, b"\0")


def checkpoint_interval(superblock: Superblock) -> int:
    """Return after how many blocks of the ring a checkpoint is due."""
    return max(1, superblock.journal_blocks // 4)


def declared_sequence(uuid: bytes, first_block: Blocks) -> int:
    """Return the number of the record that this block claims to begin, or 0 for another block."""
    kind, _, frame_uuid, sequence, *_ = _HEADER.unpack_from(first_block)
    return int(sequence) if (kind, frame_uuid) == (RECORD, uuid) else 0


def declared_blocks(first_block: Blocks) -> int:
    """Return how many blocks a frame has by its header, which may be damaged or no header."""
    _, length, *_ = _HEADER.unpack_from(first_block)
    return blocks_for(HEADER_BYTES + length)


def decode_frame(kind: bytes, uuid: bytes, area: Blocks, at: int, wraps: bool) -> Frame | None:
    """Decode the frame at block `at` of `area`, or return None if there is no intact frame."""
    start = at * BLOCK_BYTES
    fields = area[start : start + HEADER_BYTES]
    if len(fields) < HEADER_BYTES or not fields.startswith(kind):
        return None
    _, length, frame_uuid, sequence, epoch, chain, position, checksum = _HEADER.unpack(fields)
    if frame_uuid != uuid or HEADER_BYTES + length > len(area):
        return None
    low, high = start + HEADER_BYTES, start + HEADER_BYTES + length
    if high > len(area) and not wraps:
        return None
    payload = bytes(area[low:high]) + bytes(area[: max(0, high - len(area))])
    if crc32c(payload, crc32c(fields[:_CHECKSUM_AT])) != checksum:
        return None
    return Frame(sequence, epoch, chain, position, payload, checksum)


class Journal:
    """Tracks where the next record and checkpoint go. It holds no metadata."""

    def __init__(
        self, superblock: Superblock, sequence: int, chain: int, position: int, since: int = 0
    ) -> None:
        """Resume after the newest record, whose number is `sequence` and checksum `chain`.

        `position` is where the next record goes. `since` is the number of ring blocks written since
        the newest checkpoint.
        """
        self._superblock = superblock
        self.sequence = sequence
        self.chain = chain
        self.position = position
        self.blocks_since_checkpoint = since
        self.slot = 0
        """The slot for the next checkpoint."""

    @property
    def ring_blocks(self) -> int:
        return self._superblock.journal_blocks

    @property
    def payload_bytes_max(self) -> int:
        """The maximum payload of one record: a quarter of the ring."""
        return max(1, self.ring_blocks // 4) * BLOCK_BYTES - HEADER_BYTES

    @property
    def checkpoint_bytes_max(self) -> int:
        return self._superblock.slot_blocks * BLOCK_BYTES - HEADER_BYTES

    @property
    def is_checkpoint_due(self) -> bool:
        """Whether a checkpoint must precede the next record.

        The threshold ensures that the records since the older checkpoint always fit in the ring.
        """
        return self.blocks_since_checkpoint >= checkpoint_interval(self._superblock)

    def record(self, payload: bytes, epoch: int) -> tuple[Write, ...]:
        """Append a record and return its writes to both mirrors."""
        assert len(payload) <= self.payload_bytes_max, "the record exceeds the maximum payload"
        frame = Frame(self.sequence + 1, epoch, self.chain, 0, payload)
        content = encode_frame(RECORD, self._superblock.uuid, frame)
        writes = self.mirror_writes(content, self.position)
        self.sequence = frame.sequence
        self.chain = int.from_bytes(content[_CHECKSUM_AT:HEADER_BYTES], "big")
        self.position = (self.position + frame.blocks) % self.ring_blocks
        self.blocks_since_checkpoint += frame.blocks
        return writes

    def mirror_writes(self, content: bytes, position: int) -> tuple[Write, ...]:
        """Return the writes that put a record in both mirrors, wrapping at the end of the ring."""
        room = (self.ring_blocks - position) * BLOCK_BYTES
        head, tail = content[:room], content[room:]
        out = []
        for start in self._superblock.journals:
            out.append(Write(start + position, head))
            if tail:
                out.append(Write(start, tail))
        return tuple(out)

    def checkpoint(self, payload: bytes, epoch: int) -> Write:
        """Return the write that replaces the older checkpoint."""
        assert len(payload) <= self.checkpoint_bytes_max, "the metadata exceeds the checkpoint slot"
        frame = Frame(self.sequence, epoch, self.chain, self.position, payload)
        write = Write(
            self._superblock.slots[self.slot], encode_frame(SLOT, self._superblock.uuid, frame)
        )
        self.slot = 1 - self.slot
        self.blocks_since_checkpoint = 0
        return write
