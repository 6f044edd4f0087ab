"""The output of a command that its client has not received yet."""

from collections import deque
from dataclasses import dataclass

from windows.winrm.faults import WsmanFault

CHUNK_OVERHEAD_BYTES = 100
"""At least the size of the tags around a chunk in a response."""


@dataclass(frozen=True, slots=True)
class Batch:
    """The contents of one Receive response."""

    chunks: tuple[tuple[str, bytes], ...]
    """Stream names and data, in order."""

    exit_code: int | None
    """Set only once no output is left, because clients stop reading when they see the exit code."""


class Output:
    """A queue of chunks, followed by an exit code.

    With `divisible=False`, a chunk is never split: clients expect whole PSRP fragments.
    """

    def __init__(self, *, divisible: bool) -> None:
        self._divisible = divisible
        self._chunks = deque[tuple[str, bytes]]()
        self.buffered_bytes = 0
        self.exit_code: int | None = None
        self.fault: WsmanFault | None = None
        """What the client gets in place of the command's end."""

    @property
    def is_ready(self) -> bool:
        """Whether a Receive has something to report."""
        return bool(self._chunks) or self.exit_code is not None

    def add(self, stream: str, data: bytes) -> None:
        if data:
            self._chunks.append((stream, data))
            self.buffered_bytes += len(data)

    def take(self, encoded_bytes_max: int) -> Batch:
        """Remove as much as fits into so many bytes of XML, and at least one chunk."""
        taken: list[tuple[str, bytes]] = []
        left = encoded_bytes_max
        while self._chunks:
            stream, data = self._chunks[0]
            room = (left - CHUNK_OVERHEAD_BYTES) // 4 * 3
            if len(data) > room and self._divisible and room > 0:
                data, self._chunks[0] = data[:room], (stream, data[room:])
            elif len(data) > room and taken:
                break
            else:
                self._chunks.popleft()
            taken.append((stream, data))
            self.buffered_bytes -= len(data)
            left -= CHUNK_OVERHEAD_BYTES + (len(data) + 2) // 3 * 4
        return Batch(tuple(taken), None if self._chunks else self.exit_code)
