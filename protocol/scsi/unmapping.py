"""The parameter list of UNMAP: the block ranges to deallocate."""

import struct

from protocol.scsi.sense import PARAMETER_LIST_LENGTH, IllegalRequest

HEAD_BYTES = 8
RANGE_BYTES = 16

Ranges = tuple[tuple[int, int], ...]
"""Pairs of first block and block count."""


def read_ranges(data: bytes) -> Ranges:
    """Decode all complete ranges. An empty list is valid."""
    if not data:
        return ()
    if len(data) < HEAD_BYTES:
        raise IllegalRequest(
            PARAMETER_LIST_LENGTH, f"The UNMAP header needs {HEAD_BYTES} bytes, not {len(data)}."
        )
    (announced,) = struct.unpack_from(">H", data, 2)
    body = data[HEAD_BYTES : HEAD_BYTES + announced]
    whole = len(body) // RANGE_BYTES * RANGE_BYTES
    return tuple(struct.iter_unpack(">QI4x", body[:whole]))


def write_ranges(ranges: Ranges) -> bytes:
    body = b"".join(struct.pack(">QI4x", lba, blocks) for lba, blocks in ranges)
    return struct.pack(">HH4x", len(body) + HEAD_BYTES - 2, len(body)) + body
