"""Finds the manifest of an export, whose folder may have been renamed.

`windows/pwsh/base/Files/ExportFolder.cs` has the same rule.
"""

from pathlib import Path

from protocol.errors import Refused
from protocol.io.text_file import read_text_file
from protocol.json_text import parse_json
from protocol.naming import file_name

MANIFEST_BYTES_MAX = 4 << 20


def find_manifest(folder: Path) -> Path:
    """Return FOLDER.json, unless it is missing and a NAME.json describes a VM of that name.

    Raises `Refused` if several files do.
    """
    usual = folder / f"{folder.name}.json"
    if usual.exists():
        return usual
    manifests = sorted(filter(read_exported_name, folder.glob("*.json")))
    if len(manifests) > 1:
        names = ", ".join(manifest.name for manifest in manifests)
        raise Refused(f"{folder} describes several VMs: keep one of {names}.")
    return manifests[0] if manifests else usual


def read_exported_name(file: Path) -> str:
    """Return the name of the VM if the file is the manifest of an export, or else ""."""
    try:
        data = parse_json(read_text_file(file, MANIFEST_BYTES_MAX)) if file.is_file() else None
    except (OSError, ValueError):
        return ""
    if not isinstance(data, dict) or "memory_bytes" not in data:
        return ""
    name = str(data.get("name"))
    return name if file_name(name) == file.stem else ""
