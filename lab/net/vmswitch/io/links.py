"""The switch's end of a worker's link, which is the same for frames and for consoles."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator, AsyncIterator

from lab.net.vmswitch.port import QUEUE_MAX, Port
from protocol.errors import BadFrame
from protocol.io import timeouts
from protocol.io.clock import boottime
from protocol.vm_switch import (
    Attach,
    Data,
    Detach,
    MessageReader,
    Renew,
    SwitchMessage,
    Unread,
    encode,
)

HANDOVER_WAIT_S = 0.2
"""How long a new worker waits for the previous one's `Detach`, which takes another path."""


async def read_messages(reader: asyncio.StreamReader) -> AsyncGenerator[SwitchMessage, None]:
    """Yield messages until the end of the stream. Raises BadFrame or OSError."""
    messages = MessageReader()
    while data := await reader.read(1 << 18):
        for message in messages.feed(data):
            yield message


class GuestPort:
    """A `Port` with the connection of its worker. Subclasses handle the guest's output."""

    def __init__(self) -> None:
        self.port = Port()
        self.link_count = 0
        """The open links of workers that were admitted, including those of paused guests."""

        self._worker: asyncio.StreamWriter | None = None
        self._is_free = asyncio.Event()
        self._is_free.set()

    def on_attached(self, attach: Attach) -> None:
        """Called when a worker has been admitted."""

    def on_detached(self) -> None:
        """Called when the guest has been paused or its worker is gone."""

    def on_output(self, payload: bytes) -> None:
        """Called with output of the admitted guest, while its lease is valid."""

    def forget_traffic(self) -> None:
        """Drop all that is left of earlier traffic, and its connections. The guest is off."""
        self.port.drop_input()

    def offer(self, payload: bytes) -> None:
        """Queue input for the guest. Follow up with `flush`."""
        self.port.offer(payload)

    def flush(self) -> None:
        """Send the queued input, if the guest runs."""
        if self._worker is None or self._worker.is_closing():
            return
        if due := self.port.take_deliverable(boottime()):
            self._worker.write(b"".join(encode(Data(payload)) for payload in due))

    async def attach(self, worker: asyncio.StreamWriter, attach: Attach) -> None:
        """Admit a worker in place of the previous one. Raises BadFrame if it is rejected."""
        self._check(attach)
        if self._worker is not None and not attach.is_boot:
            with contextlib.suppress(TimeoutError):
                async with timeouts.timeout(HANDOVER_WAIT_S):
                    await self._is_free.wait()
            self._check(attach)
        self.disconnect()
        self._worker = worker
        self._is_free.clear()
        self.port.attach(attach)
        worker.write(encode(attach))
        self.flush()
        self.on_attached(attach)

    def _check(self, attach: Attach) -> None:
        if reason := self.port.rejection_reason(attach, boottime()):
            raise BadFrame(f"rejected {attach.vm!r} on {attach.node!r}: {reason}")

    def handle(
        self, worker: asyncio.StreamWriter, message: SwitchMessage, unread: list[bytes]
    ) -> None:
        """Handle a message from `worker`. Raises BadFrame unless that is the attached one."""
        if worker is not self._worker:
            raise BadFrame("a worker that is not attached used its link")
        match message:
            case Data(payload):
                if self.port.is_open(boottime()):
                    self.on_output(payload)
            case Renew(until_s, received):
                self.port.renew(until_s, received)
                self.flush()
            case Unread(payload) if len(unread) < QUEUE_MAX:
                unread.append(payload)
            case Detach(received):
                self.port.detach(received, unread)
                unread.clear()
                self.release(worker)
            case _:
                raise BadFrame(f"unexpected {type(message).__name__} message from a worker")

    def disconnect(self) -> None:
        if self._worker is not None:
            self._worker.transport.abort()

    def release(self, worker: asyncio.StreamWriter) -> None:
        """Free the port, if `worker` has it."""
        if worker is self._worker:
            self._worker = None
            self.port.abandon()
            self._is_free.set()
            self.on_detached()


def _port_of(attach: Attach) -> tuple[str, int]:
    return attach.address, attach.plug.index


async def serve_worker(
    first: Attach,
    messages: AsyncIterator[SwitchMessage],
    worker: asyncio.StreamWriter,
    port: GuestPort,
) -> None:
    """Serve a worker's link until it closes. Raises BadFrame or OSError."""
    unread: list[bytes] = []
    await port.attach(worker, first)
    port.link_count += 1
    try:
        async for message in messages:
            if isinstance(message, Attach) and _port_of(message) == _port_of(first):
                await port.attach(worker, message)
            else:
                port.handle(worker, message, unread)
    finally:
        port.link_count -= 1
        port.release(worker)
