"""A model disk that reorders requests and loses or tears unflushed writes in a crash."""

import random

import numpy as np

from agent.guests import Guest, Pages
from agent.guests.disk_queue import DiskOp, DiskQueue, Request

SECTOR_BYTES = 512


class ModelDisk:
    """`content` is what a read returns. `_unsafe` holds the writes that a crash may undo."""

    def __init__(self, size_bytes: int, seed: int = 0) -> None:
        self.content = bytearray(size_bytes)
        self.writes = 0
        self._stable = bytearray(size_bytes)
        self._unsafe: list[tuple[int, bytes]] = []
        self._random = random.Random(seed)

    def serve(self, memory: Pages, at_most: int = 100) -> int:
        """Complete up to `at_most` pending requests in random order."""
        queue = DiskQueue(memory)
        asked = list(queue.pending())
        self._random.shuffle(asked)
        for request in asked[:at_most]:
            self._do(queue, request)
        return len(asked)

    def _do(self, queue: DiskQueue, request: Request) -> None:
        end = request.offset + request.length_bytes
        assert end <= len(self.content), f"{request} lies outside the disk"
        match request.op:
            case DiskOp.READ:
                data = np.frombuffer(bytes(self.content[request.offset : end]), np.uint8)
                queue.finish(request.slot, data=data)
                return
            case DiskOp.WRITE:
                self._write(queue, request, stable=False)
            case DiskOp.WRITE_THROUGH:
                self._write(queue, request, stable=True)
            case DiskOp.FLUSH:
                self._stable[:] = self.content
                self._unsafe.clear()
        queue.finish(request.slot)

    def _write(self, queue: DiskQueue, request: Request, *, stable: bool) -> None:
        data = bytes(queue.buffer(request.slot)[: request.length_bytes])
        span = slice(request.offset, request.offset + request.length_bytes)
        self.content[span] = data
        self.writes += 1
        if stable:
            self._stable[span] = data
        else:
            self._unsafe.append((request.offset, data))

    def crash(self, memory: Pages) -> None:
        """Lose, tear or keep each unflushed write, including those still pending."""
        queue = DiskQueue(memory)
        for request in queue.pending():
            if request.op in (DiskOp.WRITE, DiskOp.WRITE_THROUGH):
                data = bytes(queue.buffer(request.slot)[: request.length_bytes])
                self._unsafe.append((request.offset, data))
        for offset, data in self._unsafe:
            for at in range(0, len(data), SECTOR_BYTES):
                if self._random.random() < 0.6:
                    sector = data[at : at + SECTOR_BYTES]
                    self._stable[offset + at : offset + at + len(sector)] = sector
        self._unsafe.clear()
        self.content[:] = self._stable


def settled(guest: Guest, disk: ModelDisk, memory: Pages) -> None:
    """Run the guest until it has finished recovery from its disk."""
    for _ in range(100_000):
        guest.step(0)
        if not disk.serve(memory) and int(memory[0, 3]) == 3:
            return
    raise AssertionError("the guest never came to its work")
