"""Executes the core's VM actions: manages the memory, workers and disks of this node's VMs."""

import asyncio
import contextlib
import os
from collections.abc import Callable, Collection, Coroutine, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, TypeVar

from agent.actions import MirrorStorage
from agent.events import (
    Event,
    GuestIoDrained,
    GuestObserved,
    GuestPaused,
    GuestResumed,
    MirrorFailed,
    PauseFailed,
    VmCreated,
    VmDestroyed,
    VmFailed,
)
from agent.io.clock import boottime
from agent.memory.io.dirty_tracker import KERNEL
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.image_cache import ImageCache, hash_image
from agent.memory.page_runs import all_pages
from agent.network.io.proxy_adapter import TunnelConfig, find_tunnel
from agent.network.io.switch_link import VmSwitchConfig
from agent.vm.io.control_block import LeasePage, WorkerState
from agent.vm.io.disk_attachment import DiskAttachment
from agent.vm.io.files import VmStorage
from agent.vm.io.fork_server import ForkServer
from agent.vm.io.instance import VmInstance
from agent.vm.io.isos import IsoFiles
from agent.vm.io.memory_guard import MemoryGuard
from agent.vm.io.saved_memory import PausedVm
from agent.vm.io.worker import WorkerConfig
from agent.vm.io.worker_handle import VmWorker, WorkerDied
from agent.vm.qemu.io.integration import sample_services
from agent.vm.save_events import StateNotWritten, StateWritten
from agent.vm.spec_events import ApplySpec, SpecApplied
from protocol.errors import ClusterError
from protocol.io import timeouts
from protocol.io.machine_memory import machine_memory
from protocol.io.os_errors import in_words
from protocol.messages.disk_io import DiskIo
from protocol.names import Epoch, Hold, VmDisk, VmName, VmSpec
from protocol.workload import disk_bytes, expected_memory_bytes, uses_disk

T = TypeVar("T")

LINGER_S = 0.005
"""How long a paused source worker outlives a post-copy switchover.

Tearing down its page table takes CPU time, which a target on the same machine needs at that moment.
"""


READINESS_POLL_S = 0.02
RESUME_MAX_S = 10

RATE_INTERVAL_S_MIN = 0.02
"""A guest that has just resumed has had no time to write, which says nothing about its rate."""


