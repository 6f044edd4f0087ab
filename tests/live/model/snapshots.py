"""The lists and files of a lab at one moment."""

import json
import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from lab.verify.recording.images import ImageFile, files_on
from tests.live.model.checkpoints import through_layers
from tests.live.model.file_names import ByPath, file_key, repeated
from tests.live.model.invariants import Files
from tests.live.model.lists import Lists
from tests.live.model.luns import Fingerprint, content_of, files_of_lun, is_disk

STATE_DIR = "home/labs/model"
EXPORTS = "exports"
DRIVES = "drives"
"""All are in the test's folder. The last has the files that scripts keep on the nodes' drives."""

PLACEHOLDER = b"A placeholder"
"""How the file begins that a script sees in the place of a disk."""


@dataclass(frozen=True)
class Snapshot:
    lists: Lists
    files: Files
    stored: Files
    """As `files`, but a disk below checkpoints has its own ledger and not its guest's."""

    fingerprints: ByPath[Fingerprint]
    repeated_files: list[str]
    merging: frozenset[str] = frozenset()
    """The VMs with deleted checkpoints, whose disks may be merged at any time."""

    current_configurations: frozenset[str] = frozenset()
    """The configuration files that have the seed, memory and disks of their VM's row, by key."""

    @classmethod
    def read(
        cls, lists: Lists, merging: frozenset[str], folder: Path, luns: dict[str, Path]
    ) -> Self:
        """Read the volumes, the nodes' own storage and the exports."""
        found = list(_stored_files(lists, folder / STATE_DIR, luns))
        stored = ByPath(found)
        contents = ByPath((at, content_of(at, file)) for at, file in found)
        fingerprints = ByPath((at, Fingerprint.of(file)) for at, file in found)
        for path, file in files_on(folder / EXPORTS).items():
            fingerprints[f"{EXPORTS}/{path}"] = Fingerprint(file.node.size_bytes)
        fingerprints.update(_disks_of_scripts(folder))
        return cls(
            lists=lists,
            files=through_layers(lists, contents),
            stored=contents,
            fingerprints=fingerprints,
            repeated_files=repeated(at for at, _ in found),
            merging=merging,
            current_configurations=frozenset(_current_configurations(lists, stored)),
        )

    def free_bytes(self, volume: str) -> int:
        """Return the true free space. The listed one is as old as its owner's last report."""
        files = (file for at, file in self.fingerprints.items() if at.startswith(f"{volume}/"))
        return self.lists.volumes[volume].size_bytes - sum(file.allocated_bytes for file in files)

    def hidden_parents(self) -> Iterator[str]:
        """A disk is listed with a parent exactly if its own footer says that it needs one."""
        for at, vhd in self.lists.vhds.items():
            file = self.fingerprints.get(at)
            if file and file.has_parent != bool(vhd.parent):
                yield f"{at} is listed with the parent {vhd.parent}, but its file is {file}"

    def ambiguous_files(self) -> Iterator[str]:
        for at in self.repeated_files:
            yield f"{at} exists in two spellings"


def _disks_of_scripts(folder: Path) -> Iterator[tuple[str, Fingerprint]]:
    """Yield the real VHD files on the drives, which are those of `Export-VM`."""
    for parent, _, names in os.walk(folder / DRIVES):
        for file in (Path(parent, name) for name in names if is_disk(name)):
            with file.open("rb") as content:
                start = content.read(len(PLACEHOLDER))
            if start not in (PLACEHOLDER, b""):
                yield f"{EXPORTS}/{file.relative_to(folder)}", Fingerprint(file.stat().st_size)


def _current_configurations(lists: Lists, stored: ByPath[ImageFile]) -> Iterator[str]:
    for vm in lists.vms.values():
        at = f"{vm.home}/{vm.folder}/{vm.folder}.json"
        if (file := stored.get(at)) is None:
            continue
        try:
            content = json.loads(file.read(0, file.node.size_bytes))
        except ValueError:  # a node replaced the file while it was read
            continue
        disks = [[disk["volume"], disk["path"], disk["size_bytes"]] for disk in vm.disks]
        written = content["seed"], content["memory_bytes"], [disk[:3] for disk in content["disks"]]
        if written == (vm.seed, vm.memory_bytes, disks):
            yield file_key(at)


def _stored_files(
    lists: Lists, state_dir: Path, luns: dict[str, Path]
) -> Iterator[tuple[str, ImageFile]]:
    places = {name: files_of_lun(luns[volume.disk_id]) for name, volume in lists.volumes.items()}
    for node in state_dir.glob("nodes/*"):
        places[f"{node.name}:"] = files_on(node / "C")
        for saved in node.glob("vms/*/saved"):  # of VMs without a home
            places[f"{node.name}/{saved.parent.name}/saved"] = files_on(saved)
    for place, files in places.items():
        for path, file in files.items():
            yield f"{place}/{path}", file
