"""The program of the container that saves the running VMs when its lab stops, and resumes them.

`docker compose stop` and `down` stop this container first, because it depends on the others.
`restart` begins with the lab's first container instead, and an engine that shuts down stops all at
once. `stop_order` has them wait for the saves.
"""

import asyncio
import contextlib
import math
import os
import signal

from cli.errors import CliError
from cli.io.client import Client
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.containers import readiness, stop_order
from lab.deploy import kept_vms
from lab.deploy.settling import BackoffClock
from lab.deploy.shared_folder import FOLDER
from lab.process.home import RESUME_LIST, locked
from protocol.io import short_log

API_TIMEOUT_S = 5.0
RESUME_LOCK = "resume.lock"


async def resume_vms(url: str, timeout_s: float = math.inf) -> None:
    """Wait until the lab is ready for them, and resume the VMs that its last stop has saved."""
    clock = BackoffClock()
    async for _ in Poll(timeout_s, readiness.POLL_INTERVAL_S):
        if not (FOLDER / RESUME_LIST).exists():
            return
        if await readiness.is_ready_for_vms(Client(url, timeout_s=0), clock.waited_s()):
            # The console calls this too, because it applies edits only once the VMs run.
            with locked(FOLDER / RESUME_LOCK, wait=False) as is_ours, contextlib.suppress(CliError):
                if is_ours:
                    await kept_vms.resume_vms(Client(url), FOLDER, short_log.log)


async def _save_vms(url: str) -> None:
    api = Client(url, timeout_s=API_TIMEOUT_S)
    try:
        losses = await kept_vms.save_vms(api, FOLDER, short_log.log)
    except LabError as error:
        losses = [f"The running VMs could not be saved, and lose their memory: {error}"]
    for loss in losses:
        short_log.log(loss, level="warning")


async def _resume_and_report(url: str) -> None:
    try:
        await resume_vms(url)
    except LabError as error:
        short_log.log(str(error), level="warning")
    readiness.MARKER.touch()


async def _serve(url: str) -> None:
    stopping = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopping.set)
    with stop_order.saver_running(FOLDER):
        resuming = asyncio.create_task(_resume_and_report(url))
        await stopping.wait()
        stop_order.announce_stop(FOLDER)
        resuming.cancel()
        await asyncio.wait([resuming])
        await _save_vms(url)


if __name__ == "__main__":
    short_log.enable()
    asyncio.run(_serve(os.environ["HVLAB_API"]))
