"""Reads a lab's call log. `windows/pwsh/base/Calls/` writes it."""

from pathlib import Path

from protocol.client.calls import Call, merge_entries
from protocol.client.io.journal import JournalReader


def read_calls(lab_folder: Path) -> list[Call]:
    """Return the calls that the lab's journal still has, oldest first."""
    return merge_entries(JournalReader(lab_folder / "logs", "calls").read())
