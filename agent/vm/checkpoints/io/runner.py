"""Executes the core's checkpoint actions: finds a job its files, and the guest if that runs."""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine
from dataclasses import replace
from functools import partial
from typing import Any

from agent.events import Event
from agent.vm.checkpoints.events import (
    CancelChange,
    ChangeCheckpoints,
    CheckpointAction,
    CheckpointGivenUp,
    CheckpointsChanged,
    FreezeEnded,
    FreezeFileSystems,
    RemoveCheckpointMemory,
    StopMerging,
    ThawFileSystems,
)
from agent.vm.checkpoints.io.freeze import freeze, thaw
from agent.vm.checkpoints.io.job import ERRORS, CheckpointJob, Guest
from agent.vm.export_events import CopyFiles
from agent.vm.io.export import CopyJob
from agent.vm.io.files import VmStorage
from agent.vm.io.instance import VmInstance
from agent.vm.io.registry import VmManager
from agent.vm.io.saved_memory import PausedVm, write_memory
from protocol.checkpoints.jobs import FIRST_ATTEMPT, JobKind
from protocol.checkpoints.tree import Tree
from protocol.errors import Refused
from protocol.io.os_errors import in_words
from protocol.messages.checkpoints import RunCheckpointJob
from protocol.names import VmName


class CheckpointRunner:
    def __init__(
        self,
        vms: VmManager,
        storage: VmStorage,
        feed: Callable[[Event], None],
        spawn: Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]],
    ) -> None:
        self._vms, self._storage, self._feed, self._spawn = vms, storage, feed, spawn
        self._unwanted: dict[VmName, asyncio.Event] = {}
        self._cancelled: set[VmName] = set()

    def execute(self, action: CheckpointAction) -> None:
        match action:
            case ChangeCheckpoints(order):
                vm = self._vms.get(order.vm) if order.is_live else None
                self._unwanted[order.vm] = asyncio.Event()
                task = self._spawn(self._run(order, vm))
                if vm is not None:
                    vm.use(task)  # the VM's stop is not reported while its files may change
            case FreezeFileSystems(name):
                self._spawn(self._freeze(name, self._vms.get(name)))
            case ThawFileSystems(name):
                thaw(self._vms.get(name))
            case StopMerging(name) if name in self._unwanted:
                self._unwanted[name].set()
            case CancelChange(name) if name in self._unwanted:
                self._cancelled.add(name)
            case RemoveCheckpointMemory(folder, ids):
                self._spawn(self._remove_memory(folder, ids))

    def stop_all(self) -> None:
        """Interrupt all merges and uncommitted jobs when the incarnation ends."""
        self._cancelled.update(self._unwanted)
        for event in self._unwanted.values():
            event.set()

    async def _freeze(self, name: VmName, vm: VmInstance | None) -> None:
        self._feed(FreezeEnded(name, await freeze(vm)))

    async def _run(self, order: RunCheckpointJob, vm: VmInstance | None) -> None:
        try:
            result = await self._change(order, vm)
        except ERRORS as error:
            is_unchanged = order.attempt <= FIRST_ATTEMPT
            result = CheckpointsChanged(
                order.vm, order.tree, in_words(error), is_unchanged=is_unchanged
            )
        del self._unwanted[order.vm]
        self._cancelled.discard(order.vm)
        self._feed(result)

    async def _change(self, order: RunCheckpointJob, vm: VmInstance | None) -> CheckpointsChanged:
        storage, spec, unwanted = self._storage, order.spec, self._unwanted[order.vm]
        files = storage.checkpoint_files(order.vm, spec)
        if (
            order.job.kind is JobKind.CREATE
            and order.attempt == FIRST_ATTEMPT
            and not order.is_live
        ):
            # The files of a VM that has never run are created now.
            opened = await storage.open(order.vm, order.epoch, spec, boot=True, keeps_content=True)
            await storage.close(opened)
        guest = self._guest(order, vm) if order.is_live else None
        job = CheckpointJob(
            order,
            files,
            guest,
            may_merge=lambda: not unwanted.is_set(),
            is_cancelled=lambda: order.vm in self._cancelled,
            before_commit=partial(storage.before_commit, "checkpoint", order.vm),
        )
        result = await storage.run_for(spec, job.run())
        if order.job.kind is JobKind.EXPORT and result.tree is not None and not result.reason:
            return replace(result, reason=await self._export(order, result.tree, guest))
        return result

    async def _export(self, order: RunCheckpointJob, tree: Tree, guest: Guest | None) -> str:
        """Export a checkpoint as a VM without checkpoints. Return why that failed, if it did."""
        job, wanted = order.job, order.job.subject
        checkpoint = tree.find(wanted.id)
        assert checkpoint is not None, "the tree is at the job's revision"
        files = CopyFiles(order.vm, job.number, order.epoch, wanted.spec, job.folder, False)
        settings = tuple((name, text.encode()) for name, text in wanted.settings)

        def on_progress(_: Event) -> None:
            is_cancelled = order.vm in self._cancelled
            copy.is_wanted = not is_cancelled and (guest is None or guest.is_wanted())

        copy = CopyJob(
            replace(files, settings=settings, tree=tree), self._storage, on_progress, checkpoint
        )
        try:
            await copy.run()
        except (*ERRORS, ValueError) as error:  # ValueError: an invalid path
            return in_words(error)
        return ""

    def _guest(self, order: RunCheckpointJob, vm: VmInstance | None) -> Guest:
        if vm is None or vm.memory is None or vm.is_ending:
            raise Refused("the VM is being stopped")
        chains = () if vm.disk is None else vm.disk.chains()
        paused = PausedVm(order.vm, order.epoch, order.spec, vm.memory, vm.is_wanted)
        folder = self._storage.folder_for(order.vm, order.spec)
        loop = asyncio.get_running_loop()
        release = partial(loop.call_soon_threadsafe, self._feed, CheckpointGivenUp(order.vm))
        return Guest(chains, partial(write_memory, folder, paused), vm.is_wanted, release)

    async def _remove_memory(self, folder: VmName, ids: tuple[int, ...]) -> None:
        with contextlib.suppress(*ERRORS):  # nothing refers to a leftover
            await self._storage.local_checkpoint_files(folder).remove_memory(ids)
