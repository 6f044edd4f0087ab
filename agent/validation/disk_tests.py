"""What validation tries on a disk, as talks of SCSI commands: reservations, and blocks that are
written as they are. Whatever is tried, the disk holds afterwards what it held before.

The reservation is WRITE EXCLUSIVE, so only its holder may write. That makes the rewriting safe:
what the holder has read nobody else can have changed when it writes it back, and who is not the
holder any more is refused.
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
    """What came of a deed; `digest` of what was read, where something was."""

    said: DiskSaid
    digest: bytes = b""


DONE, CONFLICT = Said(DiskSaid.DONE), Said(DiskSaid.CONFLICT)


def deed(what: Deed, key: int, victim: int, block_bytes: int, blocks: int) -> Talk[Said]:
    """Carry out one deed under `key`. Raises `DiskError` where the disk cannot."""
    match what:
        case Deed.CLEAN:
            return clean(key)
        case Deed.REGISTER:
            return _one(commands.register_anyhow(key, persists=False))
        case Deed.RESERVE:
            return _one(commands.reserve(key, Kind.WRITE_EXCLUSIVE))
        case Deed.PREEMPT:
            return _one(commands.preempt(key, victim, True, Kind.WRITE_EXCLUSIVE))
        case Deed.LEAVE:  # whoever unregisters releases what it holds
            return _one(commands.register_anyhow(0, persists=False))
        case Deed.REWRITE:
            return rewrite(block_bytes, blocks)


def _one(request: tuple[bytes, bytes]) -> Talk[Said]:
    return CONFLICT if (yield from asked(Ask(*request))) is None else DONE


def clean(key: int) -> Talk[Said]:
    """Remove the keys of validations that have not come to their end, if no others are there."""
    found = yield from keys()
    if not found:
        return DONE
    if any(not is_of_validation(one) for one in found):
        return CONFLICT
    yield from _one(commands.register_anyhow(key, persists=False))
    return (yield from _one(commands.clear(key)))


def keys() -> Talk[tuple[int, ...]]:
    """All keys that are registered with the disk."""
    data = yield from asked(Ask(commands.READ_KEYS, b"", commands.KEYS_BYTES))
    try:
        return Keys.read(data or b"").keys
    except BadResponse as error:
        raise MediumError(error.message) from None


def is_of_validation(key: int) -> bool:
    return key.to_bytes(8, "big").startswith(VALIDATION_KEY)


def serial() -> Talk[str]:
    """Page 80h of the vital product data; empty where the disk has none."""
    data = yield from asked(Ask(INQUIRE_SERIAL, b"", 255))
    try:
        return SerialNumber.read(data or b"").serial
    except BadResponse:
        return ""


def places(block_bytes: int, blocks: int) -> list[int]:
    """Where a disk is read and written: from its first block to its last, in equal steps."""
    last = blocks - _piece_blocks(block_bytes)
    return sorted({last * number // (PLACES - 1) for number in range(PLACES)}) if last >= 0 else []


def _piece_blocks(block_bytes: int) -> int:
    return max(1, PIECE_BYTES // block_bytes)


def rewrite(block_bytes: int, blocks: int) -> Talk[Said]:
    digest, count = xxhash.xxh64(), _piece_blocks(block_bytes)
    for lba in places(block_bytes, blocks):
        data = yield from asked(Ask(commands.read_cdb(lba, count), b"", count * block_bytes))
        if data is None:
            return CONFLICT
        if len(data) != count * block_bytes:
            raise MediumError(f"{len(data)} bytes came where {count * block_bytes} were asked")
        written = yield from asked(Ask(commands.write_cdb(lba, count, fua=True), data))
        if written is None:
            return CONFLICT
        digest.update(data)
    return Said(DiskSaid.DONE, digest.digest())
