"""Samples a guest's writes in the background.

A window starts when the pages are write-protected, and each dirty scan adds the pages written
since. A migration needs exclusive use of the dirty tracker, so it stops all samplers first.
"""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import TypeVar

import numpy as np

from agent.actions import SampleWrites
from agent.events import Event, QueryAnswered
from agent.forecast import sampling
from agent.forecast.prediction import Sample
from agent.forecast.samples import ScanResults, is_final_scan_useful, pass_durations_s, scan_times_s
from agent.io.clock import boottime
from agent.memory.io.compare_tracker import COMPARE
from agent.memory.io.dirty_tracker import DirtyTracker
from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import Runs, no_runs, union
from agent.memory.quantiles import distinct
from agent.migration.stream.compression import Compressor
from agent.vm.io.instance import SamplerHandle, VmInstance
from agent.vm.io.registry import VmManager
from protocol.errors import ClusterError
from protocol.io import timeouts
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import PAGE_BYTES

T = TypeVar("T")

PROBE_GROUPS = 64
GROUP_PAGES = 8
PROBE_PARTS = 8

DEFERRAL_MAX_S = 0.5
"""A migration that takes longer than this gets its forecast while it is still under way."""


class Sampler:
    """Executes `SampleWrites` actions."""

    def __init__(
        self,
        vms: VmManager,
        feed: Callable[[Event], None],
        spawn: Callable[..., asyncio.Task[None]],
    ) -> None:
        self._vms = vms
        self._feed = feed
        self._spawn = spawn

    def sample(self, action: SampleWrites) -> None:
        """Start sampling. The reply is delivered to the core as an event."""
        vm = self._vms.get(action.order.vm)
        if vm is None or vm.is_ending or vm.memory is None or vm.worker is None:
            reply = sampling.refusal_reply(
                action.order, f"{action.order.vm} is no longer on this node."
            )
            self._feed(QueryAnswered(reply))
            return
        handle = SamplerHandle()
        vm.samplers.add(handle)
        self._spawn(self._sample(action, vm, handle))

    async def _sample(self, action: SampleWrites, vm: VmInstance, handle: SamplerHandle) -> None:
        order = action.order
        try:
            try:
                await vm.stop_samplers(only_recordings=True)
                passes_s = pass_durations_s(order.longest_s, is_brief=order.is_brief)
                scans = await sample_writes(vm, passes_s, handle.stop)
            finally:
                handle.finished.set()
                vm.samplers.discard(handle)
            sample = await self._probe(vm, scans, order.options)
            compute = partial(sampling.forecast_reply, action, sample, scans.cost_s)
            if handle.stop.is_set() and sampling.is_first_round_short(order, sample):
                reply = await _compute_after_migration(vm, compute)
            else:
                reply = await asyncio.to_thread(compute)
        except ClusterError as error:
            reply = sampling.refusal_reply(order, error.message)
        except OSError as error:  # e.g. the worker died, and its page table with it
            reason = f"Cannot track the writes of {order.vm}: {error.strerror}."
            reply = sampling.refusal_reply(order, reason)
        self._feed(QueryAnswered(reply))

    async def _probe(self, vm: VmInstance, scans: ScanResults, options: MigrationOptions) -> Sample:
        """Add the page content statistics. Returns an empty sample if the memory is unavailable."""
        windows, memory = scans.windows(), vm.memory
        if vm.is_ending or vm.has_missing_pages or memory is None:
            return Sample((), 0)

        def probe() -> Sample:
            in_use = memory.in_use()
            shares = probe_pages(memory, in_use, options)
            positions = scans.write_positions(in_use)
            pages, usable = max(in_use.pages, 1), vm.spec.usable_pages
            return Sample(windows, pages, *shares, positions, usable, scans.compare_s)

        job = asyncio.create_task(asyncio.to_thread(probe))
        vm.use(job)
        return await asyncio.shield(job)


async def _compute_after_migration(vm: VmInstance, compute: Callable[[], T]) -> T:
    """Compute after the switchover, so that the copy does not have to wait for the GIL.

    The VM's teardown waits for the result, so a completed migration has it before it ends.
    """

    async def wait_and_compute() -> T:
        with suppress(TimeoutError):
            await asyncio.wait_for(vm.teardown_begun.wait(), DEFERRAL_MAX_S)
        return await asyncio.to_thread(compute)

    job = asyncio.create_task(wait_and_compute())
    vm.use(job)
    return await asyncio.shield(job)


