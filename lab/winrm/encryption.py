"""The MIME framing of a message that is encrypted with the connection's NTLM session key."""

import re

from lab.winrm.faults import malformed

PROTOCOL = "application/HTTP-SPNEGO-session-encrypted"
CONTENT_TYPE = f'multipart/encrypted;protocol="{PROTOCOL}";boundary="Encrypted Boundary"'
FRAMING_BYTES_MAX = 1024

_BOUNDARY = b"--Encrypted Boundary"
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


def frame(signature: bytes, ciphertext: bytes) -> bytes:
    """Return the HTTP body. NTLM does not pad, so the ciphertext has the message's length."""
    original = f"type=application/soap+xml;charset=UTF-8;Length={len(ciphertext)}"
    return b"".join(
        (
            _BOUNDARY,
            f"\r\n\tContent-Type: {PROTOCOL}\r\n\tOriginalContent: {original}\r\n".encode(),
            _BOUNDARY,
            b"\r\n\tContent-Type: application/octet-stream\r\n",
            len(signature).to_bytes(4, "little"),
            signature,
            ciphertext,
            _BOUNDARY,
            b"--\r\n",
        )
    )
