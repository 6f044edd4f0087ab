"""Splitting and reassembly of content that is too long for one bytes field.

Parts arrive in order on one link. An out-of-sequence part discards the partial content, and the
sender must start over.
"""

from typing import Generic, TypeVar

PART_BYTES = 60 * 1024
PARTS_MAX = 64
"""Maximum parts per content. Bounds what a receiver buffers."""

CONTENT_BYTES_MAX = PART_BYTES * PARTS_MAX

Name = TypeVar("Name")


def split_content(content: bytes) -> tuple[bytes, ...]:
    """Split `content` into at least one part. Raises ValueError above `CONTENT_BYTES_MAX`."""
    if len(content) > CONTENT_BYTES_MAX:
        raise ValueError(
            f"content of {len(content)} bytes exceeds the limit of {CONTENT_BYTES_MAX}"
        )
    starts = range(0, max(len(content), 1), PART_BYTES)
    return tuple(content[start : start + PART_BYTES] for start in starts)


class Reassembler(Generic[Name]):
    """Reassembles one content. Part 0 restarts it; an invalid or out-of-order part resets it."""

    def __init__(self) -> None:
        self._name: Name | None = None
        self._parts = 0
        self._pieces: list[bytes] = []

    def add(self, name: Name, part: int, parts: int, piece: bytes) -> bytes | None:
        """Add a part. Return the complete content if it was the last one, otherwise None."""
        if part == 0:
            self._name, self._parts, self._pieces = name, parts, []
        is_valid = 0 < len(piece) <= PART_BYTES and 0 < parts <= PARTS_MAX
        if not is_valid or (name, parts, part) != (self._name, self._parts, len(self._pieces)):
            self.reset()
            return None
        self._pieces.append(piece)
        if part + 1 < parts:
            return None
        content = b"".join(self._pieces)
        self.reset()
        return content

    def reset(self) -> None:
        self._name, self._parts, self._pieces = None, 0, []
