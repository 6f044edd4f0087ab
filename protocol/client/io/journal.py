"""Reads what a lab's PowerShell processes report. `windows/pwsh/base/Journal/` writes it."""

import contextlib
import json
import os
from pathlib import Path
from typing import Any

SCRIPT_CLOCK = "script-clock"
"""A file that the logs folder has only while a rehearsal runs a script."""


class JournalReader:
    """Follows one stream of the journal, such as `gaps`, in a lab's logs folder."""

    def __init__(self, folder: Path, stream: str) -> None:
        self._paths = (folder / f"{stream}.jsonl.1", folder / f"{stream}.jsonl")
        self._offsets: dict[bytes, int] = {}
        """By a file's first line. Rotation changes its name, and inode numbers are reused."""

    def read(self) -> list[dict[str, Any]]:
        """Return the entries that were added since the last call, oldest first."""
        entries = []
        for path in self._paths:
            for line in self._new_lines(path):
                with contextlib.suppress(ValueError):  # a full disk has cut the line short
                    entries.append(json.loads(line))
        return [entry for entry in entries if isinstance(entry, dict)]

    def _new_lines(self, path: Path) -> list[bytes]:
        try:
            file = path.open("rb")
        except FileNotFoundError:
            return []
        with file:
            first_line = file.readline()
            if not first_line.endswith(b"\n"):
                return []
            file.seek(self._offsets.get(first_line, 0))
            *lines, unfinished = file.read().split(b"\n")
            self._offsets[first_line] = file.seek(-len(unfinished), os.SEEK_CUR)
        return lines
