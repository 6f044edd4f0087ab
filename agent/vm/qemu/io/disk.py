"""The guest's disk: virtio-blk in QEMU, NBD to the worker, and from there the agent's ring.

QEMU never sees the volume. So the lease, epochs, redirection and fencing apply as they do to a
synthetic guest, and a failing disk is a delay to the guest, not an error.
"""

import contextlib
import os
import select
import socket
from collections.abc import Mapping

from agent.guests.disk_queue import SLOTS
from agent.storage.vdisk.io.ring import Ring, SlotState
from agent.vm.qemu.disk_requests import DiskRequests, Piece
from agent.vm.qemu.io.device import Device, DeviceContext
from agent.vm.qemu.nbd import NbdServer
from protocol.names import PAGE_BYTES

_SECTOR_BYTES = 512
_RECEIVE_BYTES = 256 << 10


class Disk(Device):
    """The VM's first virtual disk."""

    def __init__(self, context: DeviceContext, ring: Ring) -> None:
        self._context = context
        self._ring = ring
        size_bytes = context.config.disk_bytes
        # The access log needs whole blocks. QEMU widens the guest's smaller requests.
        block_bytes = _SECTOR_BYTES if size_bytes % PAGE_BYTES else PAGE_BYTES
        ring.log.set_block_size(block_bytes, values_repeat=True)
        self._server = NbdServer(size_bytes, block_bytes)
        self._requests = DiskRequests(self._server, is_flushed=not context.config.boot)
        self._in_flight: dict[int, Piece] = {}
        self._socket, self._child_socket = socket.socketpair()
        self._socket.setblocking(False)
        self._is_connected = True

    def arguments(self) -> list[str]:
        server = f"server.type=fd,server.str={self._child_socket.fileno()}"
        # Without a geometry QEMU reads sector 0 at its start, when a target's disk is not open yet.
        geometry = "cyls=16383,heads=16,secs=63"
        errors = "werror=report,rerror=report"
        return [
            *("-blockdev", f"driver=nbd,node-name=disk,{server}"),
            *("-device", f"virtio-blk-pci,addr=0x4,drive=disk,bootindex=1,{geometry},{errors}"),
        ]

    def child_fds(self) -> list[int]:
        return [self._child_socket.fileno()]

    def on_spawned(self) -> None:
        self._child_socket.close()

    def watched(self) -> Mapping[int, int]:
        events = select.POLLIN | (select.POLLOUT if self._server.output else 0)
        return {self._socket.fileno(): events} if self._is_connected else {}

    def service(self, ready: Mapping[int, int]) -> None:
        self._collect_completions()
        try:
            if self._socket.fileno() in ready:
                self._receive()
            self._submit()
            if self._server.output and self._is_connected:
                with contextlib.suppress(BlockingIOError):
                    del self._server.output[: self._socket.send(self._server.output)]
        except ConnectionError:
            self._is_connected = False  # the worker reports why QEMU exited

    def _receive(self) -> None:
        with contextlib.suppress(BlockingIOError):
            data = self._socket.recv(_RECEIVE_BYTES)
            self._is_connected = bool(data)
            for request in self._server.receive(data):
                self._requests.add(request)

    def _collect_completions(self) -> None:
        ring, shared = self._ring, self._context.shared
        done = [slot for slot in self._in_flight if ring.state(slot) is SlotState.ANSWERED]
        for slot in done:
            piece = self._in_flight.pop(slot)
            self._requests.complete(piece, ring.data(slot, piece.length_bytes))
            ring.free(slot)
        if done and not self._in_flight and shared.control.command.holds:
            os.eventfd_write(shared.reply_fd, 1)  # the agent waits for the ring to empty

    def _submit(self) -> None:
        """Submit waiting pieces while the node has its lease, even if the guest is stopping."""
        ring, waiting, before = self._ring, self._requests.waiting, len(self._in_flight)
        while waiting and len(self._in_flight) < SLOTS and self._context.has_lease():
            slot = next(slot for slot in range(SLOTS) if slot not in self._in_flight)
            piece = self._in_flight[slot] = waiting.popleft()
            ring.data(slot, len(piece.data))[:] = piece.data
            ring.submit(
                slot, piece.operation, piece.offset, piece.length_bytes, self._context.epoch
            )
        if len(self._in_flight) > before:
            os.eventfd_write(self._context.shared.doorbell_fd, 1)
