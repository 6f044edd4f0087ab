"""Rows of virtual disks that are attached to no VM."""

from dataclasses import asdict, dataclass
from typing import Any

from coordinator.store.serialization import Data, known_fields
from protocol.disks import DiskId


@dataclass(frozen=True, slots=True)
class DetachedVhdRow:
    """A virtual disk at `path` on a clustered disk. It survives the removal of its folder."""

    disk: DiskId
    path: str
    size_bytes: int

    @property
    def key(self) -> str:
        return f"vhd/{self.disk}/{self.path}"

    def data(self) -> dict[str, Any]:
        return asdict(self)

    @staticmethod
    def read(data: Data) -> "DetachedVhdRow":
        return DetachedVhdRow(**known_fields(DetachedVhdRow, data))
