"""Opens a VM's virtual disks, and creates those that have no file yet.

A disk that has existed is never created again, and its file must be the one that the VM had.
Everything runs on the disk thread's event loop, and may raise ClusterError or OSError.
"""

import contextlib
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from agent.storage.errors import FileExists, NoSuchFile, VolumeFull
from agent.storage.io.concurrency import complete_all
from agent.storage.io.progress import stall_timeout
from agent.storage.vdisk.io.interface import VhdFolder, VirtualDisk
from agent.storage.vhd.io.chain import Chain
from agent.storage.vhd.io.parents import OpenParents
from agent.storage.vhd.io.whole_files import when_closed
from agent.vm.checkpoints.io.files import DAMAGE, CheckpointFiles, with_remedy
from agent.vm.configuration import (
    Identities,
    disks_to_create,
    format_configuration,
    is_provisioned,
    read_identities,
)
from agent.vm.io.disk_identity import check_base, check_identities, identities_of
from agent.vm.io.disk_image import copy_image
from agent.vm.io.disk_jobs import create_disk, path_of
from protocol.checkpoints.tree import Tree
from protocol.errors import ClusterError, Refused
from protocol.names import Epoch, VmDisk, VmName, VmSpec
from protocol.naming import file_key
from protocol.vm_files import VhdPath, configuration_path

PREPARE_TIMEOUT_S = 5.0

Chains = Sequence[Sequence[VhdPath]]
"""For each disk, the file to open, and then its expected parents."""


@dataclass(slots=True)
class PreparedDisks:
    """What a migration's target has read before the pause. Its holder closes `parents`."""

    chains: Chains = ()
    parents: OpenParents = field(default_factory=OpenParents)


@dataclass(frozen=True, slots=True)
class OpenDisks:
    """A VM's disks, opened at `epoch`, in the order of its spec."""

    epoch: Epoch
    disks: tuple[VirtualDisk, ...] = ()
    identities: Identities = field(default_factory=dict)

    async def close(self) -> None:
        """Close all disks. Must run on the disk thread's event loop."""
        for disk in self.disks:
            await disk.close()