async def sample_writes(
    vm: VmInstance, passes_s: Iterable[float], stop: asyncio.Event
) -> ScanResults:
    """Run the sampling passes, each with scans at increasing intervals, until done or `stop`."""
    assert vm.worker is not None, "sampling needs a worker"
    scans = ScanResults()
    if (tracker := vm.worker.tracker()).name == "idle":
        return ScanResults({1.0: [(1.0, 0)]})
    try:
        began_s, _ = await _timed_scan(tracker.begin, scans)  # it returns every page ever written
        after_copy = None
        if tracker.name == COMPARE:
            # A migration usually stops the sampler during the copy. One scan makes use of that.
            before_s = scans.cost_s
            at_s, written = await _timed_scan(tracker.scan, scans)
            scans.compare_s = scans.cost_s - before_s
            after_copy = (at_s - began_s, written)
        for until_s in passes_s:
            if stop.is_set():
                break
            await _run_pass(tracker, until_s, stop, scans)
        if after_copy is not None and not scans.by_window:
            window_s, written = after_copy
            scans.add(window_s, window_s, written)
    finally:
        await asyncio.to_thread(tracker.close)  # freeing a copy takes time
    return scans


async def _run_pass(
    tracker: DirtyTracker, until_s: float, stop: asyncio.Event, scans: ScanResults
) -> None:
    began_s, _ = await _timed_scan(tracker.collect, scans)
    pages, last_scan_s = no_runs(), 0.0
    for planned_s in scan_times_s(until_s):
        if planned_s < min(scans.compare_s, until_s):
            continue  # no window is shorter than a scan
        moment_s = planned_s
        with suppress(TimeoutError):
            async with timeouts.timeout(max(0.0, began_s + planned_s - boottime())):
                await stop.wait()
            moment_s = boottime() - began_s
            if not is_final_scan_useful(moment_s, last_scan_s):
                return
        at_s, more = await _timed_scan(tracker.collect, scans)
        pages, last_scan_s = union(pages, more), at_s - began_s
        scans.add(moment_s, last_scan_s, pages)
        if stop.is_set():
            return


async def _timed_scan(call: Callable[[], T], scans: ScanResults) -> tuple[float, T]:
    """Run a scan in a thread, and return the midpoint of its duration and its result."""

    def timed() -> tuple[float, float, T]:
        began_s = boottime()
        result = call()
        return began_s, boottime(), result

    began_s, ended_s, result = await asyncio.to_thread(timed)
    scans.cost_s += ended_s - began_s
    return (began_s + ended_s) / 2, result


def probe_pages(
    memory: VmMemory, in_use: Runs, options: MigrationOptions
) -> tuple[float, float, float]:
    """Examine some groups of adjacent pages in use.

    Returns the fraction of zero pages, the compressed size of the others as a fraction, and the
    compression throughput of one thread in bytes/s.
    """
    if not len(in_use):
        return 1.0, 1.0, 0.0
    starts = distinct(np.linspace(0, max(0, in_use.pages - GROUP_PAGES), PROBE_GROUPS).astype(int))
    ranks = np.concatenate([np.arange(at, min(at + GROUP_PAGES, in_use.pages)) for at in starts])
    totals = np.cumsum(in_use.counts)
    pages = ranks + (in_use.ends - totals)[np.searchsorted(totals, ranks, side="right")]
    # Copy in parts to limit peak memory: the first round allocates its buffers at the same time.
    parts = np.array_split(pages, PROBE_PARTS)
    full = np.concatenate([part[memory.array[part].any(axis=1)] for part in parts])
    zero_share = 1 - len(full) / len(pages)
    if options.compress is Compress.OFF or not len(full):
        return zero_share, 1.0, 0.0
    compressor, began_s, packed = Compressor(), boottime(), 0
    for part in np.array_split(full, min(PROBE_PARTS, len(full))):
        frame = compressor.compress(memory.array[part], options.level)
        packed += len(part) * PAGE_BYTES if frame is None else len(frame)
    raw = len(full) * PAGE_BYTES
    return zero_share, packed / raw, raw / max(boottime() - began_s, 1e-6)
