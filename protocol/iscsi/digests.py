"""CRC32C digests in wire format (RFC 7143 section 13.1): four bytes, little-endian."""

from collections.abc import Sequence
from typing import TypeAlias

from crc32c import crc32c

Buffer: TypeAlias = bytes | bytearray | memoryview

DIGEST_BYTES = 4


def compute_digest(*buffers: Buffer) -> bytes:
    """Return the digest of the concatenated buffers."""
    value = 0
    for buffer in buffers:
        value = crc32c(buffer, value)
    return value.to_bytes(DIGEST_BYTES, "little")


def digest_matches(digest: Buffer, buffers: Sequence[Buffer]) -> bool:
    return bytes(digest) == compute_digest(*buffers)