@dataclass(frozen=True, slots=True)
class VmDisks:
    """The disks of `spec`. Each method opens all of them, or none. See `VmStorage.open`."""

    volumes: VhdFolder
    vm: VmName
    epoch: Epoch
    spec: VmSpec
    frozen: Sequence[VhdPath] = ()
    keeps_content: bool = False

    @property
    def _folder(self) -> VmName:
        return self.spec.folder_of(self.vm)

    async def boot(self) -> OpenDisks:
        """Create the disks that are new, and bring the configuration up to date."""
        chains = await self._chains()
        text = await _read_configuration(self.volumes, self.vm, self.spec)
        new_disks = disks_to_create(text, self.spec)
        for disk in new_disks:
            await create_disk(self.volumes, disk)
        if text is None:
            await self._copy_image(new_disks)
        async with self._open_checked(chains, text) as opened:
            await _write_configuration(self.volumes, self.vm, self.spec, text, opened.identities)
        return opened

    async def resume(self) -> OpenDisks:
        """Open the disks of a saved VM."""
        text = await _read_configuration(self.volumes, self.vm, self.spec)
        async with self._open_checked(await self._chains(), text) as opened:
            return opened

    async def prepare(self, prepared: PreparedDisks) -> None:
        """Read what cannot change during a migration, while the guest runs on another node.

        If that fails, `open` does all the work and reports the error.
        """
        if not all(map(self.volumes.is_served, self.spec.volumes)):
            return  # a dedicated disk, for one, comes to this node only after the pause
        with contextlib.suppress(ClusterError, OSError):  # OSError: also the timeout
            async with stall_timeout(PREPARE_TIMEOUT_S):
                chains = await self._chains()
                await self._open_parents(chains, prepared.parents)
                prepared.chains = chains

    async def open(self, prepared: PreparedDisks | None = None) -> OpenDisks:
        """Open disks that the guest has open already, here or on another node."""
        if prepared is not None and prepared.chains:
            return await self._open_tops(prepared.chains, prepared.parents)
        return await self._open(await self._chains())

    async def create(self, copied: Tree) -> OpenDisks:
        """Create the disks of a copy of the VM, other than the bases that came with `copied`."""
        paths = {file_key(str(path_of(disk))) for disk in self.spec.disks}
        if len(paths) < len(self.spec.disks):
            raise FileExists(f"Two disks of {self.vm} would share one file: detach one of them.")
        for disk in self.spec.disks:
            if not copied.has_layers(disk.path):
                await create_disk(self.volumes, disk)
        return await self.open()

    async def add(self, disk: VmDisk) -> VirtualDisk:
        """Open one disk, which is new to a running VM. After an error there is no new file."""
        volumes = self.volumes
        text = await _read_configuration(volumes, self.vm, self.spec)
        alone = replace(self, spec=replace(self.spec, disks=(disk,)))
        async with contextlib.AsyncExitStack() as rollback:
            if not disk.must_exist:
                if not await volumes.exists(disk.volume, disk.path):
                    rollback.push_async_callback(volumes.remove_file, disk.volume, disk.path)
                await create_disk(volumes, disk)
            async with alone._open_checked(await alone._chains(), text) as opened:
                await _write_configuration(volumes, self.vm, self.spec, text, opened.identities)
            rollback.pop_all()
        return opened.disks[0]

    async def _copy_image(self, new_disks: Sequence[VmDisk]) -> None:
        """Fill a Linux guest's first disk, if no job did when the VM was created.

        That job gives the disk a serial, which a file that was attached later has too.
        """
        guest, disks = self.spec.guest, self.spec.disks
        if guest is None or not guest.disk_image or not disks:
            return
        first = disks[0]
        if first.serial and first not in new_disks:
            return
        disk = await self.volumes.open_vhd(first.volume, first.path, self._folder, self.epoch)
        try:
            await copy_image(guest.disk_image, disk)
        finally:
            await disk.close()

    async def _chains(self) -> Chains:
        checkpoints = CheckpointFiles(self.volumes, self.spec.home, self._folder)
        return [[top] for top in self.frozen] or await checkpoints.chains(self.spec)

    @contextlib.asynccontextmanager
    async def _open_checked(
        self, chains: Chains, configuration: str | None
    ) -> AsyncIterator[OpenDisks]:
        """Open the disks and check their identities. They are closed again after an error."""
        if not (self.frozen or self.keeps_content):
            nodes = self.spec.nodes_without_children
            for top, *_ in chains:  # the file of a child that was just deleted may still be there
                await when_closed(partial(self.volumes.check_no_children, top, None, nodes))
        opened = await self._open(chains)
        try:
            recorded = read_identities(configuration)
            check_identities(self.vm, self.spec.disks, recorded, opened.identities)
            for disk in opened.disks:
                if isinstance(disk, Chain):
                    await disk.record_parents()
            yield opened
        except BaseException:
            await opened.close()
            raise

    async def _open(self, chains: Chains) -> OpenDisks:
        parents = OpenParents()
        try:
            await self._open_parents(chains, parents)
            return await self._open_tops(chains, parents)
        finally:
            await parents.close()

    async def _open_parents(self, chains: Chains, parents: OpenParents) -> None:
        expected = [where for chain in chains for where in chain[1:]]
        served = [where for where in expected if self.volumes.is_served(where.volume)]
        await parents.open(self.volumes, served)

    async def _open_tops(self, chains: Chains, parents: OpenParents) -> OpenDisks:
        to_close: list[VirtualDisk] = []

        async def open_disk(disk: VmDisk, top: VhdPath) -> VirtualDisk:
            chain = await self._open_one(disk, top, parents)
            to_close.append(chain)
            self._check_fit(disk, top, chain)
            return chain

        try:
            pairs = zip(self.spec.disks, chains, strict=True)
            opened = await complete_all(open_disk(disk, chain[0]) for disk, chain in pairs)
        except BaseException as error:
            await OpenDisks(self.epoch, tuple(to_close)).close()
            if self.spec.has_layers and isinstance(error, DAMAGE):
                raise type(error)(with_remedy(error)) from error
            raise
        return OpenDisks(self.epoch, tuple(opened), identities_of(self.spec.disks, opened))

    async def _open_one(self, disk: VmDisk, top: VhdPath, parents: OpenParents) -> VirtualDisk:
        is_own_file = top == path_of(disk)
        try:
            return await self.volumes.open_vhd(
                top.volume,
                disk.path if is_own_file else top.path,
                self._folder,
                self.epoch,
                writable=not self.frozen,
                keeps_content=self.keeps_content,
                parents=parents,
            )
        except NoSuchFile:
            if not is_own_file:
                raise
            raise NoSuchFile(
                f"{top}, a disk of {self.vm}, does not exist: put the file back, or detach the "
                "disk."
            ) from None

    def _check_fit(self, disk: VmDisk, top: VhdPath, opened: VirtualDisk) -> None:
        if not self.frozen:
            check_base(self.vm, disk, top, opened)
        if opened.size_bytes != disk.size_bytes:
            raise Refused(
                f"{disk.path} on {disk.volume} has {opened.size_bytes} bytes, but {self.vm} "
                f"expects a disk of {disk.size_bytes}."
            )


async def update_configuration(
    volumes: VhdFolder, vm: VmName, spec: VmSpec, identities: Identities
) -> None:
    """Write the configuration, with these identities and those that it has of other disks."""
    text = await _read_configuration(volumes, vm, spec)
    await _write_configuration(volumes, vm, spec, text, identities)


async def _read_configuration(volumes: VhdFolder, vm: VmName, spec: VmSpec) -> str | None:
    """Return the VM's configuration, if it has one. Raises `Refused` if it is another VM's."""
    folder = spec.folder_of(vm)
    text = await volumes.read_text(spec.home, configuration_path(folder)) if spec.home else None
    return text if is_provisioned(text, folder, spec) else None


async def _write_configuration(
    volumes: VhdFolder, vm: VmName, spec: VmSpec, old: str | None, identities: Identities
) -> None:
    folder = spec.folder_of(vm)
    text = format_configuration(folder, spec, identities={**read_identities(old), **identities})
    if not spec.home or text == old:
        return
    try:
        await volumes.write_text(spec.home, configuration_path(folder), text)
    except VolumeFull:
        # A VM of an earlier release must still start. Its next start records the identities.
        if old != format_configuration(folder, spec, identities=read_identities(old)):
            raise
