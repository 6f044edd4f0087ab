"""Records which pages a guest writes, for `hvlab trace record`.

A scan consumes dirty bits, so a recording needs the tracker for itself. It registers as a sampler,
and a migration ends all samplers before its own first scan. A forecast ends it too.
"""

import asyncio
import secrets
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace

import numpy as np

from agent.events import Event, QueryAnswered
from agent.forecast.io.sampler import probe_pages
from agent.forecast.sampling import recording_reply
from agent.io.clock import boottime
from agent.memory.contents import without_zeros
from agent.memory.io.dirty_tracker import DirtyTracker
from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import Runs, intersect, minus, no_runs, union
from agent.vm.io.instance import SamplerHandle, VmInstance
from agent.vm.io.registry import VmManager
from protocol.errors import ClusterError
from protocol.io import timeouts
from protocol.messages import ReadRecording, RecordWrites, WritesRecorded
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import Incarnation
from protocol.traces.recording import RecordingText, interval_line
from protocol.traces.trace import Ranges, format_pages

RECORDINGS_MAX, PART_BYTES = 4, 32 * 1024
"""The parts of all recordings together fill at most half of the control link's send queue."""

UNREAD_S_MAX = 30.0


@dataclass(slots=True)
class _Recording:
    """`reason` says why it ended early, once `is_over`."""

    incarnation: Incarnation
    expiry: asyncio.TimerHandle
    handle: SamplerHandle = field(default_factory=lambda: SamplerHandle(is_recording=True))
    text: RecordingText = field(default_factory=RecordingText)
    written: Runs = field(default_factory=no_runs)
    is_stop_requested: bool = False
    is_over: bool = False
    reason: str = ""


