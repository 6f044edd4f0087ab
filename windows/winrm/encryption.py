"""The MIME framing of a message that is encrypted with the connection's NTLM or CredSSP keys."""

import re
from collections.abc import Sequence

from windows.winrm.faults import malformed

PROTOCOL = "application/HTTP-SPNEGO-session-encrypted"
CONTENT_TYPE = f'multipart/encrypted;protocol="{PROTOCOL}";boundary="Encrypted Boundary"'
FRAMING_BYTES_MAX = 1024

CREDSSP_PROTOCOL = "application/HTTP-CredSSP-session-encrypted"
CREDSSP_PART_BYTES = 16384
"""CredSSP sends each TLS record as a part of its own."""

ONE_PART, SEVERAL_PARTS = MEDIA_TYPES = "multipart/encrypted", "multipart/x-multi-encrypted"

_BOUNDARY = b"--Encrypted Boundary"
_END = _BOUNDARY + b"--\r\n"
_PREAMBLE = re.compile(rb"Length=(\d{1,9})\r\n.*?application/octet-stream\r\n", re.DOTALL)


def unframe(body: bytes) -> tuple[bytes, bytes]:
    """Return the signature and the ciphertext. Raises WsmanFault if the framing is invalid."""
    preamble = _PREAMBLE.search(body, 0, FRAMING_BYTES_MAX)
    if preamble is None:
        raise malformed("the encrypted message has no OriginalContent length or no data part")
    signature_at = preamble.end() + 4
    data_at = signature_at + int.from_bytes(body[preamble.end() : signature_at], "little")
    end = data_at + int(preamble[1])
    if not body[end:].lstrip(b"\r\n").startswith(_BOUNDARY):
        raise malformed("the encrypted message does not have the length that it declares")
    return body[signature_at:data_at], body[data_at:end]


def unframe_credssp(body: bytes) -> bytes:
    """Return the TLS records of all parts. They say their own lengths."""
    sections = body.split(_BOUNDARY)[2::2]
    records = [section.partition(b"application/octet-stream\r\n")[2][4:] for section in sections]
    if not records or not all(records):
        raise malformed("the encrypted message has no data part")
    return b"".join(records)


def frame(signature: bytes, ciphertext: bytes) -> bytes:
    """Return the HTTP body. NTLM does not pad, so the ciphertext has the message's length."""
    return part(PROTOCOL, len(ciphertext), signature, ciphertext) + _END


def frame_credssp(parts: Sequence[bytes]) -> tuple[bytes, str]:
    """Return the HTTP body and its content type."""
    media_type = SEVERAL_PARTS if len(parts) > 1 else ONE_PART
    content_type = f'{media_type};protocol="{CREDSSP_PROTOCOL}";boundary="Encrypted Boundary"'
    return b"".join(parts) + _END, content_type


def part(protocol: str, message_bytes: int, signature: bytes, ciphertext: bytes) -> bytes:
    """Return the two MIME sections that describe and hold one piece of a message."""
    original = f"type=application/soap+xml;charset=UTF-8;Length={message_bytes}"
    return b"".join(
        (
            _BOUNDARY,
            f"\r\n\tContent-Type: {protocol}\r\n\tOriginalContent: {original}\r\n".encode(),
            _BOUNDARY,
            b"\r\n\tContent-Type: application/octet-stream\r\n",
            len(signature).to_bytes(4, "little"),
            signature,
            ciphertext,
        )
    )


def body_bytes_max(message_bytes: int) -> int:
    """Return how large a message of this size can be once it is encrypted and framed."""
    return message_bytes + FRAMING_BYTES_MAX * (1 + message_bytes // CREDSSP_PART_BYTES)
