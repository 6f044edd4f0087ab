"""Splits a byte stream into length-prefixed messages. Performs no I/O."""

from protocol.auth.secret import TAG_BYTES
from protocol.auth.session import Session
from protocol.codec import FRAME_BYTES_MAX, LENGTH, decode
from protocol.errors import FrameTooBig, FrameTruncated, ProtocolError
from protocol.messages import Message
from protocol.units import plural

__all__ = ["FRAME_BYTES_MAX", "FrameReader"]


class FrameReader:
    """An incremental frame parser.

    Messages that precede a protocol error are returned first, even if they arrived in the same
    chunk. The error is raised by the next call and by every later one, because frame boundaries
    cannot be recovered. With a `session`, each frame is followed by a tag, which is verified first.
    """

    def __init__(self, limit: int = FRAME_BYTES_MAX, session: Session | None = None) -> None:
        self._session = session
        self.limit = limit
        self.error: ProtocolError | None = None
        self._buffer = bytearray()

    def feed(self, data: bytes | bytearray | memoryview) -> list[Message]:
        """Return the messages that `data` completes, or raise a pending error if there are none."""
        messages: list[Message] = []
        if self.error is None:
            self._buffer += data
            self._parse_frames(messages)
        if self.error is not None and not messages:
            raise self.error
        return messages

    def end(self) -> None:
        """Signal the end of the stream. Raises `FrameTruncated` if it ends inside a frame."""
        if self._buffer and self.error is None:
            self.error = FrameTruncated(
                f"the stream ends {plural(len(self._buffer), 'byte')} into a frame"
            )
        if self.error is not None:
            raise self.error

    def _parse_frames(self, messages: list[Message]) -> None:
        buffer, start = self._buffer, 0
        tag_bytes = 0 if self._session is None else TAG_BYTES
        try:
            while len(buffer) - start >= LENGTH.size:
                (size,) = LENGTH.unpack_from(buffer, start)
                if size > self.limit:  # reject at once; do not buffer an oversized frame
                    raise FrameTooBig(f"frame of {size} bytes exceeds the limit of {self.limit}")
                end = start + LENGTH.size + size
                if len(buffer) < end + tag_bytes:
                    break
                if self._session is not None:
                    self._session.verify(buffer[start : end + tag_bytes])
                messages.append(decode(bytes(buffer[start + LENGTH.size : end])))
                start = end + tag_bytes
        except ProtocolError as exc:
            self.error = exc
            start = len(buffer)  # discard the unparsable rest
        del buffer[:start]