class Recorder:
    """Executes `RecordWrites` and `ReadRecording`. Each completes with `QueryAnswered`."""

    def __init__(
        self,
        vms: VmManager,
        feed: Callable[[Event], None],
        spawn: Callable[..., asyncio.Task[None]],
        in_blackout: Callable[[], bool],
        unread_s_max: float = UNREAD_S_MAX,
    ) -> None:
        self._vms, self._feed, self._spawn = vms, feed, spawn
        self._in_blackout, self._unread_s_max = in_blackout, unread_s_max
        self._recordings: dict[str, _Recording] = {}

    def execute(self, order: RecordWrites | ReadRecording) -> None:
        reply = self._start(order) if isinstance(order, RecordWrites) else self._read(order)
        asyncio.get_running_loop().call_soon(self._feed, QueryAnswered(reply))

    def _start(self, order: RecordWrites) -> WritesRecorded:
        vm = self._vms.get(order.vm)
        if vm is None or vm.is_ending or vm.worker is None or vm.has_missing_pages:
            return recording_reply(order, f"{order.vm} is not running on this node.")
        if vm.samplers:
            reason = f"{order.vm} is already being recorded or estimated: try again afterwards."
            return recording_reply(order, reason)
        if len(self._recordings) >= RECORDINGS_MAX:
            reason = f"A node makes at most {RECORDINGS_MAX} recordings at once: try again later."
            return recording_reply(order, reason)
        name = secrets.token_hex(8)
        recording = self._recordings[name] = _Recording(order.incarnation, self._expire_later(name))
        vm.samplers.add(recording.handle)
        vm.use(self._spawn(self._record(order, vm, recording)))
        return replace(recording_reply(order), recording=name)

    def _read(self, order: ReadRecording) -> WritesRecorded:
        recording = self._recordings.get(name := order.recording)
        if recording is None or recording.incarnation != order.incarnation:
            reason = (
                "The node does not have this recording: it has rejoined, or nobody has read the "
                f"recording for {self._unread_s_max:g} s."
            )
            return recording_reply(order, reason)
        if (part := recording.text.read(order.offset, PART_BYTES)) is None:
            return recording_reply(order, f"Offset {order.offset} is not in the unread text.")
        if order.stop:
            recording.is_stop_requested = True
            recording.handle.stop.set()
        recording.expiry.cancel()
        if is_complete := recording.is_over and not part:
            del self._recordings[name]
        else:
            recording.expiry = self._expire_later(name)
        reply = recording_reply(order, recording.reason if is_complete else "")
        return replace(reply, recording=name, text=part, is_complete=is_complete)

    def _expire_later(self, name: str) -> asyncio.TimerHandle:
        return asyncio.get_running_loop().call_later(
            self._unread_s_max, lambda: self._recordings.pop(name).handle.stop.set()
        )

    async def _record(self, order: RecordWrites, vm: VmInstance, recording: _Recording) -> None:
        memory = vm.memory
        try:
            try:
                assert vm.worker is not None, "checked at the start"
                assert memory is not None, "a VM with a worker has memory"
                tracker = vm.worker.tracker()
                try:
                    in_use = await self._scan_until_end(order, memory, tracker, recording)
                finally:
                    await asyncio.to_thread(tracker.close)  # freeing a copy takes time
            finally:
                vm.samplers.discard(recording.handle)
                recording.handle.finished.set()
            if recording.handle.stop.is_set() and not recording.is_stop_requested:
                cause = "it was stopped" if vm.is_ending else "a migration or an estimate began"
                recording.reason = f"The recording of {order.vm} ended early, because {cause}."
            shares = await asyncio.to_thread(_measure_shares, memory, in_use, recording.written)
            recording.text.add_keys(**shares)
        except ClusterError as error:
            recording.reason = error.message
        except OSError as error:  # e.g. the worker died, and its page table with it
            recording.reason = f"Cannot track the writes of {order.vm}: {error.strerror}."
        finally:
            recording.is_over = True

    async def _scan_until_end(
        self, order: RecordWrites, memory: VmMemory, tracker: DirtyTracker, recording: _Recording
    ) -> Runs:
        """Add the intervals to the text, and return the pages that were in use at the start."""
        stop = recording.handle.stop
        await asyncio.to_thread(tracker.begin)
        began_s = boottime()
        if stop.is_set():
            return no_runs()
        in_use = await asyncio.to_thread(lambda: without_zeros(memory.array, memory.in_use()))
        listed = await asyncio.to_thread(format_pages, _ranges(in_use))
        recording.text.add_keys(memory_bytes=memory.memory_bytes, in_use=listed)

        def scan() -> tuple[float, bytes, int]:
            pages, at_s = tracker.collect(), boottime()
            recording.written = union(recording.written, pages)
            return at_s, interval_line(at_s - began_s, _ranges(pages)), len(pages)

        due_s, end_s = began_s + order.interval_s, began_s + order.duration_s
        while not await _is_set_by(stop, min(due_s, end_s)):
            if self._in_blackout():  # another guest is paused, and must not wait for a processor
                await _is_set_by(stop, boottime() + order.interval_s)
                continue
            before_s = boottime()
            at_s, line, ranges = await asyncio.to_thread(scan)
            if not recording.text.add_interval(line, ranges):
                recording.reason = "The trace has reached its size limit: use a longer interval."
                break
            if at_s >= end_s:
                break
            # Scans take at most half of the time.
            due_s = max(due_s + order.interval_s, 2 * boottime() - before_s)
        return in_use


async def _is_set_by(event: asyncio.Event, deadline_s: float) -> bool:
    with suppress(TimeoutError):
        async with timeouts.timeout(max(0.0, deadline_s - boottime())):
            await event.wait()
    return event.is_set()


def _ranges(runs: Runs) -> Ranges:
    return np.column_stack((runs.starts, runs.ends))


def _measure_shares(memory: VmMemory, in_use: Runs, written: Runs) -> dict[str, float]:
    """Return how well a sample of the unwritten pages compresses, and one of the written."""
    allocated, shares = memory.in_use(), {}
    for key, pages in (
        ("compressed_share", minus(in_use, written)),
        ("written_compressed_share", written),
    ):
        if len(pages := intersect(pages, allocated)):
            zeros, packed, _ = probe_pages(memory, pages, MigrationOptions(compress=Compress.ZSTD))
            shares[key] = min(1.0, packed * (1 - zeros))
    return shares
