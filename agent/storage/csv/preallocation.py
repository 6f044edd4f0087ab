"""Preallocation: how much of a file the owner is asked to convert before a first write.

The window grows exponentially ahead of a sequential writer. For other writers it covers only the
MiBs that they touch.
"""

from dataclasses import dataclass, field

CONVERT_UNIT_BYTES = 1024 * 1024
"""The unit in which the owner converts unwritten blocks."""

AHEAD_BYTES_MAX = 16 * CONVERT_UNIT_BYTES


@dataclass(slots=True)
class Preallocator:
    """The preallocation state of one open file."""

    pending: list[tuple[int, int]] = field(default_factory=list)
    """The (start, end) byte ranges of unanswered requests to the owner."""

    last_end: int = 0
    """The file offset at which the newest request ended."""

    ahead_bytes: int = 0

    def covers(self, offset: int, length_bytes: int) -> bool:
        """Return whether one pending request covers the whole range."""
        return any(low <= offset and offset + length_bytes <= high for low, high in self.pending)

    def start(self, offset: int, length_bytes: int, size_bytes: int) -> tuple[int, int]:
        """Start a request and return its byte range. Call `finish` afterwards, even on failure."""
        low = offset // CONVERT_UNIT_BYTES * CONVERT_UNIT_BYTES
        high = -(-(offset + length_bytes) // CONVERT_UNIT_BYTES) * CONVERT_UNIT_BYTES
        if self.last_end and low == self.last_end:
            self.ahead_bytes = min(max(2 * self.ahead_bytes, CONVERT_UNIT_BYTES), AHEAD_BYTES_MAX)
        else:
            self.ahead_bytes = 0
        self.last_end = high + self.ahead_bytes
        byte_range = low, min(self.last_end, size_bytes)
        self.pending.append(byte_range)
        return byte_range

    def finish(self, byte_range: tuple[int, int]) -> None:
        self.pending.remove(byte_range)
