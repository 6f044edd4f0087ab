"""Preallocation: how much of a file the owner is asked to convert before a first write.

The window grows exponentially ahead of a sequential writer. For other writers it covers only the
MiBs that they touch.
"""

from dataclasses import dataclass, field

PIECE_BYTES = 1024 * 1024
"""The unit in which the owner converts unwritten blocks."""

AHEAD_BYTES_MAX = 16 * PIECE_BYTES


@dataclass(slots=True)
class Preparing:
    """The preallocation state of one open file."""

    asked: list[tuple[int, int]] = field(default_factory=list)
    """The (start, end) byte ranges of unanswered requests to the owner."""

    until: int = 0
    """The file offset at which the newest request ended."""

    ahead_bytes: int = 0

    def covers(self, offset: int, length_bytes: int) -> bool:
        """Return whether one pending request covers the whole range."""
        return any(low <= offset and offset + length_bytes <= high for low, high in self.asked)

    def ask(self, offset: int, length_bytes: int, size_bytes: int) -> tuple[int, int]:
        """Start a request and return its byte range. Call `finish` afterwards, even on failure."""
        low = offset // PIECE_BYTES * PIECE_BYTES
        high = -(-(offset + length_bytes) // PIECE_BYTES) * PIECE_BYTES
        if self.until and low == self.until:
            self.ahead_bytes = min(max(2 * self.ahead_bytes, PIECE_BYTES), AHEAD_BYTES_MAX)
        else:
            self.ahead_bytes = 0
        self.until = high + self.ahead_bytes
        found = low, min(self.until, size_bytes)
        self.asked.append(found)
        return found

    def answered(self, asked: tuple[int, int]) -> None:
        self.asked.remove(asked)
