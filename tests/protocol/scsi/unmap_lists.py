"""Encodes the parameter list of UNMAP, which hvlab's initiator never sends."""

import struct

from protocol.scsi.unmapping import HEAD_BYTES, Ranges


def write_ranges(ranges: Ranges) -> bytes:
    body = b"".join(struct.pack(">QI4x", lba, blocks) for lba, blocks in ranges)
    return struct.pack(">HH4x", len(body) + HEAD_BYTES - 2, len(body)) + body
