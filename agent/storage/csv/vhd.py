"""The footer of a fixed-size VHD: the last 512 bytes of the file, after the data."""

import struct
from dataclasses import dataclass

from agent.storage.errors import BadRange, Damaged

FOOTER_BYTES = 512
SECTOR_BYTES = 512
COOKIE = b"conectix"
CREATOR = b"win "
"""Hyper-V's creator code, which tells readers that the size field is exact.

For a creator that it does not know, QEMU 7.2 takes the size from the geometry, which is rounded
down, and drops the end of the disk.
"""

FIXED = 2
EPOCH_S = 946_684_800
"""VHD timestamps count seconds from 2000-01-01 UTC."""

SIZE_BYTES_MAX = 2040 << 30
"""Hyper-V's size limit for the VHD format."""

_FOOTER = struct.Struct(">8sIIQI4sI4sQQHBBII16sB")
_CHECKSUM_AT = 64


@dataclass(frozen=True, slots=True)
class VhdFooter:
    size_bytes: int
    uuid: bytes
    created_s: int
    cylinders: int
    heads: int
    sectors: int


def geometry(size_bytes: int) -> tuple[int, int, int]:
    """Return cylinders, heads and sectors per the VHD specification, rounded down."""
    total = min(size_bytes // SECTOR_BYTES, 65535 * 16 * 255)
    if total >= 65535 * 16 * 63:
        sectors, heads = 255, 16
        return total // sectors // heads, heads, sectors
    sectors = 17
    tracks = total // sectors
    heads = max(4, (tracks + 1023) // 1024)
    if tracks >= heads * 1024 or heads > 16:
        sectors, heads = 31, 16
        tracks = total // sectors
    if tracks >= heads * 1024:
        sectors, heads = 63, 16
        tracks = total // sectors
    return tracks // heads, heads, sectors


def build_footer(size_bytes: int, uuid: bytes, created_s: float) -> bytes:
    """Build the footer for a disk of `size_bytes`. The file is 512 bytes longer than that."""
    if size_bytes <= 0 or size_bytes % SECTOR_BYTES or size_bytes > SIZE_BYTES_MAX:
        raise BadRange(
            f"invalid virtual disk size {size_bytes}: expected a positive multiple of "
            f"{SECTOR_BYTES} bytes, at most {SIZE_BYTES_MAX}"
        )
    content = bytearray(
        _FOOTER.pack(
            COOKIE,
            2,
            0x00010000,
            0xFFFFFFFFFFFFFFFF,
            max(0, min(int(created_s) - EPOCH_S, 0xFFFFFFFF)),
            CREATOR,
            0x00010000,
            b"Wi2k",
            size_bytes,
            size_bytes,
            *geometry(size_bytes),
            FIXED,
            0,
            uuid,
            0,
        ).ljust(FOOTER_BYTES, b"\0")
    )
    struct.pack_into(">I", content, _CHECKSUM_AT, _checksum(content))
    return bytes(content)


def parse_footer(content: bytes) -> VhdFooter:
    """Parse a footer. Raises `Damaged` unless it is an intact footer of a fixed-size VHD."""
    if len(content) != FOOTER_BYTES or not content.startswith(COOKIE):
        raise Damaged("the file does not end with a VHD footer")
    fields = _FOOTER.unpack_from(content)
    _, _, _, _, created, _, _, _, _, size_bytes, *shape, kind, checksum, uuid, _ = fields
    if checksum != _checksum(content):
        raise Damaged("the VHD footer is damaged: checksum mismatch")
    if kind != FIXED:
        raise Damaged(f"the VHD has disk type {kind}; only fixed-size disks (type 2) are supported")
    cylinders, heads, sectors = shape
    return VhdFooter(size_bytes, uuid, created + EPOCH_S, cylinders, heads, sectors)


def _checksum(content: bytes | bytearray) -> int:
    """Return the one's complement of the sum of all bytes outside the checksum field."""
    own = sum(content[_CHECKSUM_AT : _CHECKSUM_AT + 4])
    return ~(sum(content) - own) & 0xFFFFFFFF
