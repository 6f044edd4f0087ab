"""The disk writes that the owner must complete before it acknowledges a change."""

from dataclasses import dataclass

from agent.storage.csvfs.extents import BLOCK_BYTES, Extent


@dataclass(frozen=True, slots=True)
class Write:
    """Write `content`, a whole number of blocks, at `block`."""

    block: int
    content: bytes

    def __post_init__(self) -> None:
        assert self.content, "nothing to write"
        assert len(self.content) % BLOCK_BYTES == 0, "only whole blocks are written"


@dataclass(frozen=True, slots=True)
class Zero:
    """Make these blocks read as zeros, by writing zeros or by an UNMAP that guarantees them."""

    extent: Extent


@dataclass(frozen=True, slots=True)
class Transaction:
    """An ordered list of stages.

    Writes within a stage may reach the disk in any order, but all must be on stable storage before
    the next stage starts. A failure leaves the disk's content unknown and ends the mount: remount
    instead of retrying.
    """

    stages: tuple[tuple[Write | Zero, ...], ...] = ()

    def __bool__(self) -> bool:
        return bool(self.stages)

    def __add__(self, other: "Transaction") -> "Transaction":
        return Transaction(self.stages + other.stages)
