"""The SCSI commands that a cluster disk supports, as dataclasses."""

import enum
from dataclasses import dataclass

from protocol.scsi.persistent import OUT_BYTES, InAction, OutAction


@dataclass(frozen=True, slots=True)
class TestUnitReady:
    """Check that the unit is ready. Also used to collect unit attentions."""

    __test__ = False


@dataclass(frozen=True, slots=True)
class RequestSense:
    """Fetch the pending unit attention as data instead of as a failure."""

    allocation_bytes: int = 252
    descriptor: bool = False


@dataclass(frozen=True, slots=True)
class Inquiry:
    """Fetch the standard inquiry data, or a vital product data page if `page` is set."""

    allocation_bytes: int = 255
    page: int | None = None


@dataclass(frozen=True, slots=True)
class ReportLuns:
    """List the target's logical units."""

    allocation_bytes: int = 4096
    select: int = 0


@dataclass(frozen=True, slots=True)
class ReadCapacity10:
    """Fetch the unit's size with a 32-bit LBA."""


@dataclass(frozen=True, slots=True)
class ReadCapacity16:
    """Fetch the unit's size with a 64-bit LBA, and its thin provisioning flags."""

    allocation_bytes: int = 32


@dataclass(frozen=True, slots=True)
class Read:
    """Read `blocks` from `lba`. `form` is the CDB length: 6, 10, 12 or 16 bytes."""

    lba: int
    blocks: int
    fua: bool = False
    dpo: bool = False
    form: int = 16


@dataclass(frozen=True, slots=True)
class Write:
    """Write `blocks` at `lba`. With `fua`, they reach stable storage before the response."""

    lba: int
    blocks: int
    fua: bool = False
    dpo: bool = False
    form: int = 16


@dataclass(frozen=True, slots=True)
class WriteVerified:
    """Write blocks and read them back before the response."""

    lba: int
    blocks: int
    byte_check: int = 0
    dpo: bool = False
    form: int = 16


@dataclass(frozen=True, slots=True)
class WriteSame:
    """Fill a range with one block, or deallocate it if `unmap`. Zero `blocks` means to the end."""

    lba: int
    blocks: int
    unmap: bool = False
    anchor: bool = False
    no_data: bool = False
    form: int = 16


@dataclass(frozen=True, slots=True)
class Verify:
    """Check that the blocks are readable and, with `byte_check`, that they match the data sent."""

    lba: int
    blocks: int
    byte_check: int = 0
    dpo: bool = False
    form: int = 16


@dataclass(frozen=True, slots=True)
class SynchronizeCache:
    """Flush the range to stable storage before the response. Zero `blocks` means all."""

    lba: int = 0
    blocks: int = 0
    immediate: bool = False
    form: int = 10


@dataclass(frozen=True, slots=True)
class Unmap:
    """Deallocate the block ranges in the parameter list."""

    parameter_bytes: int
    anchor: bool = False


class PageControl(enum.IntEnum):
    """Selects which values of a mode page to return."""

    CURRENT = 0
    CHANGEABLE = 1
    DEFAULT = 2
    SAVED = 3


@dataclass(frozen=True, slots=True)
class ModeSense:
    """Fetch mode pages. `form` is the CDB length: 6 or 10."""

    page: int
    allocation_bytes: int = 255
    subpage: int = 0
    control: PageControl = PageControl.CURRENT
    no_block_descriptors: bool = False
    form: int = 6


@dataclass(frozen=True, slots=True)
class StartStopUnit:
    """Spin a disk up or down. Has no effect on a file-backed unit."""

    start: bool = True
    load_eject: bool = False
    immediate: bool = False
    power_condition: int = 0


@dataclass(frozen=True, slots=True)
class PersistentReserveIn:
    """Fetch the keys, the reservation, the capabilities or the full status."""

    action: InAction
    allocation_bytes: int = 8192


@dataclass(frozen=True, slots=True)
class PersistentReserveOut:
    """Register, reserve, release, preempt or clear. `kind` is the reservation type."""

    action: OutAction
    kind: int = 0
    parameter_bytes: int = OUT_BYTES
    scope: int = 0


Command = (
    TestUnitReady
    | RequestSense
    | Inquiry
    | ReportLuns
    | ReadCapacity10
    | ReadCapacity16
    | Read
    | Write
    | WriteVerified
    | WriteSame
    | Verify
    | SynchronizeCache
    | Unmap
    | ModeSense
    | StartStopUnit
    | PersistentReserveIn
    | PersistentReserveOut
)


def data_out_bytes(command: Command, block_bytes: int) -> int:
    """Return the number of data bytes that the initiator sends with the command."""
    match command:
        case Write(blocks=blocks) | WriteVerified(blocks=blocks):
            return blocks * block_bytes
        case WriteSame(no_data=no_data):
            return 0 if no_data else block_bytes
        case Verify(byte_check=1, blocks=blocks):
            return blocks * block_bytes
        case Verify(byte_check=3, blocks=blocks):
            return block_bytes if blocks else 0
        case Unmap(parameter_bytes=length) | PersistentReserveOut(parameter_bytes=length):
            return length
    return 0