class VmManager:
    """Creates, pauses, monitors and destroys VMs, and reports the results as events."""

    def __init__(
        self,
        fork_server: ForkServer,
        lease: LeasePage,
        tracker: str,
        storage: VmStorage,
        feed: Callable[[Event], None],
        spawn: Callable[..., asyncio.Task[None]],
        *,
        kept: ImageCache | None = None,
        tunnels: Sequence[TunnelConfig] = (),
        vm_switch: VmSwitchConfig | None = None,
        isos: IsoFiles | None = None,
        linux_tracker: str = KERNEL,
    ) -> None:
        self._image_cache = ImageCache() if kept is None else kept
        self._tunnels, self._vm_switch = tunnels, vm_switch
        self._isos = isos or IsoFiles()
        self._fork_server = fork_server
        self._lease = lease
        self._tracker, self._linux_tracker = tracker, linux_tracker
        self._storage = storage
        self._feed = feed
        self._spawn = spawn
        self._vms: dict[VmName, VmInstance] = {}
        self._memory_guard = MemoryGuard()

    def __getitem__(self, name: VmName) -> VmInstance:
        return self._vms[name]

    def get(self, name: VmName) -> VmInstance | None:
        return self._vms.get(name)

    # ---- creating and destroying

    def create(self, name: VmName, epoch: Epoch, spec: VmSpec, holds: Hold) -> None:
        """Create a VM. Completes with `VmCreated` or `VmFailed`."""
        vm = self._vms[name] = VmInstance(spec, holds=holds)
        work = partial(self.provision, name, vm, epoch, boot=spec.saved is None)
        vm.create_task = self._spawn(self._create(name, vm, work))

    def resume_kept(self, name: VmName, epoch: Epoch, holds: Hold) -> None:
        """Resume a guest of an earlier incarnation. Completes with `VmCreated` or `VmFailed`."""
        vm = self._vms.get(name)
        if vm is not None and not vm.is_ending:  # else its failure is being reported
            work = partial(self._resume_kept, name, vm, epoch, holds)
            vm.create_task = self._spawn(self._create(name, vm, work))

    async def _resume_kept(self, name: VmName, vm: VmInstance, epoch: Epoch, holds: Hold) -> None:
        """Requests that were in flight are still in the ring, and are executed again."""
        assert vm.worker is not None, "a kept guest has a worker"
        await self.open_disk(name, vm, epoch)
        await vm.worker.wait_ready()
        self.set_holds(name, epoch, holds)

    async def _create(
        self, name: VmName, vm: VmInstance, work: Callable[[], Coroutine[Any, Any, None]]
    ) -> None:
        try:
            await work()
        except (ClusterError, OSError) as error:
            failure = _failure(name, vm, in_words(error))
            await self.discard(name, vm)
            self._feed(failure)
        else:
            vm.create_task = None
            self._feed(VmCreated(name))
            if vm.spec.guest is not None and vm.worker is not None:
                self._spawn(self._observe_when_ready(name, vm, vm.worker))

    async def _observe_when_ready(self, name: VmName, vm: VmInstance, worker: VmWorker) -> None:
        """Observe a Linux guest once it is ready, since the next ping can be a second away."""
        while self._vms.get(name) is vm and not vm.is_ending:
            if not worker.is_booting:
                observed = _observe_guest(name, vm, worker)
                if observed.guest is not None and observed.guest.addresses:  # else DHCP goes on
                    self._feed(observed)
                return
            await asyncio.sleep(READINESS_POLL_S)

    def reserve(self, name: VmName, spec: VmSpec, holds: Hold) -> VmInstance:
        """Register an incoming VM. Follow up with `provision(boot=False)`."""
        vm = self._vms[name] = VmInstance(spec, holds=holds)
        return vm

    async def provision(self, name: VmName, vm: VmInstance, epoch: Epoch, *, boot: bool) -> None:
        """Allocate the VM's memory, restore any saved state, and start its worker.

        The filled pages are populated up front, so that copying does not wait for page faults.
        A Linux guest's QEMU is slow to start, so it starts while a saved state is read. For an
        incoming one this does not wait: it starts while the source connects and the pages in use
        are allocated.
        """
        await self._isos.require(vm.spec.isos)
        is_saved = vm.spec.saved is not None
        if boot or is_saved:
            await self.open_disk(name, vm, epoch, boot=boot)
            await self._image_cache.drop(name)
        else:
            await self._storage.prepare(name, epoch, vm.spec)
        memory = vm.memory = await self._allocate_memory(name, vm)
        starts_early = vm.spec.has_device_state and not boot
        early = await self._spawn_worker(name, vm, epoch, boot=boot) if starts_early else None
        if boot:
            machine_memory().check_room(expected_memory_bytes(vm.spec))
        if vm.spec.filled_pages and not is_saved:
            filled = all_pages(vm.spec.filled_pages)
            await self._in_thread(vm, memory.populate, lambda _: not vm.is_ending, filled)
        if is_saved:
            reading = self._storage.restore(PausedVm(name, epoch, vm.spec, memory, vm.is_wanted))
            await self._run_pinned(vm, reading)
        elif vm.has_cached_image:
            vm.image = await self._in_thread(vm, hash_image, memory)
        if early is not None and not is_saved:
            early.set_holds(vm.holds, epoch)  # tells it that the memory is populated
            early.raise_if_exited()
            return
        worker = early or await self._spawn_worker(name, vm, epoch, boot=boot)
        if vm.disk is not None:
            await vm.disk.serve(worker)
        if early is not None:
            await early.load_device_state()
        await worker.wait_ready()
        worker.set_holds(vm.holds, epoch)
        vm.reset_rate(worker.bytes_written)

    async def _spawn_worker(
        self, name: VmName, vm: VmInstance, epoch: Epoch, *, boot: bool
    ) -> VmWorker:
        assert vm.memory is not None, "the VM has no memory"
        is_saved = vm.spec.saved is not None
        tracker = self._tracker if vm.spec.guest is None else self._linux_tracker
        spawning = asyncio.create_task(
            VmWorker.spawn(
                self._fork_server,
                vm.memory,
                self._lease,
                WorkerConfig(
                    vm.spec,
                    boot,
                    tracker,
                    disk_bytes(vm.spec),
                    may_miss=not (boot or is_saved) and tracker == KERNEL,
                    cable=find_tunnel(self._tunnels, vm.spec.address),
                    is_incoming=not (boot or is_saved),
                    name=name,
                    system_drive=self._isos.drive,
                    vm_switch=None if vm.spec.guest is None else self._vm_switch,
                ),
                epoch=epoch,
                holds=vm.holds,
                died=lambda reason: self._on_worker_died(vm, reason),
            )
        )
        # Let the spawn finish even on cancellation, or the worker would be leaked.
        spawning.add_done_callback(vm.on_worker_spawned)
        vm.use(spawning)
        return await asyncio.shield(spawning)

    async def open_disk(
        self, name: VmName, vm: VmInstance, epoch: Epoch, *, boot: bool = False
    ) -> None:
        """Open the VM's disks at `epoch`, and serve them if its worker exists."""
        if vm.is_ending or not (vm.spec.volumes or uses_disk(vm.spec.workload)):
            return
        disk = vm.disk = DiskAttachment(name, vm.spec, self._storage, self._feed)
        await disk.open(epoch, boot=boot)
        await self._storage.end_preparation(name)
        if vm.worker is not None:
            await disk.serve(vm.worker)

    async def _allocate_memory(self, name: VmName, vm: VmInstance) -> VmMemory:
        """Return the VM's cached memory image, or new zero-filled memory."""
        image_cache = self._image_cache.take(name, vm.spec.memory_bytes)
        vm.has_cached_image = image_cache is not None
        if image_cache is not None:
            return image_cache
        await self._image_cache.make_room(
            vm.spec.memory_bytes, self._memory_of_others(vm), expected_memory_bytes(vm.spec)
        )
        return VmMemory.create(name, vm.spec.memory_bytes)

    def _memory_of_others(self, vm: VmInstance) -> int:
        """Return the memory in bytes of all other VMs, including incoming ones."""
        return sum(other.spec.memory_bytes for other in self._vms.values() if other is not vm)

    async def _in_thread(self, vm: VmInstance, work: Callable[..., T], *args: object) -> T:
        return await self._run_pinned(vm, asyncio.to_thread(work, *args))

    async def _run_pinned(self, vm: VmInstance, work: Coroutine[Any, Any, T]) -> T:
        """Run `work`, keeping the VM's memory mapped until it is done."""
        job = asyncio.create_task(work)
        vm.use(job)
        return await asyncio.shield(job)

    async def destroy(
        self, name: VmName, moved: bool = False, *, checks_memory: bool = False
    ) -> None:
        """Destroy a VM. Completes with `VmDestroyed`, even if it does not exist."""
        vm = self._vms.get(name)
        if vm is not None:
            vm.is_destroy_requested, vm.is_moved = True, moved
            if checks_memory and not vm.is_ending:
                vm.use(asyncio.create_task(self._hash_left_memory(vm)))
            await self._teardown(name, vm)
        self._feed(VmDestroyed(name, b"" if vm is None else vm.final_digest))

    async def _hash_left_memory(self, vm: VmInstance) -> None:
        await asyncio.sleep(LINGER_S)  # a target on this machine is resuming the guest
        if vm.memory is not None:
            vm.final_digest = await asyncio.to_thread(vm.memory.final_digest)

    async def discard(self, name: VmName, vm: VmInstance) -> None:
        """Release the VM's resources and forget it, e.g. after `provision` has failed."""
        async with vm.releasing:
            await self._release(name, vm)
        self._forget(name, vm)

    async def destroy_all(self, kept: Collection[VmName] = ()) -> None:
        """Destroy all VMs but `kept` without notifying the core, when the incarnation ends."""
        endings = (
            self._detach(vm) if name in kept else self._teardown(name, vm)
            for name, vm in sorted(self._vms.items())
        )
        await asyncio.gather(*endings)

    async def _detach(self, vm: VmInstance) -> None:
        """End all that a kept guest has from its incarnation: its open disks and its tasks."""
        if vm.state_task is not None:
            vm.state_task.cancel()
        await vm.stop_samplers()
        disk, vm.disk = vm.disk, None
        if disk is not None:
            closing = asyncio.create_task(disk.close())
            vm.use(closing)
            await closing

    def abandon(self) -> None:
        """Forget all VMs at process exit. Their workers exit with the agent."""
        self._vms.clear()

    async def _teardown(self, name: VmName, vm: VmInstance) -> None:
        vm.is_ending = True
        vm.teardown_begun.set()
        for task in (vm.create_task, vm.state_task):
            if task is not None:
                task.cancel()
                await asyncio.gather(task, return_exceptions=True)
        await vm.stop_samplers()
        if vm.worker is not None:
            vm.worker.destroy()
        if vm.uses:
            await asyncio.gather(*vm.uses, return_exceptions=True)
        await self.discard(name, vm)

    async def _release(self, name: VmName, vm: VmInstance) -> None:
        vm.is_ending = True  # excludes the VM from monitoring
        if vm.worker is not None:
            vm.worker.destroy()
        if vm.disk is not None:  # before the ring is closed and the stop is reported
            await vm.disk.close()
        if self._vms.get(name) is vm:
            await self._storage.end_preparation(name)
        if vm.worker is not None:
            await vm.worker.wait_destroyed()
        if vm.memory is not None and vm.is_moved:
            await self._image_cache.put(name, vm.memory, self._memory_of_others(vm))
        elif vm.memory is not None:
            await asyncio.to_thread(vm.memory.close)
        # Drop the references now; waiting for the cycle collector would keep the mapping alive.
        vm.worker = vm.memory = vm.disk = None

    def _forget(self, name: VmName, vm: VmInstance) -> None:
        if self._vms.get(name) is vm:
            del self._vms[name]
            self._storage.unregister(name)

    def _name_of(self, vm: VmInstance) -> VmName | None:
        """Return the VM's name, which may have changed since its start, or None if it is gone."""
        return next((name for name, candidate in self._vms.items() if candidate is vm), None)

    def _on_worker_died(self, vm: VmInstance, reason: str) -> None:
        """Handle an unexpected worker exit. During creation, `provision` handles it instead."""
        if vm.create_task is None and (name := self._name_of(vm)) is not None:
            self._spawn(self._clean_up_failed(name, vm, reason))

    async def _clean_up_failed(self, name: VmName, vm: VmInstance, reason: str) -> None:
        failure = _failure(name, vm, reason)
        await self._teardown(name, vm)
        name = self._name_of(vm) or name  # it is still listed if it was renamed meanwhile
        self._forget(name, vm)
        if not vm.is_destroy_requested:  # else VmDestroyed reports it, and the name may be reused
            self._feed(replace(failure, vm=name))

    # ---- changing a running VM

    def apply_spec(self, order: ApplySpec) -> None:
        """Give the VM a new specification. Completes with `SpecApplied`, unless the VM ends."""
        vm = self._vms.get(order.vm)
        if vm is not None and not vm.is_ending:
            if order.hot_plug_epoch is None:  # only this layer knows the size of a resized disk
                vm.spec = replace(order.spec, disks=vm.spec.disks)
            self._spawn(self._apply_spec(order, vm))

    async def _apply_spec(self, order: ApplySpec, vm: VmInstance) -> None:
        reason = ""
        try:
            if order.hot_plug_epoch is None:
                await self._run_pinned(vm, self._reconfigure(vm, order.spec))
            else:
                await self._hot_plug(order.vm, vm, order.hot_plug_epoch, order.spec)
        except (ClusterError, OSError) as error:
            reason = in_words(error)
        if not vm.is_ending:
            self._feed(SpecApplied(order.vm, order.revision, reason))

    async def _reconfigure(self, vm: VmInstance, spec: VmSpec) -> None:
        """Make the VM's devices follow `spec`, which may be the one that they follow already."""
        if vm.worker is not None:
            await vm.worker.reconfigure(spec)

    async def _hot_plug(self, name: VmName, vm: VmInstance, epoch: Epoch, spec: VmSpec) -> None:
        """Change either the disks or the memory size. An error has changed nothing."""
        await vm.stop_samplers()
        if vm.is_ending:
            return
        if spec.disks:
            self._attach_without_files(name, vm, epoch)
        if vm.disk is not None:
            await vm.disk.hot_plug(spec, epoch)
        if vm.memory is not None and vm.is_wanted() and vm.memory.pages != spec.pages:
            await self._in_thread(vm, vm.memory.resize, spec.memory_bytes)
        vm.spec = spec
        with contextlib.suppress(WorkerDied):  # reported as VmFailed
            await self._run_pinned(vm, self._reconfigure(vm, spec))

    def _attach_without_files(self, name: VmName, vm: VmInstance, epoch: Epoch) -> None:
        """Prepare a VM that has no files for its first ones."""
        if vm.disk is None and not (vm.spec.volumes or vm.is_ending):
            vm.disk = DiskAttachment(name, vm.spec, self._storage, self._feed)
            vm.disk.open_without_files(epoch)

    async def resize_open_disk(self, disk: VmDisk) -> bool:
        """Give the file the size of `disk` if a VM has it open, and return whether one has."""
        for vm in self._vms.values():
            if vm.disk is not None and not vm.is_ending and vm.disk.has_open(disk):
                disks = await vm.disk.resize(disk)
                vm.spec = replace(vm.spec, disks=disks)
                return True
        return False

    def rename(self, old_name: VmName, name: VmName) -> None:
        if (vm := self._vms.pop(old_name, None)) is None:
            return
        self._vms[name] = vm
        self._storage.unregister(old_name)
        if vm.disk is not None:
            vm.disk.rename(name)
        if vm.worker is not None and not vm.is_ending:
            vm.worker.rename(name)

    # ---- saving

    def save(self, name: VmName, epoch: Epoch) -> None:
        """Save a paused guest's memory. Completes with `StateWritten` or `StateNotWritten`."""
        vm = self._vms.get(name)
        if vm is not None and vm.memory is not None and not vm.is_ending:
            paused = PausedVm(name, epoch, vm.spec, vm.memory, vm.is_wanted)
            self._spawn(self._save(name, vm, paused))

    async def _save(self, name: VmName, vm: VmInstance, paused: PausedVm) -> None:
        writing = self._storage.save(paused)
        try:
            await self._run_pinned(vm, writing)
        except (ClusterError, OSError) as error:
            self._feed(StateNotWritten(name, in_words(error)))
        else:
            self._feed(StateWritten(name))

    async def remove_state(self, name: VmName, spec: VmSpec) -> None:
        """Delete a saved state, ignoring errors: the next save replaces any leftover."""
        with contextlib.suppress(ClusterError, OSError):
            await self._storage.delete_saved_state(name, spec)

    # ---- storage migration

    def mirror(self, order: MirrorStorage) -> None:
        """Start a storage move, which reports its progress, completion or failure as events."""
        vm = self._vms.get(order.vm)
        if vm is not None:
            self._attach_without_files(order.vm, vm, order.epoch)
        if vm is None or vm.disk is None or vm.is_ending:
            self._feed(MirrorFailed(order.vm, order.move, "its disks are not open on this node"))
        else:
            vm.disk.mirror(order)

    def leave_mirror(self, name: VmName, move: int) -> None:
        vm = self._vms.get(name)
        if vm is not None and vm.disk is not None:
            vm.disk.leave_mirror(move)

    def switch_storage(self, name: VmName, move: int, spec: VmSpec) -> None:
        vm = self._vms.get(name)
        if vm is not None and vm.disk is not None and not vm.is_ending:
            vm.spec = spec
            vm.disk.switch(move, spec)

    # ---- pausing and monitoring

    def set_holds(self, name: VmName, epoch: Epoch, holds: Hold) -> None:
        """Replace the VM's holds.

        Emits `GuestPaused` when the first hold, a migration hold or an operator hold is added, and
        `GuestResumed` when the last hold is released. A pause may end in `PauseFailed` instead.
        """
        vm = self._vms.get(name)
        if vm is None or vm.worker is None or vm.is_ending:
            return
        if Hold.ATTEMPT in holds & ~vm.holds:
            os.sched_yield()  # without a boost, lets the peer read the pause notice first
        ordered_s = boottime()
        previous, vm.holds = vm.holds, holds
        if vm.disk is not None:
            vm.disk.set_epoch(epoch)
            if Hold.ATTEMPT not in holds:
                vm.disk.set_blocked(False)
        vm.worker.set_holds(holds, epoch)
        if not holds and Hold.ATTEMPT in previous:
            os.sched_yield()  # lets a worker that was woken on this CPU run at once
        has_new_hold = bool(holds & ~previous & (Hold.ATTEMPT | Hold.OPERATOR))
        if bool(previous) == bool(holds) and not has_new_hold:
            return
        if vm.state_task is not None:
            vm.state_task.cancel()
        vm.state_task = self._spawn(self._report_state_change(name, vm, vm.worker, ordered_s))

    def set_throttle(self, name: VmName, share: float) -> None:
        """Set the fraction of CPU time taken from the guest.

        Ignored if the VM is being destroyed.
        """
        vm = self._vms.get(name)
        if vm is not None and vm.worker is not None and not vm.is_ending:
            vm.worker.set_throttle(share)

    def press_power_button(self, name: VmName) -> None:
        vm = self._vms.get(name)
        if vm is not None and vm.worker is not None and not vm.is_ending:
            vm.worker.press_power_button()

    async def _report_state_change(
        self, name: VmName, vm: VmInstance, worker: VmWorker, ordered_s: float
    ) -> None:
        try:
            if vm.holds:
                await self._report_pause(name, vm, worker, ordered_s)
            else:
                if vm.spec.guest is None:
                    await worker.wait_resumed()
                else:
                    await self._wait_resumed_or_fail(vm, worker)
                vm.reset_rate(worker.bytes_written)
                ago_s = boottime() - worker.changed_ns / 1e9 if worker.has_guest else 0.0
                self._feed(GuestResumed(name, ago_s, worker.steps))
        except WorkerDied:
            return  # reported as VmFailed

    async def _report_pause(
        self, name: VmName, vm: VmInstance, worker: VmWorker, ordered_s: float
    ) -> None:
        await worker.wait_paused()
        pending = worker.pending_requests
        if vm.spec.guest is not None:  # it runs on while QEMU begins its save
            ordered_s = max(ordered_s, worker.changed_ns / 1e9)
        paused = GuestPaused(name, worker.steps, boottime() - ordered_s, pending)
        if pending or not worker.pause_failure:
            self._feed(paused)
        await worker.wait_quiesced(lambda left: self._feed(replace(paused, unanswered=left)))
        if failure := worker.pause_failure:
            self._feed(PauseFailed(name, failure))
            return
        if vm.disk is not None and Hold.ATTEMPT in vm.holds:
            vm.disk.set_blocked(True)
        if pending:
            self._feed(GuestIoDrained(name))

    async def _wait_resumed_or_fail(self, vm: VmInstance, worker: VmWorker) -> None:
        """Wait for the guest to resume, and kill a worker or QEMU that hangs instead.

        Health checks do not cover a VM while it migrates, and its migration ends only when it runs.
        """
        waited_s = 0
        while True:
            with contextlib.suppress(TimeoutError):
                async with timeouts.timeout(1):
                    return await worker.wait_resumed()
            is_blocked = vm.has_missing_pages or worker.pending_requests
            waited_s = 0 if is_blocked or self._lease.end_s < boottime() else waited_s + 1
            if waited_s == RESUME_MAX_S:
                worker.fail(f"QEMU or its worker hung: the guest did not resume in {waited_s} s")

    def stop_guest(self, name: VmName) -> None:
        """Kill the worker and close the disks of a VM that has moved away, but keep its memory."""
        vm = self._vms.get(name)
        if vm is None or vm.is_ending:
            return
        if vm.state_task is not None:
            vm.state_task.cancel()
        worker = vm.worker
        if worker is not None and vm.final_scan is not None:
            later = asyncio.get_running_loop().call_later
            vm.final_scan.add_done_callback(lambda _: later(LINGER_S, worker.destroy))
        elif worker is not None:
            worker.destroy()
        if vm.disk is not None:
            disk, vm.disk = vm.disk, None
            ending = asyncio.create_task(disk.close())
            vm.use(ending)

    def wake_all(self) -> None:
        """Wake all workers after the lease has been regained."""
        for vm in self._vms.values():
            if vm.worker is not None:
                vm.worker.wake()

    def sample_disk_io(self) -> dict[VmName, DiskIo]:
        return {name: vm.disk.meter.sample() for name, vm in self._vms.items() if vm.disk}

    def observe(self, *, skip_unchanged: bool = False) -> Iterator[GuestObserved]:
        """Yield the status of every guest, with its write rate since the previous call.

        `skip_unchanged` omits the idle guests whose status cannot have changed since then.
        """
        self._memory_guard.check(self._vms.values())
        skips_steady = skip_unchanged and boottime() < self._lease.end_s
        for name, vm in list(self._vms.items()):
            worker = vm.worker
            if worker is None or (skips_steady and worker.is_steady):
                continue
            if vm.create_task is not None or vm.is_ending:
                continue
            yield _observe_guest(name, vm, worker)


def _observe_guest(name: VmName, vm: VmInstance, worker: VmWorker) -> GuestObserved:
    now_s, written = boottime(), worker.bytes_written
    since_s = max(now_s - vm.rate_start_s, 1e-3)
    rate = max(0.0, (written - vm.rate_start_bytes) / since_s)
    running = worker.state is WorkerState.RUNNING
    if running and not rate and since_s < RATE_INTERVAL_S_MIN:
        worker.mark_observed(False)
        return GuestObserved(name, running, worker.steps, None, sample_services(vm))
    vm.reset_rate(written)
    worker.mark_observed(running and not rate)
    return GuestObserved(name, running, worker.steps, rate, sample_services(vm))


def _failure(name: VmName, vm: VmInstance, reason: str) -> VmFailed:
    if vm.worker is None:
        return VmFailed(name, reason)
    return VmFailed(name, reason, vm.worker.is_powered_off, vm.worker.failure_cause)
