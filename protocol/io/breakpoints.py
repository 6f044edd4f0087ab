"""Breakpoints: places at which a process lets the armed faults of its lab act before it goes on.

A fault listens on a UNIX socket named `POINT+POINT.ID` in the lab's folder `breakpoints`. The
process sends one line of JSON, the hit, and waits for one line in reply. Nothing outlives the
listener, because its socket then refuses connections. `lab.faults.breakpoints` is the other side.
"""

import contextlib
import json
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal

from protocol.io.unix_path import short_path

FOLDER = "breakpoints"

JOB = "job"
"""The point just before the commit of a job on a VM's files."""

JobKind = Literal["export", "checkpoint", "move"]


def report_hit(folder: Path, hit: Mapping[str, Any], timeout_s: float | None) -> dict[str, Any]:
    """Block until the listeners at `hit["point"]` have replied, and return the merged replies.

    The result has `unanswered` if a listener ended or timed out without a reply.
    """
    replies: dict[str, Any] = {}
    for listener in sorted(folder.glob("*.*")):
        if hit["point"] in listener.stem.split("+"):
            with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
                connection.settimeout(timeout_s)
                with short_path(listener) as address:
                    connection.connect(address)
                replies |= _exchange(connection, hit)
    return replies


def _exchange(connection: socket.socket, hit: Mapping[str, Any]) -> dict[str, Any]:
    try:
        connection.sendall(json.dumps(hit).encode() + b"\n")
        with connection.makefile("rb") as lines:
            return dict(json.loads(lines.readline()))
    except (OSError, ValueError):
        return {"unanswered": True}
