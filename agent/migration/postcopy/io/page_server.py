"""The source's post-copy page server, which runs in a thread.

Late pages go first, because the guest cannot resume without them. Then come the pages that the
guest faults on, and the rest in address order from there. The memory cannot change: the guest is
paused, and stopped after the commit.
"""

import contextlib
import enum
import math
import select
import socket
import threading
import time
from collections.abc import Callable
from dataclasses import replace

import numpy as np

from agent.memory.contents import find_zeros
from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import NO_PAGES, Pages, Runs, batches, no_runs, union
from agent.migration.dialing import PEER_TIMEOUT_S
from agent.migration.postcopy import wire
from agent.migration.postcopy.io.final_scan import FinalScan
from agent.migration.postcopy.io.socket_options import PROGRESS_INTERVAL_S, send_all
from agent.migration.postcopy.receipts import WINDOW_PAGES_MIN, SendWindow, first_window_max
from agent.migration.postcopy.scheduler import PageScheduler
from agent.migration.postcopy.source import LATE_PAGES_BUDGET_S
from agent.migration.stream.io.pages import allocate_buffer, gather
from agent.migration.stream.token_bucket import TokenBucket, batch_pages
from protocol.errors import BadBatch, ClusterError
from protocol.framing import FrameReader
from protocol.io.os_errors import in_words
from protocol.messages import (
    Abandoned,
    Message,
    OutstandingPages,
    PageRequest,
    PagesComplete,
    RoundRecord,
)
from protocol.names import PAGE_BYTES, AttemptId

PUSH_PAGES = 128
"""The most pages in a background batch. A slow link or a rate limit makes it smaller."""

FAULT_CREDIT_BATCHES = 2
"""Under a rate limit, faulted pages may run this many background batches ahead of it.

So a single fault does not wait until the batch before it is paid for, but many cannot exceed the
limit.
"""

_IDLE_POLL_MS = 200


class CloseReason(enum.Enum):
    """Why a connection ended."""

    COMPLETE = "the target has all pages"
    OVER = "the transfer was aborted"
    BROKEN = "the connection broke"


