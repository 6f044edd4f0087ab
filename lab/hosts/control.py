"""Starts and stops the supervisor of a host's folder."""

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import NoReturn

import psutil

from lab.common.errors import LabError
from lab.common.polling import until
from lab.hosts.manifest import LOGS, read_manifest
from lab.hosts.node_service import NodeService, Report
from lab.hosts.supervisor import ONLY_ETCD, STOP_TIMEOUT_S, running_supervisor
from protocol.io.packages import child_environment

READY = "ready"
SUPERVISOR = (sys.executable, "-m", "lab.hosts")
ONLY_ETCD_OPTION = "--only-etcd"
PROGRAMS_MAX = 4


def start(folder: Path, report: Report, *, only_etcd: bool = False) -> bool:
    """Start the programs in the background and wait until they listen. Raises LabError.

    Return False if they were already running.
    """
    log_path = folder / LOGS / "supervisor.log"
    try:
        if running_supervisor(folder) is not None:
            if (folder / ONLY_ETCD).exists() == only_etcd:
                return False
            if only_etcd:
                raise LabError("this host runs all its programs: stop it first")
            asyncio.run(stop(folder, report, now=True))
        log_path.parent.mkdir(mode=0o700, exist_ok=True)
        log = log_path.open("ab")
    except OSError as exc:
        raise LabError(f"cannot write to {folder} ({exc.strerror}): run this as its owner") from exc
    reading, writing = os.pipe()
    with log, os.fdopen(reading, "rb") as pipe:
        try:
            subprocess.Popen(
                [*_argv(folder, only_etcd), str(writing)],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd="/",
                env=child_environment(),
                pass_fds=[writing],
                start_new_session=True,
            )
        finally:
            os.close(writing)
        answer = pipe.read().decode(errors="replace")
    first_line, *notes = answer.split("\n")
    if first_line != READY:
        raise LabError(answer or f"the start was interrupted: see {log_path}")
    for note in notes:
        report(note)
    return True


def run_in_foreground(folder: Path, *, only_etcd: bool = False) -> NoReturn:
    os.execve(sys.executable, _argv(folder, only_etcd), child_environment())


def _argv(folder: Path, only_etcd: bool) -> list[str]:
    return [*SUPERVISOR, str(folder), *([ONLY_ETCD_OPTION] if only_etcd else [])]


async def stop(folder: Path, report: Report, *, now: bool = False) -> bool:
    """Stop the programs and wait for that. Return False if they were not running.

    Unless `now`, the node leaves the cluster first. That is done here, because the supervisor may
    still be that of the release before an upgrade.
    """

    async def has_ended() -> bool | None:
        return running_supervisor(folder) != pid or None

    try:
        if (pid := running_supervisor(folder)) is None:
            return False
        with contextlib.suppress(psutil.NoSuchProcess):
            supervisor = psutil.Process(pid)
            if not (now or (folder / ONLY_ETCD).exists()):
                await NodeService(read_manifest(folder), folder, report).leave()
            supervisor.send_signal(signal.SIGINT)
    except (PermissionError, psutil.AccessDenied) as exc:
        raise LabError(f"{folder} belongs to another user: run this as its owner") from exc
    failure = f"the supervisor (pid {pid}) is still running"
    await until(failure, has_ended, 2 * PROGRAMS_MAX * STOP_TIMEOUT_S, every_s=0.05)
    return True
