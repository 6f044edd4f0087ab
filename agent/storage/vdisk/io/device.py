"""The virtual disk device in the worker, between the guest's queue and the agent's ring."""

import os

import numpy as np

from agent.guests.disk_queue import SLOTS, DiskOp, DiskQueue
from agent.storage.vdisk.io.ring import Ring, SlotState
from protocol.names import Epoch


class DiskDevice:
    """Submits the guest's requests to the ring and copies completions into VM memory."""

    def __init__(
        self, queue: DiskQueue, ring: Ring, submit_fd: int, disk_bytes: int, block_bytes: int
    ) -> None:
        ring.log.set_block_size(block_bytes)
        self._queue = queue
        self._ring = ring
        self._submit_fd = submit_fd
        self._disk_bytes = disk_bytes

    def deliver_completions(self) -> bool:
        """Deliver completions, and return True if that emptied the ring.

        The guest may be paused: it sees the results at its next step.
        """
        delivered = 0
        for slot in range(SLOTS):
            if self._ring.state(slot) is not SlotState.ANSWERED:
                continue
            data = None
            if self._ring.operation(slot) is DiskOp.READ:
                data = np.frombuffer(self._ring.data(slot, self._ring.length_bytes(slot)), np.uint8)
            self._queue.finish(slot, data=data)
            self._ring.free(slot)
            delivered += 1
        return delivered > 0 and self._ring.in_flight == 0

    def submit_requests(self, epoch: Epoch) -> None:
        """Submit the guest's new requests. Call this only while the guest may run."""
        submitted = False
        for request in self._queue.pending():
            slot, operation, length_bytes = request.slot, request.op, request.length_bytes
            if self._ring.state(slot) is not SlotState.FREE:
                continue
            if request.offset + length_bytes > self._disk_bytes:
                self._queue.finish(slot, refused=True)
                continue
            if operation in (DiskOp.WRITE, DiskOp.WRITE_THROUGH):
                payload = self._queue.buffer(slot)[:length_bytes]
                self._ring.data(slot, length_bytes)[:] = payload.data
            self._ring.submit(slot, operation, request.offset, length_bytes, epoch)
            submitted = True
        if submitted:
            os.eventfd_write(self._submit_fd, 1)
