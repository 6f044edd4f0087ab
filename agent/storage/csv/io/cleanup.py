"""Runs the coordinator's removals, on shared volumes and on local storage alike.

`csvfs.removal` keeps every file that has the record of a child beside it. Records can outlive their
children, so this module drops the stale ones and removes again. A chain goes from its top down.
"""

import asyncio
import contextlib
from collections.abc import Mapping, Sequence

from agent.storage.csv.io.listing import describe_file
from agent.storage.csv.io.service import VolumeService
from agent.storage.csv.io.volumes import TEXT_BYTES_MAX
from agent.storage.csvfs.removal import KeptFiles
from agent.storage.errors import BadParent, DiskError, NoSuchFile, VolumeError, WrongKind
from agent.storage.events import FolderRemoved, RemoveFolder
from agent.storage.io.progress import stall_timeout
from agent.storage.vhd.io import children
from agent.storage.vhd.locators import resolve_locator
from protocol.messages.storage import OTHER_FILES_MAX, RecordedChild
from protocol.names import VolumeName
from protocol.naming import has_file, same_file
from protocol.vm_files import VhdPath, node_of

RETRY_DELAYS_S = (0.05, 0.2)
"""Another node may be removing a child right now, such as a checkpoint of the same VM."""


def failure(order: RemoveFolder, reason: str) -> FolderRemoved:
    return FolderRemoved(order.disk, order.epoch, order.vm, order.vm_epoch, reason)


class Cleanup:
    """One run of a removal, on the owner of `volume`. Children are opened through `store`."""

    def __init__(
        self,
        order: RemoveFolder,
        service: VolumeService,
        volume: VolumeName,
        store: children.RecordStore,
    ) -> None:
        self._order = order
        self._service = service
        self._volume = volume
        self._store = store
        self._unreachable: set[VolumeName] = set()
        """Each costs a timeout, so it is tried only once."""

    async def run(self) -> FolderRemoved:
        order = self._order
        try:
            shared_parents = await self._read_shared_parents()
            kept, children_of = await self._remove_chains()
            for child, parent in shared_parents.items():
                if not await self._exists(child):
                    await children.forget_child(self._store, parent, child)
            recorded = await self._describe(children_of)
        except (DiskError, VolumeError) as error:
            return failure(order, error.message)
        return FolderRemoved(
            disk=order.disk,
            epoch=order.epoch,
            vm=order.vm,
            vm_epoch=order.vm_epoch,
            others=(*kept.parents, *kept.others),
            # A coordinator that names no nodes may be of a release that lacks this field.
            children=recorded if order.nodes_without_children else (),
        )

    async def _remove_chains(self) -> tuple[KeptFiles, dict[str, list[VhdPath]]]:
        """Remove all that can go. Return what stays, and the children of each parent in it."""
        delays_s = list(RETRY_DELAYS_S)
        while True:
            kept = await self._remove()
            children_of = await self._find_children(kept.parents)
            if free := [path for path, its_children in children_of.items() if not its_children]:
                for path in free:
                    for record in kept.parents[path]:
                        await self._service.remove_file(f"/{record}")
            elif children_of and delays_s:
                await asyncio.sleep(delays_s.pop(0))
            else:
                return kept, children_of

    async def _remove(self) -> KeptFiles:
        order = self._order
        if order.is_file:
            return await self._service.remove_file(f"/{order.vm}")
        return await self._service.remove_folder(
            f"/{order.vm}", order.vm, order.vm_epoch, order.keep, order.only
        )

    async def _find_children(
        self, parents: Mapping[str, Sequence[str]]
    ) -> dict[str, list[VhdPath]]:
        """Return the children of each parent, or else only some parents that have none."""
        named = {path: await self._read_records(path, parents[path]) for path in parents}
        # Opening a file costs a transaction, which would be paid for each pair in a long chain.
        for path, candidates in named.items():
            if all([await self._is_gone(child) for child in candidates]):
                return {path: []}
        return {
            path: [child for child in candidates if await self._may_depend(child, path)]
            for path, candidates in named.items()
        }

    async def _read_records(self, parent: str, records: Sequence[str]) -> list[VhdPath]:
        named = []
        for record in records:
            with contextlib.suppress(NoSuchFile, BadParent, UnicodeDecodeError):
                if text := await self._service.mount.read_start(f"/{record}", TEXT_BYTES_MAX):
                    named.append(resolve_locator(VhdPath(self._volume, parent), text.decode()))
        return named

    async def _may_depend(self, child: VhdPath, parent: str) -> bool:
        if await self._is_gone(child):
            return False
        if not self._volume:
            return True  # the child's header names a volume, and this one's name is not known yet
        if child.volume not in self._unreachable:
            try:
                async with stall_timeout(children.REQUEST_TIMEOUT_S):
                    where = VhdPath(self._volume, parent)
                    return await children.is_child_of(self._store, child, where)
            except children.UNREACHABLE:
                self._unreachable.add(child.volume)
        if same_file(child.volume, self._volume):
            return True
        if has_file(self._order.abandoned_children, str(child)):
            return False
        return children.may_exist(child, self._order.nodes_without_children)

    async def _is_gone(self, child: VhdPath) -> bool:
        return same_file(child.volume, self._volume) and not await self._exists(child)

    async def _exists(self, file: VhdPath) -> bool:
        try:
            await self._service.mount.change(lambda filesystem: filesystem.extents(file.path))
        except (NoSuchFile, WrongKind):
            return False
        return True

    async def _read_shared_parents(self) -> dict[VhdPath, VhdPath]:
        """Return the parents on shared volumes of the local disks that are to be removed.

        Their records must go with the disks: once this node is evicted, none can be found stale.
        """
        if node_of(self._volume) is None:
            return {}
        parents = {}
        for path in (self._order.vm,) if self._order.is_file else self._order.only:
            if listed := await describe_file(self._service.mount, path):
                volume, _, parent = listed.parent.partition("/")
                if volume and node_of(volume) is None:
                    parents[VhdPath(self._volume, path)] = VhdPath(VolumeName(volume), parent)
        return parents

    async def _describe(
        self, children_of: Mapping[str, list[VhdPath]]
    ) -> tuple[RecordedChild, ...]:
        recorded = []
        for path, its_children in children_of.items():
            if parent := await describe_file(self._service.mount, path):
                recorded += [
                    RecordedChild(child.volume, child.path[1:], parent) for child in its_children
                ]
        return tuple(recorded[:OTHER_FILES_MAX])
