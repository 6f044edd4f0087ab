"""Lets a script make its own history, so that its deleting commands find something to delete.

An earlier night runs with the script's clock set back, and what it has made is then dated to match.
The night that is judged runs at the real time, so its new files are new by every clock.
"""

import contextlib
import json
import os
import time
from pathlib import Path

from protocol.units import plural
from windows.rehearsal.outline import Command, Outline
from windows.rehearsal.run import Run

EARLIER_NIGHTS = (1, 3)
"""The lengths of history that are tried. Every case repeats its history, so the shortest wins."""

INTERVAL_DAYS = 35
"""More than a month, for a rotation by age, and whole weeks, for one by the day of the week."""

INTERVAL_S = INTERVAL_DAYS * 24 * 3600


def describe_history(nights: int) -> str:
    return f"after {plural(nights, 'earlier run')}, at intervals of {INTERVAL_DAYS} days"


def find_idle_deletions(outline: Outline, run: Run) -> list[Command]:
    """Return the deleting commands of a script that has added data and deleted none of its kind."""
    made = {item.kind for item in run.after.items_not_in(run.before) if item.holds_data}
    if made <= deleted_kinds(run):
        return []
    return [command for command in outline.commands if command.deletes]


def deleted_kinds(run: Run) -> set[str]:
    return {item.kind for item in run.before.items_not_in(run.after) if item.holds_data}


def backdate(state_dir: Path, since: float, age_s: float) -> None:
    """Make older what was written since a Unix time. EarlierNights.cs dates the checkpoints."""
    for path in (state_dir / "drives").rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            status = path.lstat()
            if status.st_mtime >= since:
                times = (status.st_atime - age_s, status.st_mtime - age_s)
                os.utime(path, times, follow_symlinks=False)
    file = state_dir / "logs" / "earlier-nights.json"
    nights = json.loads(file.read_bytes()) if file.exists() else []
    nights.append({"ended_at": time.time(), "age_s": age_s})
    file.write_text(json.dumps(nights), encoding="ascii")
