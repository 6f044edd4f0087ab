"""The lists and files of a lab at one moment."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from lab.selftest.storage_chaos.images import ImageFile, files_on
from tests.live.model.checkpoints import through_layers
from tests.live.model.invariants import Files
from tests.live.model.lists import Lists
from tests.live.model.luns import Fingerprint, content_of, files_of_lun

STATE_DIR = "home/labs/model"
EXPORTS = "exports"
"""Both are in the test's folder."""


@dataclass(frozen=True)
class Snapshot:
    lists: Lists
    files: Files
    fingerprints: dict[str, Fingerprint]
    merging: frozenset[str] = frozenset()
    """The VMs with deleted checkpoints, whose disks may be merged at any time."""

    current_configurations: frozenset[str] = frozenset()
    """The configuration files that have the seed, memory and disks of their VM's row."""

    @classmethod
    def read(
        cls, lists: Lists, merging: frozenset[str], folder: Path, luns: dict[str, Path]
    ) -> Self:
        """Read the volumes, the nodes' own storage and the exports."""
        stored = dict(_stored_files(lists, folder / STATE_DIR, luns))
        files = {at: content_of(at, file) for at, file in stored.items()}
        fingerprints = {at: Fingerprint.of(file) for at, file in stored.items()}
        for path, file in files_on(folder / EXPORTS).items():
            fingerprints[f"{EXPORTS}/{path}"] = Fingerprint(file.node.size_bytes)
        current = frozenset(_current_configurations(lists, stored))
        return cls(lists, through_layers(lists, files), fingerprints, merging, current)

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


def _current_configurations(lists: Lists, stored: dict[str, ImageFile]) -> Iterator[str]:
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
            yield at


def _stored_files(
    lists: Lists, state_dir: Path, luns: dict[str, Path]
) -> Iterator[tuple[str, ImageFile]]:
    places = {name: files_of_lun(luns[volume.disk_id]) for name, volume in lists.volumes.items()}
    for node in state_dir.glob("nodes/*"):
        places[f"{node.name}:"] = files_on(node / "C")
        for saved in node.glob("*/*/saved"):  # of VMs without a home
            places[f"{node.name}/{saved.parent.name}/saved"] = files_on(saved)
    for place, files in places.items():
        for path, file in files.items():
            yield f"{place}/{path}", file
