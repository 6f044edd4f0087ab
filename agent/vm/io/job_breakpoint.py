"""Lets an armed fault fail a job on a VM's files, when its work is done but not yet committed."""

import asyncio
import os
from pathlib import Path

from protocol.errors import Refused
from protocol.io.breakpoints import FOLDER, JOB, JobKind, report_hit
from protocol.names import VmName

HOLD_MAX_S = 10.0


async def pass_job_breakpoint(state_folder: Path, kind: JobKind, vm: VmName) -> None:
    """Raises Refused if a fault fails the job."""
    folder = state_folder / FOLDER
    if not os.access(folder, os.F_OK):
        return
    hit = {"point": JOB, "kind": kind, "vm": vm}
    reply = await asyncio.to_thread(report_hit, folder, hit, HOLD_MAX_S)
    if reason := reply.get("fails"):
        raise Refused(reason)
