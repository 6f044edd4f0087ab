"""Validation's disk tests, as SCSI exchanges: reservations, and rewriting blocks in place.

No test changes the disk's content. Rewriting is safe because the reservation is WRITE EXCLUSIVE:
nobody else can change a block between the holder's read and its write, and a node that has lost the
reservation is refused.
"""

from dataclasses import dataclass

import xxhash

from agent.storage.errors import MediumError
from agent.storage.iscsi import commands
from agent.storage.iscsi.exchange import Ask, Talk, asked
from protocol.disks import VALIDATION_KEY
from protocol.messages.validations import Deed, DiskSaid
from protocol.scsi.cdbs import cdb
from protocol.scsi.commands import Inquiry
from protocol.scsi.errors import BadResponse
from protocol.scsi.inquiry import SERIAL, SerialNumber
from protocol.scsi.persistent import Keys, Kind

INQUIRE_SERIAL = cdb(Inquiry(255, SERIAL))
PLACES = 8
PIECE_BYTES = 4096


@dataclass(frozen=True, slots=True)
class Said:
    """The result of a disk operation. `digest` is the hash of the data read, if any."""

    said: DiskSaid
    digest: bytes = b""


DONE, CONFLICT = Said(DiskSaid.DONE), Said(DiskSaid.CONFLICT)


def deed(what: Deed, key: int, victim: int, block_bytes: int, blocks: int) -> Talk[Said]:
    """Return the exchange for one operation with `key`. It raises `DiskError` on failure."""
    match what:
        case Deed.CLEAN:
            return clean(key)
        case Deed.REGISTER:
            return _one(commands.register_anyhow(key, persists=False))
        case Deed.RESERVE:
            return _one(commands.reserve(key, Kind.WRITE_EXCLUSIVE))
        case Deed.PREEMPT:
            return _one(commands.preempt(key, victim, True, Kind.WRITE_EXCLUSIVE))
        case Deed.LEAVE:  # unregistering also releases the reservation
            return _one(commands.register_anyhow(0, persists=False))
        case Deed.REWRITE:
            return rewrite(block_bytes, blocks)


def _one(request: tuple[bytes, bytes]) -> Talk[Said]:
    return CONFLICT if (yield from asked(Ask(*request))) is None else DONE


def clean(key: int) -> Talk[Said]:
    """Remove keys left by unfinished validations, unless other keys are registered too."""
    found = yield from keys()
    if not found:
        return DONE
    if any(not is_of_validation(one) for one in found):
        return CONFLICT
    yield from _one(commands.register_anyhow(key, persists=False))
    return (yield from _one(commands.clear(key)))


def keys() -> Talk[tuple[int, ...]]:
    """Read all keys that are registered with the disk."""
    data = yield from asked(Ask(commands.READ_KEYS, b"", commands.KEYS_BYTES))
    try:
        return Keys.read(data or b"").keys
    except BadResponse as error:
        raise MediumError(error.message) from None


def is_of_validation(key: int) -> bool:
    return key.to_bytes(8, "big").startswith(VALIDATION_KEY)


def serial() -> Talk[str]:
    """Read the serial number (VPD page 80h), or an empty string if the disk has none."""
    data = yield from asked(Ask(INQUIRE_SERIAL, b"", 255))
    try:
        return SerialNumber.read(data or b"").serial
    except BadResponse:
        return ""


def places(block_bytes: int, blocks: int) -> list[int]:
    """Return the LBAs to test, evenly spaced from the start of the disk to its end."""
    last = blocks - _piece_blocks(block_bytes)
    return sorted({last * number // (PLACES - 1) for number in range(PLACES)}) if last >= 0 else []


def _piece_blocks(block_bytes: int) -> int:
    return max(1, PIECE_BYTES // block_bytes)


def rewrite(block_bytes: int, blocks: int) -> Talk[Said]:
    """Read sample blocks, write them back unchanged, and return their hash."""
    digest, count = xxhash.xxh64(), _piece_blocks(block_bytes)
    for lba in places(block_bytes, blocks):
        data = yield from asked(Ask(commands.read_cdb(lba, count), b"", count * block_bytes))
        if data is None:
            return CONFLICT
        if len(data) != count * block_bytes:
            raise MediumError(f"received {len(data)} bytes, expected {count * block_bytes}")
        written = yield from asked(Ask(commands.write_cdb(lba, count, fua=True), data))
        if written is None:
            return CONFLICT
        digest.update(data)
    return Said(DiskSaid.DONE, digest.digest())
