"""What a guest has read and written on its disk, for whoever judges that from outside.

The worker alone writes it, at the end of the ring's memory, when it brings an answer to its guest.

```text
byte   0  how many entries there ever were: the newest 8192 are still there
       8  bytes of a block, as the guest has blocks
      16  the entries, 40 bytes each, native byte order
          word 0  block   counted from the disk's first one
               1  deed    what was asked for
               2  value   the XXH64 of what was written, or found
               3  began   by the node's clock, ns: before anybody knew of it
               4  ended   by the node's clock, ns: after the answer
```
"""

import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import xxhash

from agent.guests.disk_queue import Deed

PLACES = 8192
_COUNT, _BLOCK_BYTES = range(2)
_HEAD_BYTES = 16
_ENTRY = struct.Struct("=5Q")
LOG_BYTES = _HEAD_BYTES + PLACES * _ENTRY.size


@dataclass(frozen=True, slots=True)
class Access:
    """A block that was read or written; without `ended_ns` its guest was never answered."""

    block: int
    deed: Deed
    value: int
    began_ns: int
    ended_ns: int | None = None


class AccessLog:
    """Either side's view of it."""

    def __init__(self, memory: memoryview) -> None:
        self._bytes = memory
        self._head = memory[:_HEAD_BYTES].cast("Q")

    @property
    def count(self) -> int:
        """How many entries there ever were."""
        return self._head[_COUNT]

    def blocks(
        self, deed: Deed, offset: int, data: memoryview, began_ns: int, ended_ns: int | None = None
    ) -> Iterator[Access]:
        """A request to the disk, block by block. One that moved no data has none."""
        size = self._head[_BLOCK_BYTES]
        if deed is Deed.FLUSH or not size:
            return
        for at in range(0, len(data), size):
            value = xxhash.xxh64_intdigest(data[at : at + size])
            yield Access((offset + at) // size, deed, value, began_ns, ended_ns)

    def since(self, seen: int) -> tuple[int, list[Access]]:
        """Those after the first `seen`, in their order; before them how many are lost."""
        count = self.count
        first = max(seen, count - PLACES)
        found = [_ENTRY.unpack_from(self._bytes, _place(number)) for number in range(first, count)]
        # While these were read, others may have been written over them.
        lost = min(max(0, self.count - PLACES - first), len(found))
        left = [Access(block, Deed(deed), *rest) for block, deed, *rest in found[lost:]]
        return first + lost - seen, left

    # ---- the worker's side

    def begin(self, block_bytes: int) -> None:
        self._head[_BLOCK_BYTES] = block_bytes

    def write(self, accesses: Iterable[Access]) -> None:
        """What was answered."""
        count = self.count
        for one in accesses:
            row = (one.block, one.deed, one.value, one.began_ns, one.ended_ns)
            _ENTRY.pack_into(self._bytes, _place(count), *row)
            count += 1
        self._head[_COUNT] = count

    def close(self) -> None:
        self._head.release()
        self._bytes.release()


def _place(number: int) -> int:
    return _HEAD_BYTES + number % PLACES * _ENTRY.size
