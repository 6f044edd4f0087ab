"""The file with the lab's requests to its Linux guests. It is beside the VM switch's socket."""

import json
from dataclasses import replace
from pathlib import Path

from agent.vm.qemu.requests import LabRequests
from protocol.io.atomic_file import SHARED_MODE, replace_file
from protocol.records import from_plain, to_plain
from protocol.vm_switch import GUEST_REQUESTS


def read_requests(folder: Path) -> LabRequests:
    """Raises OSError or ValueError."""
    try:
        data = json.loads((folder / GUEST_REQUESTS).read_bytes())
    except FileNotFoundError:
        return LabRequests()
    requests: LabRequests = from_plain(LabRequests, data)
    return requests


def write_requests(folder: Path, changed: LabRequests) -> int:
    """Replace the file, and return its new revision. Callers must take turns."""
    revision = changed.revision + 1
    text = json.dumps(to_plain(replace(changed, revision=revision)))
    replace_file(folder / GUEST_REQUESTS, text, mode=SHARED_MODE, is_durable=False)
    return revision
