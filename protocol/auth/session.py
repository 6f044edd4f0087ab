"""Tags for the frames of one authenticated connection."""

import hmac
import itertools
from collections.abc import Iterable

from protocol.auth.secret import TAG_BYTES
from protocol.errors import BadFrame

Buffer = bytes | bytearray | memoryview


class _Direction:
    def __init__(self, key: bytes) -> None:
        self._keyed = hmac.new(key, digestmod="sha256")
        self._numbers = itertools.count()

    def next_tag(self, frame: Buffer, payload: Iterable[Buffer]) -> bytes:
        mac = self._keyed.copy()
        mac.update(next(self._numbers).to_bytes(8, "big"))
        mac.update(frame)
        for part in payload:
            mac.update(part)
        return mac.digest()[:TAG_BYTES]


class Session:
    """One end's keys. A tag covers the frame, its payload and its position in the stream.

    Each connection and direction has its own key, so a frame is valid in exactly one place. Frames
    must be sealed in the order in which they are written, and verified in the order of arrival.
    """

    def __init__(self, send_key: bytes, receive_key: bytes) -> None:
        self._sent = _Direction(send_key)
        self._received = _Direction(receive_key)

    def seal(self, frame: bytes, payload: Iterable[Buffer] = ()) -> bytes:
        """Return `frame`, which includes its length prefix, followed by its tag."""
        return frame + self._sent.next_tag(frame, payload)

    def verify(self, sealed: Buffer, payload: Iterable[Buffer] = ()) -> None:
        """Check a frame that is followed by its tag. Raises `BadFrame`."""
        expected = self._received.next_tag(sealed[:-TAG_BYTES], payload)
        if not hmac.compare_digest(expected, sealed[-TAG_BYTES:]):
            raise BadFrame("a frame failed authentication: it was altered, replayed or reordered")
