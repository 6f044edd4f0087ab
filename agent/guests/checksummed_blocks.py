"""Self-verifying disk blocks, each with a type, owner, sequence number, epoch and checksum."""

from dataclasses import dataclass

import numpy as np
import xxhash

from agent.guests.disk_queue import Bytes
from agent.guests.pages import MASK, Pages, splitmix64

# Word offsets in a block. The last word is the checksum of all the others.
_KIND, _OWNER, _SEQUENCE, _EPOCH, _LINK = range(5)
_HEAD_WORDS = 5

ENTRY = 0x6C65_6467_6572_3031
RECORD = 0x6461_7461_6261_7365


@dataclass(frozen=True, slots=True)
class BlockHeader:
    """The header of a valid block. `link` is the previous entry's checksum, or a page number."""

    owner: int
    sequence: int
    epoch: int
    link: int
    checksum: int


def write_block(block: Bytes, kind: int, owner: int, sequence: int, epoch: int, link: int) -> int:
    """Fill `block` with a header and content derived from it, and return the checksum."""
    words: Pages = block.view(np.uint64)
    words[:_HEAD_WORDS] = np.array((kind, owner, sequence, epoch, link), np.uint64)
    words[_HEAD_WORDS:-1] = splitmix64(
        (owner ^ sequence * 0x9E37) & MASK, len(words) - _HEAD_WORDS - 1
    )
    checksum = xxhash.xxh64_intdigest(words[:-1].data)
    words[-1] = checksum
    return checksum


def parse_block(block: Bytes, kind: int) -> BlockHeader | None:
    """Return the header, or None if the block is of another kind or fails its checksum."""
    words: Pages = block.view(np.uint64)
    if int(words[_KIND]) != kind:
        return None
    checksum = int(words[-1])
    if checksum != xxhash.xxh64_intdigest(words[:-1].data):
        return None
    _, owner, sequence, epoch, link = words[:_HEAD_WORDS].tolist()
    return BlockHeader(owner, sequence, epoch, link, checksum)


def is_blank(block: Bytes) -> bool:
    return not block.any()


def is_foreign(block: Bytes, kind: int, owner: int) -> bool:
    """Return whether another guest or workload began this block. It may have left it torn."""
    words: Pages = block.view(np.uint64)
    its_kind = int(words[_KIND])
    return its_kind in (ENTRY, RECORD) and (its_kind, int(words[_OWNER])) != (kind, owner)
