"""A log of a guest's disk reads and writes, for external consistency checks.

It lies at the end of the ring's memory. Only the worker writes it, when it delivers a completion to
the guest.

```text
byte   0  total number of entries written; the newest 8192 are retained
       8  the guest's block size in bytes
      16  1 if the guest may write a value that a block has had before, as Linux does
      24  the entries, 40 bytes each, native byte order
          word 0  block      block number on the disk
               1  operation  the disk's index among those of the VM << 8 | the request type
               2  value      XXH64 of the data written or read
               3  began      node clock, ns, before the request was submitted
               4  ended      node clock, ns, after it completed
```
"""

import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import xxhash

from agent.guests.disk_queue import DiskOp

LOG_ENTRIES = 8192
_COUNT, _BLOCK_BYTES, _VALUES_REPEAT = range(3)
_HEAD_BYTES = 24
_ENTRY = struct.Struct("=5Q")
LOG_BYTES = _HEAD_BYTES + LOG_ENTRIES * _ENTRY.size


@dataclass(frozen=True, slots=True)
class Access:
    """A read or write of one block. `ended_ns` is None if the guest never saw it complete."""

    block: int
    operation: DiskOp
    value: int
    began_ns: int
    ended_ns: int | None = None
    disk: int = 0


class AccessLog:
    """A view of the log, for the writer or a reader."""

    def __init__(self, memory: memoryview) -> None:
        self._bytes = memory
        self._head = memory[:_HEAD_BYTES].cast("Q")

    @property
    def count(self) -> int:
        """The total number of entries ever written."""
        return self._head[_COUNT]

    @property
    def block_bytes(self) -> int:
        return self._head[_BLOCK_BYTES]

    @property
    def values_repeat(self) -> bool:
        return bool(self._head[_VALUES_REPEAT])

    def split_request(
        self,
        operation: DiskOp,
        offset: int,
        data: memoryview,
        began_ns: int,
        ended_ns: int | None = None,
        disk: int = 0,
    ) -> Iterator[Access]:
        """Split a disk request into one access per block. A request without data yields none."""
        size = self._head[_BLOCK_BYTES]
        if operation is DiskOp.FLUSH or not size:
            return
        for at in range(0, len(data), size):
            value = xxhash.xxh64_intdigest(data[at : at + size])
            yield Access((offset + at) // size, operation, value, began_ns, ended_ns, disk)

    def read_since(self, seen: int) -> tuple[int, list[Access]]:
        """Return the number of lost entries after the first `seen`, and the rest in order."""
        count = self.count
        first = max(seen, count - LOG_ENTRIES)
        entries = [
            _ENTRY.unpack_from(self._bytes, _entry_offset(number)) for number in range(first, count)
        ]
        # The writer may have overwritten some entries while they were being read.
        lost = min(max(0, self.count - LOG_ENTRIES - first), len(entries))
        retained = [
            Access(block, DiskOp(word & 0xFF), value, began_ns, ended_ns, disk=word >> 8)
            for block, word, value, began_ns, ended_ns in entries[lost:]
        ]
        return first + lost - seen, retained

    # ---- worker side

    def set_block_size(self, block_bytes: int, *, values_repeat: bool = False) -> None:
        self._head[_BLOCK_BYTES] = block_bytes
        self._head[_VALUES_REPEAT] = values_repeat

    def write(self, accesses: Iterable[Access]) -> None:
        """Append completed accesses."""
        count = self.count
        for access in accesses:
            word = access.disk << 8 | access.operation
            row = (access.block, word, access.value, access.began_ns, access.ended_ns)
            _ENTRY.pack_into(self._bytes, _entry_offset(count), *row)
            count += 1
        self._head[_COUNT] = count

    def close(self) -> None:
        self._head.release()
        self._bytes.release()


def _entry_offset(number: int) -> int:
    return _HEAD_BYTES + number % LOG_ENTRIES * _ENTRY.size
