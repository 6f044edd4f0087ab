"""The record of a console that runs in the background and ends with its lab."""

import json
import os
from pathlib import Path

from lab.process.procfs import Process, boot_id, is_running

FILE = "console.json"


def write_console(folder: Path, process: Process, url: str) -> None:
    data = {"pid": process.pid, "start_time": process.start_time, "boot_id": boot_id(), "url": url}
    descriptor = os.open(folder / FILE, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    with os.fdopen(descriptor, "w", encoding="utf-8") as file:
        json.dump(data | {"state_dir": str(folder.resolve())}, file)


def running_console(folder: Path) -> tuple[Process, str] | None:
    """Return the process and login address of the lab's background console, if it is running."""
    try:
        data = json.loads((folder / FILE).read_text(encoding="utf-8"))
        process, url = Process(data["pid"], data["start_time"]), str(data["url"])
        # In a copy of the lab's folder, the record describes the original's console.
        is_ours = (data["boot_id"], data["state_dir"]) == (boot_id(), str(folder.resolve()))
    except (OSError, ValueError, KeyError, TypeError):
        return None
    return (process, url) if is_ours and is_running(process) else None
