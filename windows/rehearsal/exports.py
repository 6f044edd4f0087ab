"""Finds the exported VMs on a lab's drives, so that the judge sees a backup that was deleted."""

import contextlib
import re
from collections.abc import Sequence
from pathlib import Path, PureWindowsPath

from protocol.client.calls import Call
from protocol.io.export_folder import read_exported_name
from windows.rehearsal.snapshot import Item


def find_exports(drives: Path) -> list[Item]:
    exports = []
    for file in sorted(drives.rglob("*.json")):
        with contextlib.suppress(OSError):  # a job of the script may be deleting it
            if vm := read_exported_name(file):
                status = file.stat()
                # A folder that is renamed keeps these, and a new export in its place has others.
                identity = f"{status.st_ino} {status.st_mtime_ns}"
                name = _windows_path(file.parent.relative_to(drives))
                exports.append(
                    Item(
                        kind="export",
                        name=name,
                        identity=identity,
                        vm=vm,
                        exported_at=status.st_mtime,
                    )
                )
    return exports


def deleted_export(call: Call) -> str:
    """Return the folder of the export that a call has deleted, or "". DiskFiles.cs logs it."""
    return str(call.arguments.get("Export", "")) if call.result == "ok" else ""


def deletion_of(export: Item, calls: Sequence[Call]) -> Call | None:
    """Return the call that has deleted an export, or else another one: it may have been renamed."""
    deletions = list(filter(deleted_export, calls))
    # The node that has a folder calls it C:\Backup, and the others \\node1\C$\Backup.
    parts = PureWindowsPath(export.name).parts[1:]
    own = [call for call in deletions if PureWindowsPath(deleted_export(call)).parts[1:] == parts]
    return next(iter(own or deletions), None)


def with_windows_paths(text: str, drives: Path) -> str:
    """A node knows an export only by its Linux path, and so does the event that it reports."""
    pattern = re.escape(f"{drives}/") + "([^:]*)"
    return re.sub(pattern, lambda path: _windows_path(Path(path[1])), text)


def _windows_path(folder: Path) -> str:
    match folder.parts:
        case ("shared", "ClusterStorage", *parts) | ("nodes", _, "ClusterStorage", *parts):
            return str(PureWindowsPath(r"C:\ClusterStorage", *parts))
        case ("nodes", node, *parts):
            return str(PureWindowsPath(rf"\\{node}\C$", *parts))
        case ("shared", "file-servers", host, share, *parts):
            return str(PureWindowsPath(rf"\\{host}\{share}", *parts))
    return str(PureWindowsPath(folder))
