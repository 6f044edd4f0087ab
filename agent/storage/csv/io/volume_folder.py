"""The `ClusterStorage/VolumeN` folders on this node, each with a status file for its volume."""

import json
from pathlib import Path

from protocol.disks import RootFolderProblem, VolumeStatus
from protocol.io.atomic_file import SHARED_MODE, replace_file
from protocol.names import VolumeName

STATUS_FILE = "volume.json"
MARKER_FILE = ".hvlab"


class VolumeFolders:
    """Maintains the volume folders under the node's state folder.

    They hold only status files. The volumes' own files are accessed through the agent.
    """

    def __init__(self, base: Path) -> None:
        self._base = base
        self.root = ""
        self.error = RootFolderProblem.NONE
        self.error_text = ""
        self._published: dict[VolumeName, str] = {}

    def set_root(self, root: str) -> None:
        """Create or rename the root folder. A foreign folder with that name is moved aside."""
        if not root or root == self.root:
            return
        self.error, self.error_text = RootFolderProblem.NONE, ""
        path = self._base / root
        try:
            if self.root and (self._base / self.root).is_dir() and not path.exists():
                (self._base / self.root).rename(path)
            elif path.exists() and not (path / MARKER_FILE).exists():
                aside = self._free_name(path)
                path.rename(aside)
                self.error = RootFolderProblem.RENAMED
                self.error_text = f"{path.name} already existed and was renamed to {aside.name}."
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
            (path / MARKER_FILE).touch()
        except OSError as error:
            self.error = RootFolderProblem.FAILED
            self.error_text = f"{path} could not be created: {error.strerror}."
            return
        self.root = root

    def _free_name(self, path: Path) -> Path:
        number = 1
        while (aside := path.with_name(f"{path.name}.old{number}")).exists():
            number += 1
        return aside

    def publish(self, status: VolumeStatus, owner: str) -> None:
        content = json.dumps(
            {
                "volume": status.volume,
                "disk": status.disk,
                "owner": owner,
                "epoch": int(status.epoch),
                "state": status.access.value,
                "reason": status.reason,
            },
            indent=1,
        )
        if not self.root or self._published.get(status.volume) == content:
            return
        folder = self._base / self.root / status.volume
        try:
            folder.mkdir(mode=0o700, exist_ok=True)
            replace_file(folder / STATUS_FILE, content, mode=SHARED_MODE, is_durable=False)
        except OSError as error:
            self.error = RootFolderProblem.FAILED
            self.error_text = f"{folder} could not be created: {error.strerror}."
            return
        self._published[status.volume] = content

    def unpublish(self, volume: VolumeName) -> None:
        """Remove the volume's status file and folder. Other files are never deleted."""
        self._published.pop(volume, None)
        folder = self._base / self.root / volume
        if not self.root or not folder.is_dir():
            return
        try:
            (folder / STATUS_FILE).unlink(missing_ok=True)
            folder.rmdir()
        except OSError as error:
            self.error = RootFolderProblem.FAILED
            self.error_text = f"{folder} could not be removed: {error.strerror}."
