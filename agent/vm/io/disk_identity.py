"""Checks that the files which a VM has opened are the disks that it had.

A disk's identity is the UUID in its footer, which a copy or a move of the file keeps. The VM's
configuration records it when the VM first opens the disk.
"""

import uuid
from collections.abc import Sequence

from agent.storage.errors import WrongDisk
from agent.storage.vdisk.io.interface import VirtualDisk
from agent.storage.vhd.io.chain import Chain
from agent.storage.vhd.locators import same_file
from agent.vm.configuration import Identities, identity_key
from agent.vm.io.disk_jobs import path_of
from protocol.names import VmDisk, VmName
from protocol.vm_files import VhdPath


def identities_of(disks: Sequence[VmDisk], opened: Sequence[VirtualDisk]) -> Identities:
    """Return the identities of the disks' own files, which lie below any layers of checkpoints."""
    identities = {}
    for disk, chain in zip(disks, opened, strict=True):
        own = chain.find(path_of(disk)) if isinstance(chain, Chain) else None
        if own is not None:
            identities[identity_key(disk)] = str(uuid.UUID(bytes=own.footer.uuid))
    return identities


def check_identities(
    vm: VmName, disks: Sequence[VmDisk], recorded: Identities, of_files: Identities
) -> None:
    """Raise `WrongDisk` if a file is another than the one that was recorded."""
    for disk in disks:
        if not disk.must_exist:
            continue
        expected = recorded.get(identity_key(disk))
        actual = of_files.get(identity_key(disk))
        if expected and actual and expected != actual:
            raise WrongDisk(
                f"{path_of(disk)} is not the disk that {vm} had: its identifier is {actual}, not "
                f"{expected}. Put the original back, or to use this file, detach it and attach it "
                "again."
            )


def check_base(vm: VmName, disk: VmDisk, top: VhdPath, chain: VirtualDisk) -> None:
    """Raise `WrongDisk` unless the layer `top`, if it is one, lies on the disk's own file."""
    if same_file(top, path_of(disk)) or not isinstance(chain, Chain):
        return
    if chain.find(path_of(disk)) is None:
        raise WrongDisk(
            f"The checkpoints of {vm} have {top} for {path_of(disk)}, but that file belongs to "
            "another disk of the same path: move this disk to another path."
        )
