"""The source's end of a pull: which pages travel over one connection after the other, in a thread.

What the guest wrote last travels before all else, since the target waits for it; then what the
guest there stands before, and the rest in the order of memory from there on. Nothing here can
change a page: the guest is paused, and after the commit it is ended.
"""

import contextlib
import enum
import select
import socket
import threading
import time
from collections.abc import Callable

import numpy as np

from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import NO_PAGES, Pages, Runs, batches, union
from agent.migration.postcopy import wire
from agent.migration.postcopy.io.final_scan import LastLook
from agent.migration.postcopy.scheduler import PullOrder
from agent.migration.stream.io.pages import gather, room_for, zeros_of
from agent.migration.stream.token_bucket import TokenBucket, batch_pages
from protocol.errors import BadBatch, ClusterError
from protocol.framing import FrameReader
from protocol.messages import (
    Abandoned,
    Message,
    PagesComplete,
    PagesLacking,
    PagesWanted,
    RoundRecord,
)
from protocol.names import PAGE_BYTES, AttemptId

PUSH_PAGES = 128
"""Pages of one batch: what the guest may have to wait for at most before its own comes."""

_LOOK_MS = 200


class Ending(enum.Enum):
    """How a connection ended."""

    COMPLETE = "the target has all pages"
    OVER = "the target will not ask any more"
    BROKEN = "it broke"


