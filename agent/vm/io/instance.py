"""One VM of this node as its edge has it: memory, worker and disks, and who is using them."""

import asyncio
from dataclasses import dataclass, field
from typing import Any

from agent.io.clock import boottime
from agent.memory.image_cache import Hashes
from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import PageMap, Runs
from agent.vm.io.disk_attachment import DiskOfVm
from agent.vm.io.worker_handle import VmWorker
from protocol.names import Hold, Verify, VmSpec


@dataclass(slots=True, eq=False)
class Watch:
    """Somebody who watches a guest's writes: asked to end it, and it is over."""

    stop: asyncio.Event = field(default_factory=asyncio.Event)
    over: asyncio.Event = field(default_factory=asyncio.Event)


@dataclass(slots=True)
class Vm:
    """One VM that is here, or on its way. `uses` keeps its memory while threads work on it."""

    spec: VmSpec
    memory: VmMemory | None = None
    worker: VmWorker | None = None
    disk: DiskOfVm | None = None
    holds: Hold = Hold.NONE
    watching: asyncio.Task[None] | None = None
    making: asyncio.Task[None] | None = None
    uses: set[asyncio.Future[Any]] = field(default_factory=set)
    watches: set[Watch] = field(default_factory=set)
    """Who watches what the guest writes, and so uses what finds it."""

    look: asyncio.Future[Runs] | None = None
    """The last one at what the guest wrote, which its worker has to live to see."""

    is_ending: bool = False
    lacks_pages: bool = False
    """Some of its pages have not come: whoever reads one in this process makes it one of zeros."""

    is_unwanted: bool = False
    is_moved: bool = False
    image: Hashes | None = None
    """Of its pages, if this node had kept them; until the source has been told, or is not to be."""

    has_old_pages: bool = False
    seen_at_s: float = 0.0
    seen_bytes: int = 0

    def is_wanted(self) -> bool:
        """Whether long work on its memory is worth going on with; asked from any thread."""
        return not self.is_ending

    def use(self, job: asyncio.Future[Any]) -> None:
        """Keep the memory until `job` has ended, whoever stops waiting for it."""
        self.uses.add(job)
        job.add_done_callback(self.uses.discard)

    async def end_watches(self) -> None:
        """Afterwards nobody else looks for the guest's writes: what one finds is lost to others."""
        watches = list(self.watches)
        for watch in watches:
            watch.stop.set()
        for watch in watches:
            await watch.over.wait()

    def keep_worker(self, spawned: asyncio.Task[VmWorker]) -> None:
        if not spawned.cancelled() and spawned.exception() is None:
            self.worker = spawned.result()

    async def digest(self, verify: Verify, missing: PageMap | None = None) -> bytes:
        """The hash of its pages but the `missing`, taken in a thread that keeps them."""
        assert self.memory is not None, "only a VM with memory is compared"
        assert missing is not None or not self.lacks_pages, "what has not come cannot be hashed"
        sampled = verify is Verify.SAMPLED
        job = asyncio.create_task(asyncio.to_thread(self.memory.digest, sampled, missing))
        self.use(job)
        return await asyncio.shield(job)

    def look_from_now(self, written_bytes: int) -> None:
        """The next look at the guest's rate counts from here."""
        self.seen_at_s, self.seen_bytes = boottime(), written_bytes
