"""A disk witness of a newer format is refused, not treated as torn and overwritten."""

import pytest

from agent.storage.witness_signature import SLOT_BYTES
from agent.witness.lun_layout import CopyHeader, encode_slot, newest_version, parse_copy_header
from protocol.errors import NotReady


def with_format_2(content: bytes) -> bytes:
    return content[:8] + (2).to_bytes(4, "big") + content[12:]


def test_newer_record_is_refused_although_the_other_slot_is_readable():
    older = encode_slot(2, b"old").ljust(SLOT_BYTES, b"\0")
    newer = with_format_2(encode_slot(3, b"new")).ljust(SLOT_BYTES, b"\0")

    with pytest.raises(NotReady, match="disk witness has format version 2"):
        newest_version(older + newer)


def test_newer_copy_header_is_refused():
    with pytest.raises(NotReady, match="disk witness has format version 2"):
        parse_copy_header(with_format_2(CopyHeader(1, 2, 3, 4).encode(512)))
