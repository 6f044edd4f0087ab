"""Initiator and target names (RFC 7143 section 4.2.7), and the LUN field of headers."""

import re

from protocol.iscsi.errors import BadName
from protocol.scsi.capacity import read_lun, write_lun

NAME_BYTES_MAX = 223
_IQN = re.compile(r"iqn\.\d{4}-(0[1-9]|1[0-2])\.[a-z0-9][a-z0-9.\-]*(:[^\s\x00-\x1f=,]+)?")
_EUI = re.compile(r"eui\.[0-9A-Fa-f]{16}")
_NAA = re.compile(r"naa\.([0-9A-Fa-f]{16}|[0-9A-Fa-f]{32})")


def normalize_name(name: str) -> str:
    """Validate a name and return it in lower case for comparison. Raises `BadName`."""
    if len(name.encode()) > NAME_BYTES_MAX:
        raise BadName(f"iSCSI name is longer than {NAME_BYTES_MAX} bytes: {name[:40]!r}...")
    lower = name.lower()
    if not (_IQN.fullmatch(lower) or _EUI.fullmatch(lower) or _NAA.fullmatch(lower)):
        raise BadName(
            f"invalid iSCSI name {name!r}: expected iqn.YYYY-MM.DOMAIN:NAME, eui.HEX or naa.HEX"
        )
    return lower


def lun_field(lun: int) -> int:
    """Encode a LUN as the 8-byte header field, as an integer."""
    return int.from_bytes(write_lun(lun), "big")


def lun_number(field: int) -> int | None:
    """Decode a header's LUN field. Return None for an unsupported addressing method."""
    return read_lun(field.to_bytes(8, "big"))
