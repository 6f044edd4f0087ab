"""Tags for the frames of one authenticated connection."""

import hmac
import itertools
from collections.abc import Sequence

from protocol.auth.secret import TAG_BYTES
from protocol.errors import BadFrame

Buffer = bytes | bytearray | memoryview

GMAC_BYTES_MIN = 32 << 10
"""Payloads from this size are tagged with AES-GMAC: it costs more per frame, but less per byte."""


class _Direction:
    def __init__(self, key: bytes) -> None:
        self._keyed = hmac.new(key, digestmod="sha256")
        # No frame's tag can reveal this key: its HMAC input starts with an 8-byte number.
        self._gmac_key = hmac.digest(key, b"gmac", "sha256")
        self._numbers = itertools.count()

    def next_tag(self, frame: Buffer, payload: Sequence[Buffer]) -> bytes:
        number = next(self._numbers)
        if payload and sum(memoryview(part).nbytes for part in payload) >= GMAC_BYTES_MIN:
            return _gmac(self._gmac_key, number, (frame, *payload))
        mac = self._keyed.copy()
        mac.update(number.to_bytes(8, "big"))
        mac.update(frame)
        for part in payload:
            mac.update(part)
        return mac.digest()[:TAG_BYTES]


def _gmac(key: bytes, nonce: int, parts: Sequence[Buffer]) -> bytes:
    # Imported here, because it takes 8 MiB and only agents with redirected I/O need it.
    from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

    context = Cipher(algorithms.AES(key), modes.GCM(nonce.to_bytes(12, "big"))).encryptor()
    for part in parts:
        context.authenticate_additional_data(memoryview(part).cast("B"))
    context.finalize()
    return context.tag[:TAG_BYTES]


class Session:
    """One end's keys. A tag covers the frame, its payload and its position in the stream.

    Each connection and direction has its own key, so a frame is valid in exactly one place. Frames
    must be sealed in the order in which they are written, and verified in the order of arrival.
    """

    def __init__(self, send_key: bytes, receive_key: bytes) -> None:
        self._sent = _Direction(send_key)
        self._received = _Direction(receive_key)

    def seal(self, frame: bytes, payload: Sequence[Buffer] = ()) -> bytes:
        """Return `frame`, which includes its length prefix, followed by its tag."""
        return frame + self._sent.next_tag(frame, payload)

    def verify(self, sealed: Buffer, payload: Sequence[Buffer] = ()) -> None:
        """Check a frame that is followed by its tag. Raises `BadFrame`."""
        expected = self._received.next_tag(sealed[:-TAG_BYTES], payload)
        if not hmac.compare_digest(expected, sealed[-TAG_BYTES:]):
            raise BadFrame("a frame failed authentication: it was altered, replayed or reordered")
