"""Starts and stops the supervisor of a host's folder."""

import contextlib
import os
import subprocess
import sys
from pathlib import Path
from typing import NoReturn

import psutil

from hvlab._paths import child_environment
from lab.errors import LabError
from lab.hosts.manifest import LOGS
from lab.hosts.supervisor import STOP_TIMEOUT_S, running_supervisor
from lab.polling import until

READY = "ready"
SUPERVISOR = (sys.executable, "-m", "lab.hosts")
PROGRAMS_MAX = 4


def start(folder: Path) -> bool:
    """Start the programs in the background and wait until they listen. Raises LabError.

    Return False if they were already running.
    """
    log_path = folder / LOGS / "supervisor.log"
    try:
        if running_supervisor(folder) is not None:
            return False
        log_path.parent.mkdir(mode=0o700, exist_ok=True)
        log = log_path.open("ab")
    except OSError as exc:
        raise LabError(f"cannot write to {folder} ({exc.strerror}): run this as its owner") from exc
    reading, writing = os.pipe()
    with log, os.fdopen(reading, "rb") as pipe:
        try:
            subprocess.Popen(
                [*SUPERVISOR, str(folder), str(writing)],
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
    if answer != READY:
        raise LabError(answer or f"the start was interrupted: see {log_path}")
    return True


def run_in_foreground(folder: Path) -> NoReturn:
    os.execve(sys.executable, [*SUPERVISOR, str(folder)], child_environment())


async def stop(folder: Path) -> bool:
    """Stop the programs and wait for that. Return False if they were not running."""

    async def has_ended() -> bool | None:
        return running_supervisor(folder) != pid or None

    try:
        if (pid := running_supervisor(folder)) is None:
            return False
        with contextlib.suppress(psutil.NoSuchProcess):
            psutil.Process(pid).terminate()
    except (PermissionError, psutil.AccessDenied) as exc:
        raise LabError(f"{folder} belongs to another user: run this as its owner") from exc
    failure = f"the supervisor (pid {pid}) is still running"
    await until(failure, has_ended, 2 * PROGRAMS_MAX * STOP_TIMEOUT_S, every_s=0.05)
    return True
