"""The target's post-copy driver: discards pages, requests them and installs them.

One thread reads the guest's page faults from the kernel. Another receives pages, starting with the
late pages, which arrive before any request and before the guest resumes. The agent itself must
never touch a missing page, because that would fill it with zeros.
"""

import asyncio
import contextlib
import socket
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial

import numpy as np

from agent.events import Event
from agent.io.log import Logger
from agent.memory.io import uffd_missing
from agent.memory.io.compare_tracker import COMPARE
from agent.memory.io.running_digest import RunningDigest
from agent.memory.io.uffd_missing import FaultHandler
from agent.memory.page_runs import (
    NO_PAGES,
    Pages,
    Runs,
    marked_among,
    no_runs,
    runs_from_numbers,
    union,
)
from agent.migration.io.load_meter import LoadMeter
from agent.migration.postcopy import wire
from agent.migration.postcopy.events import (
    FetchProgressed,
    LatePagesArrived,
    PagesDiscarded,
    PostcopyConnected,
    PostcopyDisconnected,
    PostcopyDone,
)
from agent.migration.postcopy.fetch_meter import REPORT_INTERVAL_S, FetchMeter
from agent.migration.postcopy.io.socket_options import (
    PROGRESS_INTERVAL_S,
    configure_socket,
    receive_into,
    set_timeout,
)
from agent.migration.stream.io.pages import allocate_buffer
from agent.vm.io.instance import VmInstance
from protocol.codec import encode_frame
from protocol.errors import BadBatch, ClusterError
from protocol.io.os_errors import in_words
from protocol.messages import Abandoned, Message, OutstandingPages, PageRequest, PagesComplete
from protocol.names import PAGE_BYTES, AttemptId
from protocol.units import plural

NO_FAULT_HANDLING = (
    "post-copy needs the kernel's dirty tracking there, and so Linux 6.7 and userfaultfd: see "
    "hvlab doctor."
)
NO_KERNEL_TRACKING = (
    "post-copy of a Linux guest needs the kernel's dirty tracking there: see hvlab doctor."
)
NO_KERNEL_FAULTS = (
    "post-copy of a Linux guest needs CAP_SYS_PTRACE or vm.unprivileged_userfaultfd=1 there."
)


