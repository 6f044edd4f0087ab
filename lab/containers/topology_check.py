"""The program of the container that makes `docker compose up --wait` fail for an unapplied edit.

It exits, so each `up` runs it again, with new mounts of the VMs' files and images. An edit of those
changes no container, and only this program sees a file that an editor has replaced.

The lab has to keep running, because the remedies are commands. So no other container can exit, and
Docker calls none unhealthy before its start period is over.
"""

import asyncio
import math
import os
import sys
from pathlib import Path

from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.containers import console_socket, readiness
from lab.deploy.applied import not_applied
from lab.deploy.shared_folder import FOLDER
from lab.topology.topology import load_topology
from protocol.io import short_log


async def until_console_has_applied(folder: Path) -> None:
    async for _ in Poll(math.inf, readiness.POLL_INTERVAL_S):
        if console_socket.is_listening(folder):
            return


async def refusal(folder: Path) -> str | None:
    """Return the message for the changes that were not applied, if any, once the lab is ready."""
    if not (problems := not_applied(folder)):
        return None
    await console_socket.until_ready(folder)
    lines = "".join(f"\n  {problem}" for problem in problems)
    return f"hvlab: the lab runs, but these changes were not applied:{lines}"


async def _check() -> str | None:
    await until_console_has_applied(FOLDER)
    topology = load_topology(FOLDER / "topology.yaml")
    if any(vm.container_image for vm in topology.vms.values()):
        from lab.containers.bootstrap import apply_changed_sources  # deferred: slow to import

        await apply_changed_sources(os.environ["HVLAB_API"], topology, short_log.log, FOLDER)
    return await refusal(FOLDER)


def main() -> None:
    short_log.enable()
    try:
        sys.exit(asyncio.run(_check()))
    except LabError as error:
        sys.exit(f"hvlab: the lab runs, but its topology could not be checked: {error}")


if __name__ == "__main__":
    main()
