"""Keeps a lab's containers running until `saver_service` has saved the VMs.

The saver holds a lock for as long as it runs, and the lock's file has its pid. A second file says
that the whole lab is stopping, and not only one of its containers.
"""

import asyncio
import contextlib
import math
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

from lab.common.polling import Poll
from lab.process.home import locked

LOCK = "saver.lock"
STOPPING = "stopping"
GRACE_PERIOD = "20m"
"""After this, Docker kills a container that it has asked to stop."""

ANNOUNCEMENT_WAIT_S = 1.0
"""How much later than another container the saver may get its signal."""


@contextlib.contextmanager
def saver_running(folder: Path) -> Iterator[None]:
    (folder / STOPPING).unlink(missing_ok=True)
    with locked(folder / LOCK):
        (folder / LOCK).write_text(str(os.getpid()), encoding="ascii")
        yield


def announce_stop(folder: Path) -> None:
    with contextlib.suppress(OSError):  # a full disk must not keep the guests from being flushed
        (folder / STOPPING).touch()


def _is_saver_running(folder: Path) -> bool:
    with locked(folder / LOCK, wait=False) as is_free:
        return not is_free


async def until_saved(folder: Path) -> None:
    """Wait for the saves if the whole lab is stopping. Call it when asked to stop."""
    began_s = asyncio.get_running_loop().time()
    async for _ in Poll(math.inf):
        is_late = asyncio.get_running_loop().time() > began_s + ANNOUNCEMENT_WAIT_S
        if not _is_saver_running(folder) or (is_late and not (folder / STOPPING).exists()):
            return


async def save_now(folder: Path) -> None:
    """Have the saver save the VMs and exit, as the first container does when it has to stop."""
    if _is_saver_running(folder):
        announce_stop(folder)
        with contextlib.suppress(ValueError, ProcessLookupError):  # it is starting, or has exited
            os.kill(int((folder / LOCK).read_text(encoding="ascii")), signal.SIGTERM)
        await until_saved(folder)


if __name__ == "__main__":
    asyncio.run(save_now(Path(sys.argv[1])))
