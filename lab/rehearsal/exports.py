"""Finds the exported VMs on a lab's drives, so that the judge sees a backup that was deleted."""

import contextlib
from pathlib import Path, PureWindowsPath

from lab.rehearsal.snapshot import Item
from protocol.io.export_folder import read_exported_name


def find_exports(drives: Path) -> list[Item]:
    exports = []
    for file in sorted(drives.rglob("*.json")):
        with contextlib.suppress(OSError):  # a job of the script may be deleting it
            if vm := read_exported_name(file):
                status = file.stat()
                # A folder that is renamed keeps these, and a new export in its place has others.
                identity = f"{status.st_ino} {status.st_mtime_ns}"
                name = _windows_path(file.parent.relative_to(drives))
                exports.append(Item(kind="export", name=name, identity=identity, vm=vm))
    return exports


def _windows_path(folder: Path) -> str:
    match folder.parts:
        case ("nodes", node, *parts):
            return str(PureWindowsPath(rf"\\{node}\C$", *parts))
        case ("shared", "ClusterStorage", *parts):
            return str(PureWindowsPath(r"C:\ClusterStorage", *parts))
    return str(PureWindowsPath(folder))
