"""A stream for logs that never fails the program that writes to it."""

import contextlib
import io
from typing import TextIO, cast


class _LossyStream(io.TextIOBase):
    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        with contextlib.suppress(OSError):
            self._stream.write(text)
        return len(text)

    def flush(self) -> None:
        with contextlib.suppress(OSError, ValueError):  # ValueError: closed before this wrapper
            self._stream.flush()


def lossy(stream: TextIO) -> TextIO:
    """Wrap `stream` so that text is dropped while it cannot be written, as on a full disk."""
    return cast(TextIO, _LossyStream(stream))
