"""Resolution of a witness path to its storage: a folder or a disk on the SAN."""

from pathlib import Path
from typing import Protocol

from agent.witness.db_copy_record import CopyStore
from agent.witness.io.folder import WitnessFolder
from agent.witness.io.folder_db_copy import CopyFolder
from agent.witness.record import WitnessStore
from protocol.disks import DiskId, own_witness_folder, witness_disk
from protocol.errors import NotReady


class DiskStore(WitnessStore, CopyStore, Protocol):
    """A witness disk, which stores both the record and the database copies."""


class Disks(Protocol):
    """The node's access to witness disks on the SAN."""

    def at(self, disk: DiskId) -> DiskStore: ...


class WitnessLocator:
    """Returns the store for a witness path. Called from threads.

    `disks` is None on a node without a SAN, which can use only folders. `lab_folder` is the folder
    of the node's lab, if `hvlab up` has started it.
    """

    def __init__(self, disks: Disks | None, lab_folder: Path | None = None) -> None:
        self._disks = disks
        self._lab_folder = lab_folder

    def records(self, path: Path) -> WitnessStore:
        disk = witness_disk(str(path))
        return WitnessFolder(self._folder(path)) if disk is None else self._disk(disk)

    def copies(self, path: Path) -> CopyStore:
        disk = witness_disk(str(path))
        return CopyFolder(self._folder(path)) if disk is None else self._disk(disk)

    def _folder(self, path: Path) -> Path:
        return path if self._lab_folder is None else own_witness_folder(path, self._lab_folder)

    def _disk(self, disk: DiskId) -> DiskStore:
        if self._disks is None:
            raise NotReady(
                f"the witness is on disk {disk}, but this node has no access to a SAN: start its "
                "agent with --portal"
            )
        return self._disks.at(disk)
