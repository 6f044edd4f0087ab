"""What a disk holds before anybody has mounted it, as its first and last blocks tell."""

from dataclasses import dataclass

from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.csvfs.layout import HEAD_BLOCKS, read_superblock
from agent.storage.errors import ForeignContent, NotMountable
from agent.storage.witness_signature import is_witness
from protocol.disks import DiskContent
from protocol.names import Epoch


@dataclass(frozen=True, slots=True)
class Content:
    """Of one disk; label and epoch are those of a volume of ours."""

    kind: DiskContent = DiskContent.UNKNOWN
    label: str = ""
    epoch: Epoch = Epoch(0)
    reason: str = ""

    @property
    def is_ours(self) -> bool:
        return self.kind is DiskContent.OURS

    @property
    def is_spent(self) -> bool:
        """Whether nobody has to agree to lose it: who owns a disk finds no witness in use there."""
        return self.kind is DiskContent.WITNESS


def why_unfit(block_bytes: int, blocks: int) -> str:
    """Why no volume can lie on a disk with blocks of `block_bytes` that has room for `blocks` of
    the file system; empty if one can.
    """
    if BLOCK_BYTES % block_bytes:
        return f"A disk with blocks of {block_bytes} bytes carries no volume."
    return "" if blocks > HEAD_BLOCKS else "It is too small for a volume."


def content_in(head: bytes, tail: bytes, blocks: int) -> Content:
    """`head` is the first `HEAD_BLOCKS` blocks of the file system, `tail` the last of `blocks`."""
    if not any(head) and not any(tail):
        return Content(DiskContent.BLANK)
    try:
        superblock = read_superblock(head, blocks)
    except ForeignContent as error:
        if is_witness(head):  # only now: a volume leaves a record between its superblocks
            return Content(DiskContent.WITNESS)
        return Content(DiskContent.FOREIGN, reason=error.message)
    except NotMountable as error:
        return Content(DiskContent.DAMAGED, reason=error.message)
    return Content(DiskContent.OURS, superblock.label, Epoch(superblock.epoch))
