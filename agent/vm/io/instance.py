"""The I/O layer's record of one VM: its memory, worker and disks, and the tasks that use them."""

import asyncio
from dataclasses import dataclass, field
from typing import Any

from agent.io.clock import boottime
from agent.memory.image_cache import Hashes
from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import Runs
from agent.vm.io.disk_attachment import DiskAttachment
from agent.vm.io.worker_handle import VmWorker
from agent.vm.qemu.integration import IntegrationMonitor
from protocol.names import Hold, Verify, VmSpec


@dataclass(slots=True, eq=False)
class SamplerHandle:
    """A handle on a running write sampler: set `stop`, then wait for `finished`."""

    stop: asyncio.Event = field(default_factory=asyncio.Event)
    finished: asyncio.Event = field(default_factory=asyncio.Event)
    is_recording: bool = False


@dataclass(slots=True)
class VmInstance:
    """One local or incoming VM. Its memory stays mapped until all jobs in `uses` are done."""

    spec: VmSpec
    memory: VmMemory | None = None
    worker: VmWorker | None = None
    disk: DiskAttachment | None = None
    holds: Hold = Hold.NONE
    state_task: asyncio.Task[None] | None = None
    create_task: asyncio.Task[None] | None = None
    uses: set[asyncio.Future[Any]] = field(default_factory=set)
    samplers: set[SamplerHandle] = field(default_factory=set)
    """Running write samplers, which use the VM's dirty tracker."""

    final_scan: asyncio.Future[Runs] | None = None
    """The final dirty scan. The worker must stay alive until it completes."""

    is_ending: bool = False
    teardown_begun: asyncio.Event = field(default_factory=asyncio.Event)
    has_missing_pages: bool = False
    """Post-copy pages are missing.

    Reading a missing page in this process would turn it into a zero page.
    """

    releasing: asyncio.Lock = field(default_factory=asyncio.Lock)
    """A worker's death and an order to destroy its VM can both release it."""

    is_destroy_requested: bool = False
    is_moved: bool = False
    final_digest: bytes = b""
    """The digest of the memory that a guest left here when it moved, if that was requested."""

    image: Hashes | None = None
    """Page hashes of a cached memory image, until they are sent to the source or not needed."""

    has_cached_image: bool = False
    rate_start_s: float = 0.0
    rate_start_bytes: int = 0
    services: IntegrationMonitor = field(default_factory=IntegrationMonitor)

    def is_wanted(self) -> bool:
        """Return whether long-running work on the VM's memory should continue. Thread-safe."""
        return not self.is_ending

    def use(self, job: asyncio.Future[Any]) -> None:
        """Keep the memory mapped until `job` is done, even if its caller is cancelled."""
        self.uses.add(job)
        job.add_done_callback(self.uses.discard)

    async def stop_samplers(self, *, only_recordings: bool = False) -> None:
        """Stop all samplers. A dirty scan consumes dirty bits, so only one user may run scans."""
        samplers = [
            candidate
            for candidate in self.samplers
            if candidate.is_recording or not only_recordings
        ]
        for sampler in samplers:
            sampler.stop.set()
        for sampler in samplers:
            await sampler.finished.wait()

    def on_worker_spawned(self, spawned: asyncio.Task[VmWorker]) -> None:
        if not spawned.cancelled() and spawned.exception() is None:
            self.worker = spawned.result()

    async def digest(self, verify: Verify, missing: Runs | None = None) -> bytes:
        """Hash all pages except `missing` in a thread, keeping the memory mapped meanwhile."""
        assert self.memory is not None, "the VM has no memory"
        assert missing is not None or not self.has_missing_pages, "cannot hash missing pages"
        sampled = verify is Verify.SAMPLED
        job = asyncio.create_task(asyncio.to_thread(self.memory.digest, sampled, missing))
        self.use(job)
        return await asyncio.shield(job)

    def reset_rate(self, written_bytes: int) -> None:
        """Start a new interval for measuring the guest's write rate."""
        self.rate_start_s, self.rate_start_bytes = boottime(), written_bytes
