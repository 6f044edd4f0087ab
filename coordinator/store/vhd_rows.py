"""Rows of virtual disks that are attached to no VM."""

from dataclasses import dataclass
from typing import Any

from coordinator.store.serialization import Data, changed_fields, known_fields
from protocol.disks import DiskId


@dataclass(frozen=True, slots=True)
class DetachedVhdRow:
    """A virtual disk at `path` on a clustered disk. It survives the removal of its folder.

    A row of size 0 is the configuration of a VM that the database does not have on that volume. It
    keeps other VMs out of the folder.
    """

    disk: DiskId
    path: str
    size_bytes: int
    is_created: bool = False
    """Whether its file has been allocated. If not, that happens when a VM first starts with it."""

    @property
    def is_configuration(self) -> bool:
        return not self.size_bytes

    @property
    def key(self) -> str:
        return f"vhd/{self.disk}/{self.path}"

    def data(self) -> dict[str, Any]:
        return changed_fields(self)

    @staticmethod
    def read(data: Data) -> "DetachedVhdRow":
        return DetachedVhdRow(**known_fields(DetachedVhdRow, data))
