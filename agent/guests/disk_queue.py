"""The guest's disk request queue: descriptors in page 1, data buffers in the following pages.

The queue is in guest memory and migrates with it. The guest fills a buffer and submits a request.
The worker's disk device forwards it and later writes the completion here. Only the worker process
writes these pages, even for reads, so dirty tracking covers them.

A slot is FREE (owned by the guest), ASKED (by the device) or DONE (by the guest again). At
switchover no request is in flight: an ASKED request has not been started, and the device on the
target starts it.
"""

import enum
from collections.abc import Iterator
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt

from agent.guests.pages import DirtyFlags, Pages
from protocol.errors import ClusterError
from protocol.names import PAGE_BYTES

SLOTS = 8
BUFFER_BYTES = 64 * 1024
QUEUE_PAGE = 1
BUFFERS_PAGE = 2
_BUFFER_PAGES = BUFFER_BYTES // PAGE_BYTES
FIRST_PRIVATE_PAGE = BUFFERS_PAGE + SLOTS * _BUFFER_PAGES
"""The first page after the buffers, which a disk guest may use freely."""

_STATE, _OP, _OFFSET, _LENGTH, _TAG, _REFUSED = range(6)
_SLOT_WORDS = 8

Bytes = npt.NDArray[np.uint8]


class RequestRefused(ClusterError):
    """The guest submitted an invalid request. This is a fault of the guest, not of the disk."""

    definite = True


class SlotState(enum.IntEnum):
    """The state of a queue slot, which determines who owns it."""

    FREE = 0
    ASKED = 1
    DONE = 2


class DiskOp(enum.IntEnum):
    """A disk operation. WRITE_THROUGH completes only once the data is on stable storage."""

    READ = 1
    WRITE = 2
    WRITE_THROUGH = 3
    FLUSH = 4


@dataclass(frozen=True, slots=True)
class Request:
    """A disk request submitted by the guest."""

    slot: int
    op: DiskOp
    offset: int
    length_bytes: int


@dataclass(frozen=True, slots=True)
class DiskCompletion:
    """A completed request. `tag` is the value that the guest submitted with it."""

    slot: int
    op: int
    tag: int
    length_bytes: int


class DiskQueue:
    """The guest's and the device's side of the queue, backed by VM memory."""

    def __init__(self, memory: Pages, marks: DirtyFlags | None = None) -> None:
        self._words = memory[QUEUE_PAGE, : SLOTS * _SLOT_WORDS].reshape(SLOTS, _SLOT_WORDS)
        flat: Bytes = memory.reshape(-1).view(np.uint8)
        start = BUFFERS_PAGE * PAGE_BYTES
        self._buffers = flat[start : start + SLOTS * BUFFER_BYTES].reshape(SLOTS, BUFFER_BYTES)
        self._marks = marks

    # ---- the guest's side

    def clear(self) -> None:
        self._words[:] = 0
        self._mark_queue()

    def is_free(self, slot: int) -> bool:
        return int(self._words[slot, _STATE]) == SlotState.FREE

    @property
    def is_idle(self) -> bool:
        """Whether all slots are free."""
        return not self._words[:, _STATE].any()

    def buffer(self, slot: int) -> Bytes:
        """Return a slot's data buffer. `submit` and `finish` mark it dirty."""
        buffer: Bytes = self._buffers[slot]
        return buffer

    def submit(self, slot: int, op: DiskOp, offset: int, length_bytes: int, tag: int = 0) -> None:
        assert self.is_free(slot), f"slot {slot} is in use"
        assert length_bytes <= BUFFER_BYTES, f"a request of {length_bytes} bytes is too large"
        self._mark_buffer(slot, length_bytes)
        self._words[slot, _OP:] = (op, offset, length_bytes, tag, 0, 0, 0)
        self._words[slot, _STATE] = SlotState.ASKED
        self._mark_queue()

    def completion(self, slot: int) -> DiskCompletion | None:
        """Return the slot's completion, if any. Raises `RequestRefused` if it was invalid."""
        state, op, offset, length_bytes, tag, refused = self._words[slot, :6].tolist()
        if state != SlotState.DONE:
            return None
        if refused:
            raise RequestRefused(
                f"The disk refused operation {op} for {length_bytes} bytes at offset {offset}."
            )
        return DiskCompletion(slot, op, tag, length_bytes)

    def tags(self) -> list[int]:
        """Return the tags of all slots in use."""
        return [int(row[_TAG]) for row in self._words if row[_STATE] != SlotState.FREE]

    def release(self, slot: int) -> None:
        self._words[slot, _STATE] = SlotState.FREE
        self._mark_queue()

    # ---- the device's side

    def pending(self) -> Iterator[Request]:
        """Yield the submitted, unfinished requests. Invalid ones are completed as refused."""
        for slot in np.flatnonzero(self._words[:, _STATE] == SlotState.ASKED).tolist():
            _, op, offset, length_bytes = self._words[slot, :4].tolist()
            if op in set(DiskOp) and length_bytes <= BUFFER_BYTES:
                yield Request(slot, DiskOp(op), offset, length_bytes)
            else:
                self.finish(slot, refused=True)

    def finish(self, slot: int, *, data: Bytes | None = None, refused: bool = False) -> None:
        """Complete a request. Read data is stored before the slot is marked DONE."""
        if data is not None:
            self._buffers[slot, : len(data)] = data
            self._mark_buffer(slot, len(data))
        self._words[slot, _REFUSED] = int(refused)
        self._words[slot, _STATE] = SlotState.DONE
        self._mark_queue()

    def _mark_queue(self) -> None:
        if self._marks is not None:
            self._marks[QUEUE_PAGE] = 1

    def _mark_buffer(self, slot: int, length_bytes: int) -> None:
        if self._marks is not None:
            first = BUFFERS_PAGE + slot * _BUFFER_PAGES
            self._marks[first : first + -(-length_bytes // PAGE_BYTES)] = 1
