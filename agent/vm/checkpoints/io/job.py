"""Carries out one checkpoint job on a VM's files. It may be killed at any point.

A job checks its files and builds new ones beside them, then commits by replacing the tree, and only
then changes or removes old files. A guest opens the layers that the tree names, so it finds its
data either way. Everything that a job builds has the job's number in its path.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace

from agent.storage.errors import VolumeFull
from agent.storage.io.concurrency import complete_all
from agent.storage.vhd.io.chain import Chain
from agent.storage.vhd.io.operations import inspect_vhd, merge_vhd, remove_vhd
from agent.storage.vhd.locators import same_file
from agent.vm.checkpoints.events import CheckpointsChanged
from agent.vm.checkpoints.io.files import DAMAGE, CheckpointFiles, with_remedy
from agent.vm.checkpoints.io.merge_check import MergeCheck
from protocol.checkpoints.files import format_tree, memory_folder, rescue_remedy
from protocol.checkpoints.jobs import CANCELLED, FIRST_ATTEMPT, PREPARATION, JobKind
from protocol.checkpoints.tree import Layer, Tree, layer_name
from protocol.errors import ClusterError, Refused
from protocol.io.os_errors import in_words
from protocol.messages.checkpoints import RunCheckpointJob
from protocol.names import VhdKind
from protocol.own_files import RESERVATION_FILE
from protocol.units import format_size
from protocol.vm_files import VhdPath, configuration_path, state_folder

RETRY_INTERVAL_S = 0.5
ERRORS = (ClusterError, OSError)


class MergeInterrupted(Exception):
    """The merge is left to a later job."""


@dataclass(frozen=True, slots=True)
class Guest:
    """A VM that runs on this node. It is paused while a checkpoint is taken."""

    chains: Sequence[Chain]
    write_memory: Callable[[str], Awaitable[None]]
    is_wanted: Callable[[], bool]
    release: Callable[[], object] = lambda: None
    """Let the guest go on before the job has ended. Any thread may call it."""


class CheckpointJob:
    """Call `run` on the event loop that owns the VM's folder.

    A merge stops once `may_merge` returns False. An export is only checked here.
    """

    def __init__(
        self,
        order: RunCheckpointJob,
        files: CheckpointFiles,
        guest: Guest | None = None,
        may_merge: Callable[[], bool] = lambda: True,
        is_cancelled: Callable[[], bool] = lambda: False,
        before_commit: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        self._order, self._job, self._files, self._guest = order, order.job, files, guest
        self._may_merge = may_merge
        self._is_cancelled = is_cancelled
        self._before_commit = before_commit
        self._staging = memory_folder(files.folder, order.job.number)
        """The folder in which the job builds its memory."""

        self._tree = order.tree
        """The checkpoint tree as the files have it.

        None until the tree is read, and while a write of the tree is in doubt.
        """

        self._is_saved = False
        self._is_unchanged = order.attempt <= FIRST_ATTEMPT

    async def run(self) -> CheckpointsChanged:
        reason = ""
        try:
            await self._run()
        except MergeInterrupted:
            pass
        except DAMAGE as error:
            reason = with_remedy(error)
        except ERRORS as error:
            reason = in_words(error)
        if self._tree is None:  # a write of the tree may have failed after the job's commit
            with contextlib.suppress(*ERRORS):
                await self._read()
        return CheckpointsChanged(
            self._order.vm,
            self._tree,
            reason,
            is_saved=self._is_saved,
            is_unchanged=self._is_unchanged,
        )

    async def _run(self) -> None:
        job, tree = self._job, await self._read()
        if job.kind is not JobKind.MERGE and tree.revision != job.number:
            tree = await self._change(tree)
            if tree.revision != job.number:
                return
        self._is_unchanged = False
        tree = await self._finish_apply(tree)
        if job.kind is not JobKind.CREATE:
            await self._clean_up(tree)

    async def _read(self) -> Tree:
        files = self._files
        if self._tree is None:
            tree = await files.read_tree()
            # The tree stays for as long as the VM's configuration does. To take its loss for a VM
            # without checkpoints would give the guest its bases, which are older.
            is_lost = self._order.spec.has_layers and not tree.revision
            if is_lost and await files.store.exists(files.volume, configuration_path(files.folder)):
                raise files.missing_tree()
            self._tree = tree
        return self._tree

    async def _commit(self, tree: Tree) -> Tree:
        if self._order.tree is None:
            self._tree = None
            await self._files.write_tree(tree)
        self._tree = tree
        return tree

    # ---- the change

    async def _change(self, old: Tree) -> Tree:
        """Check, build and commit. An export or a preparation returns without a commit."""
        job, order = self._job, self._order
        if old.revision != job.base:
            raise Refused("the checkpoints have changed since the request")
        if order.attempt > FIRST_ATTEMPT and await self._has_applied_without_home():
            return await self._commit(job.change(old, order.epoch))
        try:
            self._check_wanted()
            if order.attempt > FIRST_ATTEMPT:  # a guest may have run since, or the job be long over
                raise Refused("it was interrupted by a failure of the VM or of a node")
            if job.kind is JobKind.EXPORT:
                return old
            old = await self._finish_merge(await self._finish_apply(old))
            new = job.change(old, order.epoch)
            await self._check_merges(new)
            await self._create_files(old, new)
            if self._before_commit and job.kind is JobKind.CREATE and order.attempt != PREPARATION:
                await self._before_commit()
            self._check_wanted()
            if order.attempt == PREPARATION:
                return old
            self._is_unchanged = False
            await self._commit(new)
        except ERRORS:
            new = await self._read_for_guest()
            if new.revision != job.number:
                self._is_unchanged = True
                if self._guest is not None:
                    self._guest.release()
                with contextlib.suppress(*ERRORS):
                    await self._remove_new_files()
                raise
        if self._guest is not None and job.kind is JobKind.CREATE:
            await self._switch_layers(self._guest, new)
        return new

    def _check_wanted(self, *_progress: int) -> None:
        if self._order.is_cancelled or self._is_cancelled():
            raise Refused(CANCELLED)

    async def _check_merges(self, new: Tree) -> None:
        """Fail a deletion whose merges lack a file or space, while its checkpoints still exist."""
        if self._job.kind is not JobKind.DELETE or not self._order.merges:
            return
        store, chains = self._files.store, () if self._guest is None else self._guest.chains
        needed = await MergeCheck(self._files, self._order.spec, chains).needed_bytes(new)
        for volume, size_bytes in needed.items():
            try:
                await store.create_file(volume, self._merge_reservation, size_bytes)
            except VolumeFull:
                raise Refused(
                    f"merging its disks needs {format_size(size_bytes)} on {volume}: free up "
                    f"space. {rescue_remedy(self._order.vm)}"
                ) from None
            await store.remove_file(volume, self._merge_reservation)

    @property
    def _merge_reservation(self) -> str:
        """Return the path of the file that reserves space for a merge.

        The file is in the root, because the VM may have no folder on the volume of a base.
        """
        return f"/{self._order.spec.seed}-{self._job.number}-{RESERVATION_FILE}"

    async def _create_files(self, old: Tree, new: Tree) -> None:
        if self._job.kind is JobKind.CREATE:
            parts = (self._create_layers(old, new), self._keep_memory(new))
            await complete_all(map(self._release_on_error, parts))
        elif self._job.kind is JobKind.APPLY:
            await self._create_layers(old, new)
            await self._stage_apply(new)

    async def _release_on_error(self, part: Awaitable[None]) -> None:
        """The job has failed with its first part, although the other may wait for its volume."""
        try:
            await part
        except ERRORS:
            if self._guest is not None:
                self._guest.release()
            raise

    async def _create_layers(self, old: Tree, new: Tree) -> None:
        files = self._files
        frozen = new.find(new.current)
        assert frozen is not None, new.current
        await complete_all(
            self._create_layer(files.layer(name), parent=files.top(new, disk, frozen.layers))
            for disk in self._order.spec.disks
            if (name := new.layer_of(disk.path, new.active)) and name not in old.active
        )

    async def _create_layer(self, layer: VhdPath, parent: VhdPath) -> None:
        """Create an empty layer. This flushes its parent."""
        for chain in () if self._guest is None else self._guest.chains:
            if same_file(chain.layers[0].where, parent):
                return await chain.create_child(layer)  # a paused guest must not wait for opens
        await self._files.store.make_vhd(layer.volume, layer.path, 0, VhdKind.DIFFERENCING, parent)

    async def _keep_memory(self, new: Tree) -> None:
        frozen = new.find(new.current)
        assert frozen is not None, new.current
        if frozen.spec.saved is not None and self._guest is not None:
            await self._guest.write_memory(self._staging)
        elif frozen.spec.saved is not None:
            await self._stage_memory(state_folder(self._files.folder))

    async def _stage_memory(self, source: str) -> None:
        files = self._files
        await files.copy_memory(source, files, self._staging, self._order.epoch, self._check_wanted)

    async def _stage_apply(self, new: Tree) -> None:
        """Build the new saved state. A preparation also reserves the space of the commit."""
        files, checkpoint = self._files, self._job.subject
        has_memory, reservation = (
            checkpoint.spec.saved is not None,
            f"{self._staging}/{RESERVATION_FILE}",
        )
        if has_memory and await files.memory_epoch(self._staging) is None:
            await self._stage_memory(memory_folder(files.folder, checkpoint.id))
        if self._order.attempt == PREPARATION:
            await files.store.create_file(files.volume, reservation, len(format_tree(new)))
            return
        await files.store.remove_file(files.volume, reservation)
        if has_memory:
            await files.set_memory_epoch(self._staging, self._order.epoch)

    async def _has_applied_without_home(self) -> bool:
        """Such a VM has no file for its tree, so a replaced saved state shows the commit."""
        files, order = self._files, self._order
        if order.tree is None or order.is_live or self._job.kind is not JobKind.APPLY:
            return False
        saved_epoch = await files.memory_epoch(state_folder(files.folder))
        if self._job.subject.spec.saved is None:
            return order.spec.saved is not None and saved_epoch is None
        if order.spec.saved is not None and saved_epoch == order.spec.saved.epoch:
            return False
        return order.epoch in (saved_epoch, await files.memory_epoch(self._staging))

    async def _remove_new_files(self) -> None:
        """Remove what a job that has not committed may have created."""
        job, files = self._job, self._files
        if job.kind in (JobKind.CREATE, JobKind.APPLY):
            for index in range(len(job.subject.spec.disks)):
                await remove_vhd(files.store, files.layer(layer_name(job.number, index)))
            await files.remove_memory([job.number])
        elif job.kind is JobKind.DELETE:
            for volume in self._order.spec.volumes:
                await files.store.remove_file(volume, self._merge_reservation)

    async def _read_for_guest(self) -> Tree:
        """Read the tree. A paused guest must not resume before it is known which layers it has."""
        while self._guest is not None and self._guest.is_wanted():
            with contextlib.suppress(*ERRORS):
                return await self._read()
            await asyncio.sleep(RETRY_INTERVAL_S)
        return await self._read()

    async def _switch_layers(self, guest: Guest, tree: Tree) -> None:
        """Put the new layers on the open disks. The checkpoint has committed, so never give up."""

        async def switch(chain: Chain, top: VhdPath) -> None:
            while guest.is_wanted():
                with contextlib.suppress(*ERRORS):
                    return await chain.add_layer(top)
                await asyncio.sleep(RETRY_INTERVAL_S)

        await complete_all(
            switch(chain, self._files.top(tree, disk, tree.active))
            for chain, disk in zip(guest.chains, self._order.spec.disks, strict=True)
        )

    async def _finish_apply(self, tree: Tree) -> Tree:
        """Replace the saved state from before an apply. If a guest may have run, remove it."""
        files, saved = self._files, state_folder(self._files.folder)
        is_own = self._job.kind is JobKind.APPLY and tree.revision == self._job.number
        is_current = is_own and self._order.epoch == tree.applied_epoch
        if tree.is_applying:
            epoch = await files.memory_epoch(saved) or 0
            if is_current and await files.memory_epoch(self._staging) is not None:
                await files.move_memory(self._staging, saved)
            elif epoch < tree.applied_epoch or (is_current and epoch != tree.applied_epoch):
                await files.store.remove_state(files.volume, saved)
        if is_current and self._job.subject.spec.saved is not None:
            self._is_saved = await files.memory_epoch(saved) == tree.applied_epoch
            if not self._is_saved:  # agents up to 0.2.0 commit before they copy the memory
                raise Refused("it was interrupted before the memory was copied: apply it again")
        if not tree.is_applying:
            return tree
        await files.remove_memory([tree.revision])
        discarded = tuple(id for id in tree.discarded if id != tree.revision)
        return await self._commit(replace(tree, discarded=discarded))

    # ---- cleanup

    async def _clean_up(self, tree: Tree) -> None:
        files = self._files
        if tree.discarded and self._order.tree is None:
            await files.remove_memory(tree.discarded)
            tree = await self._commit(replace(tree, discarded=()))
        while (step := tree.next_cleanup()) is not None:
            if step.merges and self._job.kind not in (JobKind.DELETE, JobKind.MERGE):
                return
            if step.merges:
                self._check_merging()
                await self._merge(tree, step.layer, self._check_merging)
            else:
                await remove_vhd(files.store, files.layer(step.layer.name))
            tree = await self._commit(tree.after(step))

    async def _finish_merge(self, tree: Tree) -> Tree:
        """Record a merge that was killed after its copy, so that no new layer is put on it."""
        step = tree.next_cleanup()
        if step is None or not step.merges:
            return tree
        try:
            info = await inspect_vhd(self._files.store, self._files.layer(step.layer.name))
        except DAMAGE:  # an intact checkpoint can still be applied
            return tree
        chain = self._open_chain(tree, step.layer)
        if not (info.is_merged or (chain is not None and chain.is_merging)):
            return tree
        await self._merge(tree, step.layer, None)
        return await self._commit(tree.after(step))

    def _check_merging(self, *_progress: int) -> None:
        is_wanted = self._guest is None or self._guest.is_wanted()
        if not (self._order.merges and self._may_merge() and is_wanted):
            raise MergeInterrupted

    async def _merge(
        self, tree: Tree, layer: Layer, on_progress: Callable[[int, int], None] | None
    ) -> None:
        files = self._files
        where = files.layer(layer.name)
        children = [files.layer(child.name) for child in tree.children(layer.disk, layer.name)]
        if (chain := self._open_chain(tree, layer)) is not None:
            await chain.merge_layer(where, children, on_progress)
        else:
            epoch = self._order.epoch
            await merge_vhd(files.store, where, children, on_progress, files.folder, epoch)

    def _open_chain(self, tree: Tree, layer: Layer) -> Chain | None:
        """Return the guest's open disk that the layer is part of."""
        chains = () if self._guest is None else self._guest.chains
        pairs = zip(chains, self._order.spec.disks, strict=False)
        return next((chain for chain, disk in pairs if layer.name in tree.chain(disk.path)), None)
