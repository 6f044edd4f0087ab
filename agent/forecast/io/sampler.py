"""Samples a guest's writes in the background.

A window starts when the pages are write-protected, and each dirty scan adds the pages written
since. A migration needs exclusive use of the dirty tracker, so it stops all samplers first.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import TypeVar

import numpy as np

from agent.actions import SampleWrites
from agent.events import Answered, Event
from agent.forecast import sampling
from agent.forecast.prediction import Sample
from agent.forecast.samples import Looks, is_worth_a_look, moments_s, passes_s
from agent.io.clock import boottime
from agent.memory.io.dirty_tracker import DirtyTracker
from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import no_runs, union
from agent.memory.quantiles import distinct
from agent.migration.stream.compression import Packer
from agent.vm.io.instance import Vm, Watch
from agent.vm.io.registry import Vms
from protocol.errors import ClusterError
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import PAGE_BYTES

Found = TypeVar("Found")

PROBE_GROUPS = 64
GROUP_PAGES = 8
PROBE_PARTS = 8


class Sampler:
    """Executes `SampleWrites` actions."""

    def __init__(
        self,
        vms: Vms,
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
            gone = sampling.refused(action.order, f"{action.order.vm} is no longer on this node.")
            self._feed(Answered(gone))
            return
        watch = Watch()
        vm.watches.add(watch)
        self._spawn(self._sample(action, vm, watch))

    async def _sample(self, action: SampleWrites, vm: Vm, watch: Watch) -> None:
        order = action.order
        try:
            try:
                seen = await look(vm, order.longest_s, watch.stop)
            finally:
                watch.over.set()
                vm.watches.discard(watch)
            sample = await self._probe(vm, seen, order.travel)
            told = await asyncio.to_thread(sampling.answer, action, sample, seen.cost_s)
        except ClusterError as error:
            told = sampling.refused(order, error.message)
        except OSError as error:  # e.g. the worker died, and its page table with it
            reason = f"Cannot track the writes of {order.vm}: {error.strerror}."
            told = sampling.refused(order, reason)
        self._feed(Answered(told))

    async def _probe(self, vm: Vm, seen: Looks, travel: MigrationOptions) -> Sample:
        """Add the page content statistics. Returns an empty sample if the memory is unavailable."""
        windows, memory = seen.windows(), vm.memory
        if vm.is_ending or vm.lacks_pages or memory is None:
            return Sample((), 0)
        job = asyncio.create_task(asyncio.to_thread(probe, memory, travel))
        vm.use(job)
        zero_share, packed_share, speed = await asyncio.shield(job)
        places = seen.places(memory.pages)
        return Sample(windows, memory.pages, zero_share, packed_share, speed, places)


async def look(vm: Vm, longest_s: float, stop: asyncio.Event) -> Looks:
    """Run the sampling passes, each with scans at increasing intervals, until done or `stop`."""
    assert vm.worker is not None, "sampling needs a worker"
    seen = Looks()
    if (tracker := vm.worker.tracker()).name == "idle":
        return Looks({1.0: [(1.0, 0)]})
    try:
        await _timed(tracker.begin, seen)  # the first scan returns every page ever written
        for until_s in passes_s(longest_s):
            if stop.is_set():
                break
            await _pass(tracker, until_s, stop, seen)
    finally:
        tracker.close()
    return seen


async def _pass(tracker: DirtyTracker, until_s: float, stop: asyncio.Event, seen: Looks) -> None:
    began_s, _ = await _timed(tracker.collect, seen)
    pages, looked_s = no_runs(), 0.0
    for planned_s in moments_s(until_s):
        moment_s = planned_s
        with suppress(TimeoutError):
            async with asyncio.timeout(max(0.0, began_s + planned_s - boottime())):
                await stop.wait()
            moment_s = boottime() - began_s
            if not is_worth_a_look(moment_s, looked_s):
                return
        at_s, more = await _timed(tracker.collect, seen)
        pages, looked_s = union(pages, more), at_s - began_s
        seen.add(moment_s, looked_s, pages)
        if stop.is_set():
            return


async def _timed(call: Callable[[], Found], seen: Looks) -> tuple[float, Found]:
    """Run a scan in a thread, and return the midpoint of its duration and its result."""

    def timed() -> tuple[float, float, Found]:
        began_s = boottime()
        found = call()
        return began_s, boottime(), found

    began_s, ended_s, found = await asyncio.to_thread(timed)
    seen.cost_s += ended_s - began_s
    return (began_s + ended_s) / 2, found


def probe(memory: VmMemory, travel: MigrationOptions) -> tuple[float, float, float]:
    """Examine some groups of adjacent pages.

    Returns the fraction of zero pages, the compressed size of the others as a fraction, and the
    compression throughput of one thread in bytes/s.
    """
    starts = distinct(np.linspace(0, max(0, memory.pages - GROUP_PAGES), PROBE_GROUPS).astype(int))
    pages = np.concatenate([np.arange(at, min(at + GROUP_PAGES, memory.pages)) for at in starts])
    # Copy in parts to limit peak memory: the first round allocates its buffers at the same time.
    parts = np.array_split(pages, PROBE_PARTS)
    full = np.concatenate([part[memory.array[part].any(axis=1)] for part in parts])
    zero_share = 1 - len(full) / len(pages)
    if travel.compress is Compress.OFF or not len(full):
        return zero_share, 1.0, 0.0
    packer, began_s, packed = Packer(), boottime(), 0
    for part in np.array_split(full, min(PROBE_PARTS, len(full))):
        frame = packer.pack(memory.array[part], travel.level)
        packed += len(part) * PAGE_BYTES if frame is None else len(frame)
    raw = len(full) * PAGE_BYTES
    return zero_share, packed / raw, raw / max(boottime() - began_s, 1e-6)