class PostcopyTarget:
    """The missing pages of one attempt, from the first discard until the last page arrives."""

    def __init__(
        self,
        attempt: AttemptId,
        vm: VmInstance,
        feed: Callable[[Event], None],
        spawn: Callable[..., asyncio.Task[None]],
        digest: RunningDigest | None = None,
    ) -> None:
        assert vm.memory is not None, "the memory is not reserved"
        self._attempt = attempt
        self._vm = vm
        self._memory = vm.memory
        self._array = vm.memory.array
        self._feed = feed
        self._spawn = spawn
        self._digest = digest
        self._log = Logger(part="target", attempt=attempt)
        self._loop = asyncio.get_running_loop()
        self._discard_lock = asyncio.Lock()
        self._pending_discards = 0
        self._lock = threading.Lock()
        self._install_lock = threading.Lock()
        """The thread of a replaced connection may still be installing the same pages."""

        self._stale_count = 0
        """Pages that counted as missing, but existed with other contents."""

        self._missing = np.zeros(vm.memory.pages, np.bool_)
        self._listed = no_runs()
        """The pages that were ever missing. No other entry of `_missing` is set."""

        self._missing_count = 0
        self._load_meter = LoadMeter()
        self._meter = FetchMeter()
        self._is_receiving = False
        self._report_timer: asyncio.TimerHandle | None = None
        self._error = ""
        self._faults: FaultHandler | None = None
        self._sock: socket.socket | None = None
        self._bitmap_sock: socket.socket | None = None
        """The connection on which the bitmap of missing pages was last sent."""

        self._awaits_late = self._has_late = self._is_complete = False
        self._has_begun = self._is_closing = self._is_handling_faults = False
        self._late_arrived = asyncio.Event()
        self._jobs: set[asyncio.Task[None]] = set()
        self._zeros = np.zeros((wire.PAGES_MAX, PAGE_BYTES // 8), np.uint64)

    # ---- Discarding (S7)

    def discard(self, first: int, bitmap: bytes) -> None:
        self._vm.has_missing_pages = True
        try:
            with self._lock:  # or the fault thread could take one for a page that was never used
                listed = runs_from_numbers(wire.apply_bitmap(self._missing, first, bitmap))
                self._listed = union(self._listed, listed)
        except BadBatch as error:
            self._error = str(error)
            return
        if not self._can_discard():
            return
        self._pending_discards += 1
        self._spawn(self._discard(listed))

    def _can_discard(self) -> bool:
        """Return whether pages may be discarded.

        Without fault handling the guest would read zeros.
        """
        worker = self._vm.worker
        if self._faults is None and worker is not None and worker.has_guest and not self._error:
            self._faults = worker.faults()
            if self._faults is None:
                is_linux = self._vm.spec.guest is not None
                self._error = NO_KERNEL_FAULTS if is_linux else NO_FAULT_HANDLING
                if worker.config.tracker == COMPARE:
                    self._error = NO_KERNEL_TRACKING
            else:
                try:
                    self._faults.set_blocking(True)
                except OSError as error:
                    self._error = f"the guest cannot be blocked on missing pages: {error.strerror}."
        return not self._error

    async def _discard(self, listed: Runs) -> None:
        async with self._discard_lock:
            job = asyncio.create_task(
                asyncio.to_thread(uffd_missing.punch_holes, self._memory.fd, listed)
            )
            self._vm.use(job)
            try:
                await asyncio.shield(job)
            except OSError as error:
                self._error = in_words(error)
            finally:
                self._pending_discards -= 1

    def finish_discard(self) -> None:
        """Emit `PagesDiscarded` once all pending discards are done."""
        if self._pending_discards:
            self._spawn(self._await_discards())
        else:
            self._loop.call_soon(self._on_discarded)

    async def _await_discards(self) -> None:
        async with self._discard_lock:
            self._on_discarded()

    def _on_discarded(self) -> None:
        if not self._is_closing:
            self._awaits_late = self._can_discard()
            self._start_fault_thread()
            self._missing_count = self.missing().pages
            self._feed(PagesDiscarded(self._attempt, self._missing_count, self._error))

    # ---- Late pages (S9) and fetching (S14)

    def attach(self, sock: socket.socket) -> None:
        """Take a new connection from the source, replacing any earlier one."""
        configure_socket(sock)
        sock.setblocking(True)
        set_timeout(sock, socket.SO_RCVTIMEO, PROGRESS_INTERVAL_S)
        with self._lock:
            self._shutdown_socket()
            self._sock = sock
            self._meter.on_connected()
        if self._has_begun:
            self._loop.call_soon(self._feed, PostcopyConnected(self._attempt))
        self._run_in_thread(self._receive, sock)

    async def wait_for_late_pages(self) -> None:
        """Wait until the late pages are in memory."""
        await self._late_arrived.wait()

    def missing(self) -> Runs:
        """Return a snapshot of the missing pages."""
        with self._lock:
            return marked_among(self._missing, self._listed)

    def begin(self) -> None:
        """Request all missing pages after the commit. Completes with `PostcopyDone`."""
        self._has_begun = True
        self._report_timer = self._loop.call_later(REPORT_INTERVAL_S, self._report_progress)
        self._start_fault_thread()
        connected = PostcopyConnected(self._attempt)
        broken = PostcopyDisconnected(
            self._attempt, "it has not connected.", left_pages=self._missing_count
        )
        self._loop.call_soon(self._feed, broken if self._sock is None else connected)
        self._request_if_ready()

    def _report_progress(self) -> None:
        if self._is_complete or self._is_closing:
            return
        self._report_timer = self._loop.call_later(REPORT_INTERVAL_S, self._report_progress)
        with self._lock:
            now = time.monotonic()
            progress = FetchProgressed(
                self._attempt,
                self._missing_count,
                self._meter.record(now),
                self._meter.has_long_wait(now),
                self._is_receiving,
            )
            self._is_receiving = False
        self._feed(progress)

    def _request_if_ready(self) -> None:
        if self._has_begun and self._has_late:
            self._run_in_thread(self._lock_and_request_all)

    def _start_fault_thread(self) -> None:
        """Start the fault thread early, so that its startup does not delay the guest's first
        fault.
        """
        if self._faults is not None and not self._is_handling_faults:
            self._is_handling_faults = True
            self._run_in_thread(self._fault_loop, self._faults)

    def _run_in_thread(self, work: Callable[..., None], *args: object) -> None:
        job = asyncio.create_task(asyncio.to_thread(work, *args))
        self._jobs.add(job)
        job.add_done_callback(self._jobs.discard)

    # ---- In threads

    def _fault_loop(self, faults: FaultHandler) -> None:
        """Request each page as soon as the guest faults on it. One that was never used is zero."""
        while (faulted := faults.wait_for_faults()) is not None:
            with self._lock:
                missing = [page for page in faulted if self._missing[page]]
                if new := self._meter.on_faults(missing, time.monotonic()):
                    self._send(PageRequest(self._attempt, new))
                for page in faulted:
                    if not self._missing[page]:
                        self._install_zeros(faults, page)

    def _install_zeros(self, faults: FaultHandler, page: int) -> None:
        """Wake the guest with a zero page, unless the page exists by now. Requires the lock."""
        with contextlib.suppress(OSError):  # the worker is gone, or no longer blocks
            faults.install(page, self._zeros[:1])

    def _lock_and_request_all(self) -> None:
        with self._lock:
            self._request_all()

    def _request_all(self) -> None:
        """Send the bitmap of missing pages once it is final, once per connection.

        Requires the lock.
        """
        if not (self._has_begun and self._has_late):
            return
        self._meter.start(time.monotonic())
        self._end_if_complete()  # the late pages may have been all, and then no source is needed
        if self._is_complete or self._sock in (None, self._bitmap_sock):
            return
        self._bitmap_sock = self._sock
        missing = marked_among(self._missing, self._listed)
        for part in wire.request_messages(self._attempt, missing):
            self._send(part)
        if awaited := self._meter.awaited:
            self._send(PageRequest(self._attempt, awaited))

    def _end_if_complete(self) -> None:
        """If no page is missing, notify the source and the core. Requires the lock."""
        if self._has_begun and self._has_late and not (self._missing_count or self._is_complete):
            self._is_complete = True
            record = replace(self._meter.record(time.monotonic()), load=self._load_meter.read())
            self._send(PagesComplete(self._attempt, record))
            if self._faults is not None:
                with contextlib.suppress(OSError):  # the worker is gone, which is reported
                    self._faults.set_blocking(False)
            digest = b"" if self._digest is None else self._digest.value
            self._post_event(PostcopyDone(self._attempt, digest, self._stale_count, record))

    def _receive(self, sock: socket.socket) -> None:
        """Receive batches on one connection until it ends or no page is missing."""
        reason = "the connection ended."
        try:
            self._lock_and_request_all()
            header = memoryview(bytearray(wire.HEADER_BYTES))
            listed = memoryview(bytearray(wire.PAGES_MAX * wire.NUMBER_BYTES))
            staging = allocate_buffer(wire.PAGES_MAX)
            while not self._is_complete:
                self._receive_batch(sock, header, listed, staging)
        except (OSError, ClusterError) as error:
            reason = f"the post-copy connection broke: {in_words(error)}."
        with self._lock, sock:
            if self._sock is not sock:
                return  # replaced by a newer connection
            self._sock = None
            if self._has_begun and not self._is_complete:
                self._post_event(
                    PostcopyDisconnected(self._attempt, reason, left_pages=self._missing_count)
                )

    def _receive_batch(
        self, sock: socket.socket, header: memoryview, listed: memoryview, staging: wire.Content
    ) -> None:
        receive_into(sock, header)
        head = wire.decode_header(header)
        if head.attempt != self._attempt:
            raise BadBatch(
                f"received pages of attempt {head.attempt} on a connection of attempt "
                f"{self._attempt}"
            )
        number_bytes = listed[: head.numbers_bytes]
        receive_into(sock, number_bytes)
        numbers = wire.decode_numbers(head, number_bytes, len(self._missing))
        content = staging[: head.payload_bytes // PAGE_BYTES]
        if len(content):
            payload = content.reshape(-1).view(np.uint8).data
            receive_into(sock, payload, partial(self._on_slow_pages, sock))
        if wire.batch_checksum(number_bytes, content) != head.checksum:
            raise BadBatch(f"checksum mismatch in a batch of {plural(head.pages, 'page')}")
        if head.kind in (wire.Kind.PAGES, wire.Kind.ZEROS):
            if head.kind is wire.Kind.ZEROS:
                content = self._zeros[: head.pages]
            wire_bytes = wire.HEADER_BYTES + head.numbers_bytes + head.payload_bytes
            with self._install_lock:
                self._install(sock, numbers, content, wire_bytes)
        else:
            if head.kind is wire.Kind.LATE_ENDED:
                with self._lock:
                    self._send_receipt(sock)
            self._apply_late_pages(head.kind, numbers, content)

    def _on_slow_pages(self, sock: socket.socket) -> None:
        """Keep both ends waiting for a batch that was sized for a faster link."""
        with self._lock:
            if sock is self._sock:
                self._is_receiving = True
                self._meter.on_pages(NO_PAGES, 0, time.monotonic())
                self._send(OutstandingPages(self._attempt, 0, b"", is_last=False))

    def _apply_late_pages(self, kind: wire.Kind, numbers: Pages, content: wire.Content) -> None:
        """Apply a batch of late pages.

        Repeats are ignored, since the guest may have resumed by then.
        """
        with self._lock:
            if self._has_late:
                return
            if not self._awaits_late:
                raise BadBatch("received late pages before the discard bitmap")
            if kind is wire.Kind.LATE:
                self._array[numbers] = content
                if self._digest is not None:
                    self._digest.update(numbers, content)
            elif kind is wire.Kind.ABSENT:
                new = numbers[~self._missing[numbers]]
                self._vm.has_missing_pages = True
                # Discard before marking: if this fails, the pages must still count as new on the
                # retry.
                uffd_missing.punch_holes(self._memory.fd, runs_from_numbers(new))
                self._listed = union(self._listed, runs_from_numbers(new))
                self._missing[new] = True
                self._missing_count += len(new)
            else:
                self._has_late = True
                self._post_event(LatePagesArrived(self._attempt, self._missing_count))

    def _install(
        self, sock: socket.socket, numbers: Pages, content: wire.Content, wire_bytes: int
    ) -> None:
        new = self._missing[numbers]
        if self._faults is None:
            # There is no guest that could touch them. Do not overwrite pages that have already
            # arrived.
            self._array[numbers[new]] = content[new]
        elif existing := self._faults.install_runs(runs_from_numbers(numbers), content):
            stale = new & np.isin(numbers, existing)
            stale[stale] = (self._array[numbers[stale]] != content[stale]).any(axis=1)
            self._stale_count += int(np.count_nonzero(stale))
            new &= ~stale
        if self._digest is not None:  # not from the memory, to which the guest may have written
            self._digest.update(numbers[new], content[new])
        with self._lock:
            self._missing_count -= int(np.count_nonzero(self._missing[numbers]))
            self._missing[numbers] = False
            self._meter.on_pages(numbers, wire_bytes, time.monotonic())
            self._send_receipt(sock)
            self._end_if_complete()

    def _send_receipt(self, sock: socket.socket) -> None:
        """Confirm a batch, unless its connection has been replaced. Requires the lock."""
        if sock is self._sock:
            self._send(PageRequest(self._attempt, ()))

    def _send(self, message: Message) -> None:
        """Send a message if connected. Lost page requests are repeated after reconnecting."""
        if self._sock is not None:
            with contextlib.suppress(OSError):
                self._sock.sendall(encode_frame(message))

    def _post_event(self, event: Event) -> None:
        if not self._is_closing:
            self._loop.call_soon_threadsafe(self._on_event, event)

    def _on_event(self, event: Event) -> None:
        if self._is_closing:
            return
        if isinstance(event, PostcopyDone) and event.record is not None:
            self._vm.has_missing_pages = False
            self._log.info(
                "pages-pulled",
                seconds=round(event.record.seconds + event.record.stalled_s, 3),
                awaited=event.record.faulted_pages,
                stale=self._stale_count,
            )
        self._feed(event)
        if isinstance(
            event, LatePagesArrived
        ):  # after feeding the event, which the paused guest is waiting for
            self._request_if_ready()
            self._late_arrived.set()

    # ---- Shutdown

    def _shutdown_socket(self) -> None:
        """Shut the socket down to wake blocked threads.

        Its descriptor stays open until they return.
        """
        if self._sock is not None:
            with contextlib.suppress(OSError):
                self._sock.shutdown(socket.SHUT_RDWR)

    async def close(self) -> None:
        """Stop installing pages. A guest that faults on a missing page stays blocked."""
        self._is_closing = True
        if self._report_timer is not None:
            self._report_timer.cancel()
        with self._lock:
            if self._has_begun and not self._is_complete:
                self._send(Abandoned(self._attempt, "the VM was stopped on the target."))
            self._shutdown_socket()
        if self._faults is not None:
            self._faults.stop()
        await asyncio.gather(*self._jobs, return_exceptions=True)
        async with self._discard_lock:
            if self._sock is not None:
                self._sock.close()
                self._sock = None
            if self._faults is not None:
                self._faults.close()
                self._faults = None
