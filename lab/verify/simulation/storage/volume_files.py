"""The metadata of a simulated volume: its label, its owner's epoch and each file's location.

It stands in for the real file system, which has its own crash tests at every byte. All metadata
fits in one block, so each change is one atomic write.
"""

import json
from dataclasses import dataclass, field

from agent.storage.csvfs.extents import Extent
from lab.verify.simulation.storage.san import BLOCK_BYTES

HEAD_LBA = 0
FILE_BLOCKS = 1 << 15
"""More than a ledger fills in an hour."""

FIRST_FILE_LBA = 64


@dataclass(slots=True)
class File:
    """A file of one fixed extent. `epochs` has the highest epoch at which each VM has opened it."""

    number: int
    epochs: dict[str, int] = field(default_factory=dict)

    @property
    def extents(self) -> tuple[Extent, ...]:
        return (Extent(FIRST_FILE_LBA + self.number * FILE_BLOCKS, FILE_BLOCKS, True),)


@dataclass(slots=True)
class VolumeFiles:
    """The volume header, as cached by its owner."""

    label: str
    epoch: int
    files: dict[str, File] = field(default_factory=dict)

    def encode(self) -> bytes:
        fields = {
            "label": self.label,
            "epoch": self.epoch,
            "files": {path: [file.number, file.epochs] for path, file in self.files.items()},
        }
        return json.dumps(fields).encode().ljust(BLOCK_BYTES, b"\0")

    @classmethod
    def read(cls, block: bytes) -> "VolumeFiles | None":
        """Decode a header block. Return None if the disk is unformatted."""
        text = block.rstrip(b"\0")
        if not text:
            return None
        fields = json.loads(text)
        files = {path: File(number, epochs) for path, (number, epochs) in fields["files"].items()}
        return cls(fields["label"], fields["epoch"], files)

    def check_epoch(self, path: str, vm: str, vm_epoch: int) -> str:
        file = self.files.get(path)
        newest = 0 if file is None else file.epochs.get(vm, 0)
        if vm_epoch < newest:
            return f"Stale epoch {vm_epoch}: {vm} has already opened {path} at epoch {newest}."
        return ""

    def record_open(self, path: str, vm: str, vm_epoch: int) -> File:
        file = self.files.setdefault(path, File(len(self.files)))
        file.epochs[vm] = max(vm_epoch, file.epochs.get(vm, 0))
        return file
