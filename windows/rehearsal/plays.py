"""Reads from Ansible's log when each task of a play began, so that a call can name its task."""

import re
from datetime import datetime
from pathlib import Path

LOG_NAME = "ansible.log"
TASK_LINE = re.compile(
    r"(?P<time>\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}) [^|]*\| "
    r"(TASK|RUNNING HANDLER) \[(?P<name>.*)\]"
)


def read_tasks(folder: Path) -> list[tuple[float, str]]:
    """Return the Unix time and the name of each task. Another program than Ansible has none."""
    file = folder / LOG_NAME
    if not file.exists():
        return []
    with file.open(encoding="utf-8", errors="replace") as lines:
        return [
            (datetime.fromisoformat(match["time"]).timestamp(), match["name"])
            for match in map(TASK_LINE.match, lines)
            if match
        ]