class PageServer:
    """Serves one target over successive connections.

    Another thread may call `send_late_pages`. Those pages are sent before the target requests any.
    """

    def __init__(
        self, attempt: AttemptId, memory: VmMemory, is_vm_gone: Callable[[], bool]
    ) -> None:
        self._attempt = attempt
        self._array = memory.array
        self._is_vm_gone = is_vm_gone
        self._bucket = TokenBucket(0, time.monotonic())
        self._scheduler = PageScheduler(memory.pages, PUSH_PAGES)
        self._buffer = allocate_buffer(wire.PAGES_MAX)
        self._push_pages_max = PUSH_PAGES
        self._window = SendWindow()
        self._fault_credit_s = 0.0
        self._is_fetching = False
        self._connect_s = 0.0
        self._late_sent_at = 0.0
        self._late_s = 0.0
        """How long the late pages took to be confirmed."""

        self._heard_at = 0.0
        self._committed_at = math.inf
        self._sent = self._zero = self._wire_bytes = 0
        self._cpu_s = 0.0
        self._fetched: RoundRecord | None = None
        self._lock = threading.Lock()
        self._sock: socket.socket | None = None
        self._late: wire.LatePages | None = None

    def missing_pages(self) -> Runs | None:
        """Return the pages still to send, or None. Any thread may call it."""
        return self._scheduler.missing

    def progress(self) -> tuple[int, int] | None:
        """Return the pages sent and those that are left, if known. Any thread may call it."""
        remaining = self._scheduler.remaining
        return (self._sent, remaining) if remaining else None

    def on_committed(self) -> None:
        """Expect the target to ask for its pages from now on. Any thread may call it."""
        self._committed_at = time.monotonic()

    def send_late_pages(self, scan: FinalScan) -> Runs:
        """Run the final scan and send the late pages, again on each connection until confirmed.
        Blocks.

        Return all pages that the target will be missing. Raises `OSError` if dirty tracking fails.
        """
        late = scan.run()
        with self._lock:
            self._late = late
            self._scheduler.serves_early_faults = scan.spec.has_device_state
            if self._sock is not None:
                with contextlib.suppress(OSError):  # the serving thread notices and reconnects
                    self._write_late_pages(self._sock, late)
        return union(scan.discarded, late.absent)

    def serve(
        self,
        sock: socket.socket,
        stop: threading.Event,
        rate_bytes_per_s: int = 0,
        connect_s: float = 0.0,
    ) -> tuple[CloseReason, str]:
        """Serve until the connection ends, `stop` is set or the socket is shut down.

        `connect_s` is how long it took to open the connection.
        """
        self._connect_s = connect_s
        self._scheduler.reset()
        self._window = SendWindow()
        self._heard_at = time.monotonic()
        self._push_pages_max = batch_pages(rate_bytes_per_s, PAGE_BYTES, PUSH_PAGES)
        if rate_bytes_per_s:  # the target must not wait for more than a second between batches
            self._push_pages_max = min(self._push_pages_max, rate_bytes_per_s // PAGE_BYTES or 1)
        self._bucket = TokenBucket(rate_bytes_per_s, time.monotonic())
        credit_bytes = FAULT_CREDIT_BATCHES * self._push_pages_max * PAGE_BYTES
        self._fault_credit_s = credit_bytes / rate_bytes_per_s if rate_bytes_per_s else 0.0
        began_s = time.thread_time()
        try:
            return self._serve(sock, stop)
        finally:
            with self._lock:
                self._sock = None
            self._cpu_s += time.thread_time() - began_s

    def _serve(self, sock: socket.socket, stop: threading.Event) -> tuple[CloseReason, str]:
        reader, poll = FrameReader(), select.poll()
        poll.register(sock, select.POLLIN)
        try:
            with self._lock:
                self._sock = sock
                if self._late is not None:
                    self._write_late_pages(sock, self._late)
            while not stop.is_set():
                if poll.poll(self._poll_timeout_ms()):
                    data = sock.recv(64 * 1024)
                    if not data:
                        return CloseReason.BROKEN, "the target closed the connection."
                    self._heard_at = time.monotonic()
                    for message in reader.feed(data):
                        if (result := self._on_message(message)) is not None:
                            return result
                elif not self._is_fetching and self._is_vm_gone():
                    return CloseReason.OVER, "the VM no longer exists on the source."
                elif self._silent_s(time.monotonic()) > PEER_TIMEOUT_S:
                    # TCP would not notice: a proxy or a frozen node's kernel still answers it.
                    raise TimeoutError(f"the target did not answer for {PEER_TIMEOUT_S} s")
                self._send_next(sock)
        except (OSError, ClusterError) as error:
            description = f"the post-copy connection broke: {in_words(error)}."
            return self._read_final_message(sock, reader) or (CloseReason.BROKEN, description)
        return CloseReason.OVER, "the source ended the transfer."

    def _silent_s(self, now: float) -> float:
        """Return for how long the target has owed a receipt, its bitmap or its last message."""
        if (self._scheduler.remaining and not self._is_resuming) or self._window.awaits_receipt:
            return min(self._window.silent_s(now), now - self._heard_at)
        return now - max(self._heard_at, self._committed_at)

    def _read_final_message(
        self, sock: socket.socket, reader: FrameReader
    ) -> tuple[CloseReason, str] | None:
        """Look for the target's final message after an error.

        A target that aborts sends a message and disconnects, and a sender sees the disconnect
        first.
        """
        with contextlib.suppress(OSError, ClusterError):
            while data := sock.recv(64 * 1024, socket.MSG_DONTWAIT):
                for message in reader.feed(data):
                    if (result := self._on_message(message)) is not None:
                        return result
        return None

    def record(self, number: int) -> RoundRecord:
        """Return the target's times with this side's counts, once the target has all pages."""
        assert self._fetched is not None, "the transfer is not complete"
        # The late pages travel in the blackout. The round has their bytes, so it gets the time
        # that they may take on the link, but neither their round trip nor a stall.
        late_s = min(self._late_s, LATE_PAGES_BUDGET_S)
        return replace(
            self._fetched,
            round=number,
            pages=self._sent,
            zero_pages=self._zero,
            wire_bytes=self._wire_bytes,
            seconds=self._fetched.seconds + late_s,
            cpu_s=self._cpu_s,
        )

    # ---- Requests

    def _on_message(self, message: Message) -> tuple[CloseReason, str] | None:
        match message:
            case OutstandingPages(_, first, bitmap, is_last):
                self._scheduler.add_bitmap(first, bitmap, is_last)
                self._is_fetching |= is_last
            case PageRequest(_, ()):
                self._on_receipt(time.monotonic())
            case PageRequest(_, pages):
                self._scheduler.add_faults(pages)
            case PagesComplete(_, record):
                self._fetched = record
                return CloseReason.COMPLETE, "the target has all pages."
            case Abandoned(_, reason):
                return CloseReason.OVER, f"the target aborted: {reason}"
            case _:
                raise BadBatch(
                    f"unexpected message {type(message).__name__} on the post-copy connection"
                )
        return None

    def _on_receipt(self, now: float) -> None:
        if self._window.is_started:
            self._window.on_receipt(now)
        else:
            late_s = now - self._late_sent_at
            late_pages = 0 if self._late is None else self._late.to_send.pages
            pages_max = first_window_max(late_pages, late_s - self._connect_s)
            # A later connection may replace one that was too slow, and share its link's queue.
            self._window.start(late_s, now, WINDOW_PAGES_MIN if self._late_s else pages_max)
            self._late_s = self._late_s or late_s
            if self._late is not None:  # the target has them, so a later connection needs none
                self._late = wire.LatePages(no_runs(), no_runs())

    # ---- Sending

    def _write_late_pages(self, sock: socket.socket, late: wire.LatePages) -> None:
        self._late_sent_at = time.monotonic()
        for numbers in (part.numbers() for part in batches(late.to_send, wire.PAGES_MAX)):
            content = gather(self._array, numbers, self._buffer)
            self._send_batch(sock, wire.Kind.LATE, numbers, content)
        for part in batches(late.absent, wire.PAGES_MAX):
            self._send_batch(sock, wire.Kind.ABSENT, part.numbers())
        self._send_batch(sock, wire.Kind.LATE_ENDED, NO_PAGES)
        self._sent += late.to_send.pages

    def _poll_timeout_ms(self) -> float:
        if self._scheduler.has_faults or (self._scheduler.remaining and self._push_pages()):
            return self._rate_wait_s() * 1000
        return _IDLE_POLL_MS

    @property
    def _is_resuming(self) -> bool:
        """On a later connection, the bitmap comes before the receipt that starts the window."""
        return self._late_s > 0 and not self._window.is_started

    def _push_pages(self) -> int:
        return 0 if self._is_resuming else self._window.allowed_pages(self._push_pages_max)

    def _rate_wait_s(self) -> float:
        credit_s = self._fault_credit_s if self._scheduler.has_faults else 0.0
        return max(0.0, self._bucket.wait_s(time.monotonic()) - credit_s)

    def _send_next(self, sock: socket.socket) -> None:
        push_pages = self._push_pages()
        if (self._scheduler.has_faults or push_pages) and self._rate_wait_s() == 0:
            self._scheduler.push_pages = push_pages
            numbers = self._scheduler.take()
            if len(numbers):
                self._send(sock, numbers)

    def _send(self, sock: socket.socket, numbers: Pages) -> None:
        self._sent += len(numbers)
        content = gather(self._array, numbers, self._buffer)
        is_zero = find_zeros(content)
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
        payload: wire.Content = wire.NO_PAYLOAD,
    ) -> None:
        head = wire.encode(self._attempt, kind, numbers, payload)
        if kind in (wire.Kind.PAGES, wire.Kind.ZEROS):
            self._window.on_sent(len(numbers), time.monotonic())
        send_all(sock, head, socket.MSG_MORE if len(payload) else 0, self._is_heard)
        if len(payload):
            send_all(sock, payload.data.cast("B"), 0, self._is_heard)
        sent_bytes = len(head) + payload.nbytes
        self._wire_bytes += sent_bytes
        self._bucket.spend(time.monotonic(), sent_bytes)

    def _is_heard(self) -> bool:
        """The serving thread reads the socket while another sends the late pages."""
        return time.monotonic() - self._heard_at <= PROGRESS_INTERVAL_S
