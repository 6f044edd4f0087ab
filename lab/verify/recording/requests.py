"""The requests that a live lab's coordinators have received."""

import json
import os
import re
from collections.abc import Callable, Mapping
from typing import Any, BinaryIO

from lab.deploy.worker_probe import open_shared
from lab.process.clock import STEADY_OFFSET_S, steady_time
from lab.process.home import LabRecord
from lab.process.procfs import Process, is_running
from lab.verify.checker.model.state import name_key
from lab.verify.checker.record import Line, Request, Value
from protocol.error_codes import ErrorCode

FAILURE_CODES = (
    ErrorCode.NODE_UNREACHABLE,
    ErrorCode.SOURCE_UNREACHABLE,
    ErrorCode.NODE_DOWN,
    ErrorCode.NODE_QUARANTINED,
    ErrorCode.TARGET_LEFT,
    ErrorCode.DISK_NOT_REACHED,
    ErrorCode.HOT_PLUG_FAILED,
    ErrorCode.PARTLY_DONE,
    ErrorCode.STORAGE_MOVE_FAILED,
    ErrorCode.VHD_JOB_FAILED,
)
"""These have the status of a refusal, but say that something is down or that work has failed."""

SERVER_ERRORS = 500
REFUSALS = frozenset(code for code in ErrorCode if code.status < SERVER_ERRORS) - {*FAILURE_CODES}

LOOK_BACK_S = 300.0
"""A request from before the record, such as a drain or a shutdown, may still be at work."""


def as_values(data: Mapping[str, Any]) -> dict[str, Value]:
    """Return flat JSON data as a record has it."""
    return {
        name: tuple(map(str, value)) if isinstance(value, list | dict) else value
        for name, value in data.items()
    }


class RequestRecorder:
    """Follows the journal of each coordinator: see `coordinator/io/api/request_journal.py`."""

    def __init__(self, write: Callable[[Line], None]) -> None:
        self._write = write
        self._from_s = steady_time() - LOOK_BACK_S
        self._journals: dict[tuple[Process, int], BinaryIO] = {}
        """By process and inode."""

        self._current = set[tuple[Process, int]]()
        self.count = 0
        self.replies = 0
        self.property_changes = 0
        self.switch_changes = 0
        self.checkpointed = set[str]()
        """The VMs that a request for checkpoints has named, by the keys of their names."""

    def open_journals(self, lab: LabRecord) -> bool:
        """Return whether every running coordinator has one."""
        running = [each.process for each in lab.coordinators if is_running(each.process)]
        self._current.clear()
        for process in running:
            if (fd := open_shared(process, "requests", int, os.O_RDONLY)) is None:
                continue
            key = (process, os.fstat(fd).st_ino)
            self._current.add(key)
            if key in self._journals:
                os.close(fd)
            else:
                self._journals[key] = os.fdopen(fd, "rb")
        return len(self._current) == len(running) > 0

    def sample(self, lab: LabRecord) -> bool:
        """Return whether the journal of every running coordinator was read."""
        is_complete = self.open_journals(lab)
        self.read_journals()
        return is_complete

    def read_journals(self) -> None:
        """Read on in the journals that are open, which costs far less than looking for them."""
        for key, journal in list(self._journals.items()):
            *entries, unfinished = journal.read().split(b"\n")
            journal.seek(-len(unfinished), os.SEEK_CUR)
            for entry in entries:
                self._record(key[0], json.loads(entry))
            if key not in self._current:
                self._journals.pop(key).close()

    def close(self) -> None:
        while self._journals:
            self._journals.popitem()[1].close()

    def _record(self, process: Process, entry: dict[str, Any]) -> None:
        request = Request(
            at=steady_time(),
            id=f"{process.pid}.{entry['id']}",
            operation=entry["operation"],
            subject=entry["subject"],
            options=tuple(entry["options"]),
            began_s=entry["began_s"] + STEADY_OFFSET_S,
            ended_s=entry["ended_s"] + STEADY_OFFSET_S if "ended_s" in entry else None,
            is_refused=entry.get("error") in REFUSALS,
            is_done=entry.get("is_done", False),
            path=entry.get("path"),
            target=entry.get("target"),
            size_bytes=entry.get("size_bytes"),
            cluster=entry.get("cluster"),
            body=None if "body" not in entry else as_values(entry["body"]),
        )
        if request.began_s > self._from_s:
            self.count += 1
            self.replies += request.ended_s is not None
            self.property_changes += request.operation == "setProperties"
            self.switch_changes += bool(re.search("Switch|HostAdapter", request.operation))
            if "Checkpoint" in request.operation:
                self.checkpointed.add(name_key(request.subject))
            self._write(request)
