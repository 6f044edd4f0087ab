"""Builders for the SCSI commands that a node sends, and parsing of a unit's identity."""

from dataclasses import dataclass
from struct import Struct

from agent.storage.errors import MediumError
from protocol.scsi.capacity import Capacity
from protocol.scsi.cdbs import cdb
from protocol.scsi.commands import (
    Inquiry,
    PersistentReserveIn,
    PersistentReserveOut,
    ReadCapacity16,
    ReportLuns,
    SynchronizeCache,
    TestUnitReady,
    Unmap,
    WriteSame,
)
from protocol.scsi.errors import BadResponse
from protocol.scsi.inquiry import DESIGNATORS, LIMITS, BlockLimits, Designators, StandardInquiry
from protocol.scsi.persistent import Capabilities, InAction, Kind, OutAction, OutParameters
from protocol.scsi.unmapping import write_ranges

RESPONSE_BYTES = 4096
KEYS_BYTES = 8192

TEST_UNIT_READY = cdb(TestUnitReady())
SYNCHRONIZE = cdb(SynchronizeCache())
REPORT_LUNS = cdb(ReportLuns(RESPONSE_BYTES))
INQUIRE = cdb(Inquiry(255))
INQUIRE_IDS = cdb(Inquiry(255, DESIGNATORS))
INQUIRE_LIMITS = cdb(Inquiry(255, LIMITS))
READ_CAPACITY = cdb(ReadCapacity16())
READ_KEYS = cdb(PersistentReserveIn(InAction.READ_KEYS, KEYS_BYTES))
READ_CAPABILITIES = cdb(PersistentReserveIn(InAction.REPORT_CAPABILITIES, 255))
READ_RESERVATION = cdb(PersistentReserveIn(InAction.READ_RESERVATION, 255))

_TRANSFER = Struct(">BBQIBB")
_READ16, _WRITE16, _FUA = 0x88, 0x8A, 0x08
DISK_TYPE = 0


def read_cdb(lba: int, blocks: int) -> bytes:
    """Build a READ (16) CDB. It is packed directly, because every guest read needs one."""
    return _TRANSFER.pack(_READ16, 0, lba, blocks, 0, 0)


def write_cdb(lba: int, blocks: int, fua: bool) -> bytes:
    """Build a WRITE (16) CDB."""
    return _TRANSFER.pack(_WRITE16, _FUA if fua else 0, lba, blocks, 0, 0)


def write_same_cdb(lba: int, blocks: int) -> bytes:
    """Build a WRITE SAME (16) CDB. Without UNMAP, a thin LUN allocates the blocks."""
    return cdb(WriteSame(lba, blocks))


def unmap(lba: int, blocks: int) -> tuple[bytes, bytes]:
    """Build an UNMAP of one range. Unlike WRITE SAME, it never asks the target to write zeros."""
    data = write_ranges(((lba, blocks),))
    return cdb(Unmap(len(data))), data


def register(present: int, key: int, persists: bool) -> tuple[bytes, bytes]:
    """Build a REGISTER that replaces `present` (0 if unregistered) with `key`.

    With `persists`, the target keeps all registrations across its own restarts (APTPL).
    """
    return _reserve_out(OutAction.REGISTER, OutParameters(present, key, persists), 0)


def can_persist(capabilities: bytes) -> bool:
    try:
        return Capabilities.read(capabilities).can_persist
    except BadResponse:
        return False


def register_ignore_existing(key: int, persists: bool) -> tuple[bytes, bytes]:
    """Build a REGISTER AND IGNORE EXISTING KEY, which replaces any key on this nexus."""
    return _reserve_out(OutAction.REGISTER_AND_IGNORE, OutParameters(0, key, persists), 0)


def reserve(key: int, kind: Kind = Kind.WRITE_REGISTRANTS) -> tuple[bytes, bytes]:
    """Build a RESERVE. The default type is the one used for cluster disks."""
    return _reserve_out(OutAction.RESERVE, OutParameters(key, persists=False), kind)


def preempt(
    key: int, victim: int, abort: bool, kind: Kind = Kind.WRITE_REGISTRANTS
) -> tuple[bytes, bytes]:
    """Build a PREEMPT, or PREEMPT AND ABORT, which removes all registrations of `victim`."""
    action = OutAction.PREEMPT_AND_ABORT if abort else OutAction.PREEMPT
    return _reserve_out(action, OutParameters(key, victim, persists=False), kind)


def clear(key: int) -> tuple[bytes, bytes]:
    """Build a CLEAR, which removes all registrations and the reservation."""
    return _reserve_out(OutAction.CLEAR, OutParameters(key, persists=False), 0)


def _reserve_out(action: OutAction, parameters: OutParameters, kind: int) -> tuple[bytes, bytes]:
    data = parameters.write()
    return cdb(PersistentReserveOut(action, kind, len(data))), data


@dataclass(frozen=True, slots=True)
class Unit:
    """The identity and capacity that a logical unit reports."""

    naa: str
    product: str
    capacity: Capacity
    transfer_blocks_max: int = 0
    """The maximum transfer length in blocks; 0 means no limit."""

    write_same_blocks_max: int = 0
    unmap_blocks_max: int = 0
    """The maximum length of an UNMAP in blocks; 0 means that the unit lacks the command."""


def is_disk(inquiry: bytes) -> bool:
    """Return whether the INQUIRY data describes a disk. LUN 0 is often a controller."""
    return len(inquiry) > 0 and inquiry[0] == DISK_TYPE


def parse_unit(inquiry: bytes, ids: bytes, limits: bytes, capacity: bytes) -> Unit:
    """Parse a unit's INQUIRY and capacity data. Raises `MediumError` if it is malformed."""
    try:
        identity = StandardInquiry.read(inquiry)
        naa = Designators.read(ids).naa
        block_limits = BlockLimits.read(limits) if limits else BlockLimits()
        return Unit(
            naa=naa,
            product=f"{identity.vendor} {identity.product}",
            capacity=Capacity.read16(capacity),
            transfer_blocks_max=block_limits.transfer_max,
            write_same_blocks_max=block_limits.write_same_max,
            unmap_blocks_max=block_limits.unmap_max,
        )
    except BadResponse as error:
        raise MediumError(error.message) from None
