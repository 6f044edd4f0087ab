"""CHAP with MD5 (RFC 1994, RFC 7143 section 12.1.3): challenges, responses and verification."""

import base64
import binascii
import hashlib
import hmac
from dataclasses import dataclass, field

from protocol.iscsi.errors import BadChap, BadText
from protocol.iscsi.text import read_number

ALGORITHM = "5"
CHALLENGE_BYTES = 16
CHALLENGE_BYTES_MAX = 1024
SECRET_BYTES_MIN = 12


@dataclass(frozen=True, slots=True)
class Credentials:
    """A CHAP name and shared secret. The secret is left out of the repr."""

    name: str
    secret: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Challenge:
    """A CHAP challenge: the identifier and value that the peer must hash with its secret."""

    identifier: int
    value: bytes

    def pairs(self) -> list[tuple[str, str]]:
        return [("CHAP_I", str(self.identifier)), ("CHAP_C", hexadecimal(self.value))]


def hexadecimal(value: bytes) -> str:
    return "0x" + value.hex()


def read_binary(key: str, text: str, max_bytes: int) -> bytes:
    """Decode a binary value, given as 0x and hex or as 0b and base64. Raises `BadChap`."""
    try:
        if text[:2] in ("0x", "0X"):
            digits = text[2:]
            value = bytes.fromhex(digits if len(digits) % 2 == 0 else "0" + digits)
        elif text[:2] in ("0b", "0B"):
            value = base64.b64decode(text[2:], validate=True)
        else:
            raise ValueError(text)
    except (ValueError, binascii.Error):
        raise BadChap(f"{key} is neither 0x and hexadecimal digits nor 0b and base64") from None
    if not 0 < len(value) <= max_bytes:
        raise BadChap(f"{key} has {len(value)} bytes, expected 1 to {max_bytes}")
    return value


def read_challenge(pairs: dict[str, str]) -> Challenge:
    """Parse the challenge in CHAP_I and CHAP_C. Raises `BadChap`."""
    text = pairs.get("CHAP_I", "")
    try:
        number = read_number("CHAP_I", text, 0, 255)
    except BadText:
        raise BadChap(f"CHAP_I={text[:40]!r} is not a number from 0 to 255") from None
    return Challenge(number, read_binary("CHAP_C", pairs.get("CHAP_C", ""), CHALLENGE_BYTES_MAX))


def compute_response(challenge: Challenge, secret: bytes) -> bytes:
    """Compute the CHAP response to `challenge`."""
    payload = bytes([challenge.identifier]) + secret + challenge.value
    return hashlib.md5(payload, usedforsecurity=False).digest()


def prove(challenge: Challenge, credentials: Credentials) -> list[tuple[str, str]]:
    """Return the CHAP_N and CHAP_R pairs that answer `challenge`."""
    return [
        ("CHAP_N", credentials.name),
        ("CHAP_R", hexadecimal(compute_response(challenge, credentials.secret))),
    ]


def check(challenge: Challenge, wanted: Credentials, pairs: dict[str, str]) -> None:
    """Raise `BadChap` unless the peer's name and response match. Compares both in constant time."""
    response = read_binary("CHAP_R", pairs.get("CHAP_R", ""), 16)
    right_response = hmac.compare_digest(response, compute_response(challenge, wanted.secret))
    right_name = hmac.compare_digest(pairs.get("CHAP_N", "").encode(), wanted.name.encode())
    if not (right_response and right_name):
        raise BadChap("the peer's CHAP name or secret is wrong")