class PageServer:
    """Answers one target, on one connection after the other; in a thread. Another may have late
    pages for it, which are sent before the target asks for anything.
    """

    def __init__(
        self, attempt: AttemptId, memory: VmMemory, is_unwanted: Callable[[], bool]
    ) -> None:
        self._attempt = attempt
        self._array = memory.array
        self._is_unwanted = is_unwanted
        self._bucket = TokenBucket(0, time.monotonic())
        self._order = PullOrder(memory.pages, PUSH_PAGES)
        self._room = room_for(wire.PAGES_MAX)
        self._began_s: float | None = None
        self._sent = self._zero = self._wire_bytes = 0
        self._cpu_s = 0.0
        self._waits = 0, 0.0, 0.0
        self._turn = threading.Lock()
        self._sock: socket.socket | None = None
        self._late: wire.LatePages | None = None

    def send_late(self, look: LastLook) -> Runs:
        """At once, and on each later connection first of all; in a thread. Returns all that the
        target will lack. Raises OSError if the guest's writes cannot be found any more.
        """
        late = look.late()
        with self._turn:
            self._late = late
            if self._sock is not None:
                with contextlib.suppress(OSError):  # who serves on it notices, and connects again
                    self._say_late(self._sock, late)
        return union(look.named, late.absent)

    def serve(
        self, sock: socket.socket, stop: threading.Event, rate_bytes_per_s: int = 0
    ) -> tuple[Ending, str]:
        """Until the connection has ended; `stop` and a shutdown end it, too."""
        self._order.begin_anew()
        self._order.push_pages = batch_pages(rate_bytes_per_s, PAGE_BYTES, PUSH_PAGES)
        self._bucket = TokenBucket(rate_bytes_per_s, time.monotonic())
        began_s = time.thread_time()
        try:
            return self._serve(sock, stop)
        finally:
            with self._turn:
                self._sock = None
            self._cpu_s += time.thread_time() - began_s

    def _serve(self, sock: socket.socket, stop: threading.Event) -> tuple[Ending, str]:
        reader, poll = FrameReader(), select.poll()
        poll.register(sock, select.POLLIN)
        try:
            with self._turn:
                self._sock = sock
                if self._late is not None:
                    self._say_late(sock, self._late)
            while not stop.is_set():
                if poll.poll(self._patience_ms()):
                    data = sock.recv(64 * 1024)
                    if not data:
                        return Ending.BROKEN, "the target closed the connection."
                    for message in reader.feed(data):
                        if (ending := self._hear(message)) is not None:
                            return ending
                elif self._began_s is None and self._is_unwanted():
                    return Ending.OVER, "the VM is gone from the source."
                self._send_next(sock)
        except (OSError, ClusterError) as error:
            broke = f"the connection for missing pages broke: {error}."
            return self._last_word(sock, reader) or (Ending.BROKEN, broke)
        return Ending.OVER, "the source has ended it."

    def _last_word(self, sock: socket.socket, reader: FrameReader) -> tuple[Ending, str] | None:
        """A target that gives up says so and is gone: who sends to it notices the second first."""
        with contextlib.suppress(OSError, ClusterError):
            while data := sock.recv(64 * 1024, socket.MSG_DONTWAIT):
                for message in reader.feed(data):
                    if (ending := self._hear(message)) is not None:
                        return ending
        return None

    def record(self, number: int) -> RoundRecord:
        began_s = time.monotonic() if self._began_s is None else self._began_s
        awaited_pages, median_wait_s, p99_wait_s = self._waits
        return RoundRecord(
            number,
            self._sent,
            self._zero,
            self._wire_bytes,
            time.monotonic() - began_s,
            0,
            cpu_s=self._cpu_s,
            awaited_pages=awaited_pages,
            median_wait_s=median_wait_s,
            p99_wait_s=p99_wait_s,
        )

    # ---- what is asked for

    def _hear(self, message: Message) -> tuple[Ending, str] | None:
        match message:
            case PagesLacking(_, first, bitmap, is_last):
                self._order.told(first, bitmap, is_last)
                if is_last:
                    self._began_s = self._began_s or time.monotonic()
            case PagesWanted(_, pages):
                self._order.wanted(pages)
            case PagesComplete(_, awaited_pages, median_wait_s, p99_wait_s):
                self._waits = awaited_pages, median_wait_s, p99_wait_s
                return Ending.COMPLETE, "the target has all pages."
            case Abandoned(_, reason):
                return Ending.OVER, f"the target gave up: {reason}"
            case _:
                raise BadBatch(f"{type(message).__name__} on a connection for missing pages")
        return None

    # ---- what is sent

    def _say_late(self, sock: socket.socket, late: wire.LatePages) -> None:
        for numbers in (part.numbers() for part in batches(late.travel, wire.PAGES_MAX)):
            content = gather(self._array, numbers, self._room)
            self._send_batch(sock, wire.Kind.LATE, numbers, content)
        for part in batches(late.absent, wire.PAGES_MAX):
            self._send_batch(sock, wire.Kind.ABSENT, part.numbers())
        self._send_batch(sock, wire.Kind.LATE_ENDED, NO_PAGES)
        self._sent += late.travel.pages

    def _patience_ms(self) -> float:
        if not self._order.left:
            return _LOOK_MS
        return 0 if self._order.is_waited_for else self._owed_s() * 1000

    def _owed_s(self) -> float:
        return self._bucket.wait_s(time.monotonic())

    def _send_next(self, sock: socket.socket) -> None:
        if self._order.is_waited_for or self._owed_s() == 0:
            numbers = self._order.take()
            if len(numbers):
                self._send(sock, numbers)

    def _send(self, sock: socket.socket, numbers: Pages) -> None:
        self._sent += len(numbers)
        content = gather(self._array, numbers, self._room)
        is_zero = zeros_of(content)
        if is_zero is not None:
            self._zero += int(np.count_nonzero(is_zero))
            self._send_batch(sock, wire.Kind.ZEROS, numbers[is_zero])
            numbers, content = numbers[~is_zero], content[~is_zero]
        if len(numbers):
            self._send_batch(sock, wire.Kind.PAGES, numbers, content)

    def _send_batch(
        self,
        sock: socket.socket,
        kind: wire.Kind,
        numbers: Pages,
        payload: wire.Content = wire.NOTHING,
    ) -> None:
        head = wire.encode(self._attempt, kind, numbers, payload)
        sock.sendall(head, socket.MSG_MORE if len(payload) else 0)
        if len(payload):
            sock.sendall(payload.data.cast("B"))
        sent_bytes = len(head) + payload.nbytes
        self._wire_bytes += sent_bytes
        self._bucket.spend(time.monotonic(), sent_bytes)
