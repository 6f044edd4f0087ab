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
from collections.abc import Callable, Sequence

import numpy as np

from agent.events import Event
from agent.io.log import Log
from agent.memory.io import uffd_missing
from agent.memory.io.uffd_missing import Faults
from agent.memory.page_runs import PageMap, Pages, Runs, runs_from_numbers
from agent.memory.quantiles import quantiles
from agent.migration.postcopy import wire
from agent.migration.postcopy.events import (
    LateLanded,
    MissingCounted,
    PullBroke,
    PullDone,
    PullJoined,
)
from agent.migration.postcopy.io.socket_options import receive_into, tuned
from agent.migration.stream.io.pages import room_for
from agent.vm.io.instance import Vm
from protocol.codec import encode_frame
from protocol.errors import BadBatch, ClusterError
from protocol.messages import Abandoned, Message, PagesComplete, PagesWanted
from protocol.names import PAGE_BYTES, AttemptId
from protocol.units import plural

NO_WATCH = "this machine's kernel cannot block a guest on a missing page."


class Pulling:
    """The missing pages of one attempt, from the first discard until the last page arrives."""

    def __init__(
        self,
        attempt: AttemptId,
        vm: Vm,
        feed: Callable[[Event], None],
        spawn: Callable[..., asyncio.Task[None]],
    ) -> None:
        assert vm.memory is not None, "the memory is not reserved"
        self._attempt = attempt
        self._vm = vm
        self._memory = vm.memory
        self._array = vm.memory.array
        self._feed = feed
        self._spawn = spawn
        self._log = Log(part="target", attempt=attempt)
        self._loop = asyncio.get_running_loop()
        self._turn = asyncio.Lock()
        self._punches = 0
        self._lock = threading.Lock()
        self._missing = np.zeros(vm.memory.pages, np.bool_)
        self._left = 0
        self._awaited: dict[int, float] = {}
        self._waits_s: list[float] = []
        self._trouble = ""
        self._is_whole = False
        """Nothing was discarded, and nothing will be."""

        self._faults: Faults | None = None
        self._sock: socket.socket | None = None
        self._asked: socket.socket | None = None
        """The connection on which the bitmap of missing pages was last sent."""

        self._awaits_late = self._has_late = self._is_complete = False
        self._has_begun = self._is_closing = self._is_asking = False
        self._began_s = 0.0
        self._jobs: set[asyncio.Task[None]] = set()
        self._zeros = np.zeros((wire.PAGES_MAX, PAGE_BYTES // 8), np.uint64)

    # ---- Discarding (S7)

    def punch(self, first: int, bitmap: bytes) -> None:
        self._vm.lacks_pages = True
        try:
            named = runs_from_numbers(wire.mark(self._missing, first, bitmap))
        except BadBatch as error:
            self._trouble = str(error)
            return
        if not self._can_lack():
            return
        self._punches += 1
        self._spawn(self._punch(named))

    def _can_lack(self) -> bool:
        """Return whether pages may be discarded.

        Without fault handling the guest would read zeros.
        """
        worker = self._vm.worker
        if self._faults is None and worker is not None and worker.has_guest and not self._trouble:
            self._faults = worker.faults()
            if self._faults is None:
                self._trouble, self._is_whole = NO_WATCH, True
        return not self._trouble

    async def _punch(self, named: Runs) -> None:
        async with self._turn:
            job = asyncio.create_task(asyncio.to_thread(uffd_missing.punch, self._memory.fd, named))
            self._vm.use(job)
            try:
                await asyncio.shield(job)
            except OSError as error:
                self._trouble = str(error)
            finally:
                self._punches -= 1

    def count(self) -> None:
        """Emit `PagesDiscarded` once all pending discards are done."""
        if self._punches:
            self._spawn(self._count())
        else:
            self._loop.call_soon(self._counted)

    async def _count(self) -> None:
        async with self._turn:
            self._counted()

    def _counted(self) -> None:
        if not self._is_closing:
            self._awaits_late = self._can_lack()
            self._begin_asking()
            if self._is_whole:  # fall back to pre-copy
                self._missing[:] = False
                self._vm.lacks_pages = False
            self._left = int(np.count_nonzero(self._missing))
            counted = MissingCounted(self._attempt, self._left, self._trouble, self._is_whole)
            self._feed(counted)

    # ---- Late pages (S9) and fetching (S14)

    def join(self, sock: socket.socket) -> None:
        """Take a new connection from the source, replacing any earlier one."""
        tuned(sock)
        sock.setblocking(True)
        with self._lock:
            self._shut()
            self._sock = sock
        if self._has_begun:
            self._loop.call_soon(self._feed, PullJoined(self._attempt))
        self._run(self._receive, sock)

    def missing(self) -> PageMap:
        """Return a snapshot of the missing pages."""
        with self._lock:
            return self._missing.copy()

    def begin(self) -> None:
        """Request all missing pages after the commit. Completes with `PostcopyDone`."""
        self._has_begun = True
        self._began_s = time.monotonic()
        self._begin_asking()
        joined = PullJoined(self._attempt)
        broken = PullBroke(self._attempt, "it has not connected.", left_pages=self._left)
        self._loop.call_soon(self._feed, broken if self._sock is None else joined)
        self._ask_when_known()

    def _ask_when_known(self) -> None:
        if self._has_begun and self._has_late:
            self._run(self._go_on)

    def _begin_asking(self) -> None:
        """Start the fault thread early, so that its startup does not delay the guest's first
        fault.
        """
        if self._faults is not None and not self._is_asking:
            self._is_asking = True
            self._run(self._ask, self._faults)

    def _run(self, work: Callable[..., None], *args: object) -> None:
        job = asyncio.create_task(asyncio.to_thread(work, *args))
        self._jobs.add(job)
        job.add_done_callback(self._jobs.discard)

    # ---- In threads

    def _ask(self, watch: Faults) -> None:
        """Request each page as soon as the guest faults on it."""
        while (touched := watch.wanted()) is not None:
            now = time.monotonic()
            with self._lock:
                new = [
                    page
                    for page in dict.fromkeys(touched)
                    if self._missing[page] and page not in self._awaited
                ]
                self._awaited.update(dict.fromkeys(new, now))
                if new:
                    self._say(PagesWanted(self._attempt, tuple(new)))

    def _go_on(self) -> None:
        with self._lock:
            self._ask_for_all()

    def _ask_for_all(self) -> None:
        """Send the bitmap of missing pages once it is final, once per connection.

        Requires the lock.
        """
        if not (self._has_begun and self._has_late) or self._sock in (None, self._asked):
            return
        self._asked = self._sock
        for part in wire.lacking_parts(self._attempt, self._missing) if self._left else ():
            self._say(part)
        if self._awaited:
            self._say(PagesWanted(self._attempt, tuple(sorted(self._awaited))))
        self._end_if_complete()

    def _end_if_complete(self) -> None:
        """If no page is missing, notify the source and the core. Requires the lock."""
        if self._has_begun and self._has_late and not (self._left or self._is_complete):
            self._is_complete = True
            self._say(PagesComplete(self._attempt, *waits_of(self._waits_s)))
            self._tell(PullDone(self._attempt))

    def _receive(self, sock: socket.socket) -> None:
        """Receive batches on one connection until it ends or no page is missing."""
        reason = "the connection ended."
        try:
            self._go_on()
            header = memoryview(bytearray(wire.HEADER_BYTES))
            named = memoryview(bytearray(wire.PAGES_MAX * wire.NUMBER_BYTES))
            staging = room_for(wire.PAGES_MAX)
            while not self._is_complete:
                self._receive_batch(sock, header, named, staging)
        except (OSError, ClusterError) as error:
            reason = f"the post-copy connection broke: {error}."
        with self._lock, sock:
            if self._sock is not sock:
                return  # replaced by a newer connection
            self._sock = None
            if self._has_begun and not self._is_complete:
                self._tell(PullBroke(self._attempt, reason, left_pages=self._left))

    def _receive_batch(
        self, sock: socket.socket, header: memoryview, named: memoryview, staging: wire.Content
    ) -> None:
        receive_into(sock, header)
        head = wire.decode_header(header)
        if head.attempt != self._attempt:
            raise BadBatch(
                f"received pages of attempt {head.attempt} on a connection of attempt "
                f"{self._attempt}"
            )
        words = named[: head.numbers_bytes]
        receive_into(sock, words)
        numbers = wire.decode_numbers(head, words, len(self._missing))
        content = staging[: head.payload_bytes // PAGE_BYTES]
        if len(content):
            receive_into(sock, content.reshape(-1).view(np.uint8).data)
        if wire.checksum_of(words, content) != head.checksum:
            raise BadBatch(f"checksum mismatch in a batch of {plural(head.pages, 'page')}")
        if head.kind in (wire.Kind.PAGES, wire.Kind.ZEROS):
            self._bring(numbers, content if len(content) else self._zeros[: head.pages])
        else:
            self._take_late(head.kind, numbers, content)

    def _take_late(self, kind: wire.Kind, numbers: Pages, content: wire.Content) -> None:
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
            elif kind is wire.Kind.ABSENT:
                new = numbers[~self._missing[numbers]]
                self._vm.lacks_pages = True
                # Discard before marking: if this fails, the pages must still count as new on the
                # retry.
                uffd_missing.punch(self._memory.fd, runs_from_numbers(new))
                self._missing[new] = True
                self._left += len(new)
            else:
                self._has_late = True
                self._tell(LateLanded(self._attempt, self._left))

    def _bring(self, numbers: Pages, content: wire.Content) -> None:
        if self._faults is None:
            # There is no guest that could touch them. Do not overwrite pages that have already
            # arrived.
            new = self._missing[numbers]
            self._array[numbers[new]] = content[new]
        else:
            self._faults.bring_all(runs_from_numbers(numbers), content)
        now = time.monotonic()
        with self._lock:
            self._left -= int(np.count_nonzero(self._missing[numbers]))
            self._missing[numbers] = False
            if self._awaited:
                for page in self._awaited.keys() & set(numbers.tolist()):
                    self._waits_s.append(now - self._awaited.pop(page))
            self._end_if_complete()

    def _say(self, message: Message) -> None:
        """Send a message if connected. Lost page requests are repeated after reconnecting."""
        if self._sock is not None:
            with contextlib.suppress(OSError):
                self._sock.sendall(encode_frame(message))

    def _tell(self, event: Event) -> None:
        if not self._is_closing:
            self._loop.call_soon_threadsafe(self._heard, event)

    def _heard(self, event: Event) -> None:
        if self._is_closing:
            return
        if isinstance(event, PullDone):
            self._vm.lacks_pages = False
            self._log.info(
                "pages-pulled",
                seconds=round(time.monotonic() - self._began_s, 3),
                awaited=len(self._waits_s),
            )
        self._feed(event)
        if isinstance(
            event, LateLanded
        ):  # after feeding the event, which the paused guest is waiting for
            self._ask_when_known()

    # ---- Shutdown

    def _shut(self) -> None:
        """Shut the socket down to wake blocked threads.

        Its descriptor stays open until they return.
        """
        if self._sock is not None:
            with contextlib.suppress(OSError):
                self._sock.shutdown(socket.SHUT_RDWR)

    async def close(self) -> None:
        """Stop installing pages. A guest that faults on a missing page stays blocked."""
        self._is_closing = True
        with self._lock:
            if self._has_begun and not self._is_complete:
                self._say(Abandoned(self._attempt, "the VM was stopped on the target."))
            self._shut()
        if self._faults is not None:
            self._faults.stop()
        await asyncio.gather(*self._jobs, return_exceptions=True)
        async with self._turn:
            if self._sock is not None:
                self._sock.close()
                self._sock = None
            if self._faults is not None:
                self._faults.close()
                self._faults = None


def waits_of(waits_s: Sequence[float]) -> tuple[int, float, float]:
    """Return the number of waits, their median and their 99th percentile."""
    if not waits_s:
        return 0, 0.0, 0.0
    median_s, p99_s = quantiles(waits_s, (0.5, 0.99))
    return len(waits_s), median_s, p99_s
