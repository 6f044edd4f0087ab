"""When a container becomes healthy, and so when `docker compose up --wait` returns.

A container that has started waits until the VMs that should run do. After that they no longer
count: Compose does not wait for a container that turns unhealthy, but fails.
"""

import contextlib
import math
import time
from collections.abc import Callable
from pathlib import Path

from cli.errors import CliError
from cli.io.client import Client
from lab.containers.shared_folder import FOLDER, HELD_BACK
from lab.deploy.applied import not_applied
from lab.deploy.recovery import Pending, read_pending
from lab.polling import Poll

MARKER = Path("/dev/shm/hvlab-ready")
"""The health check looks for this file. Docker empties the folder when the container starts."""

NODES_TIMEOUT_S = 20.0
"""How long absent nodes are awaited too. The user may have killed one or cut it off."""

POLL_INTERVAL_S = 0.5


def waiting_for(pending: Pending, waited_s: float) -> str:
    """Return what the lab waits for, or "" if it is ready."""
    if not pending.has_leader:
        return "a leader, which needs a quorum of the nodes"
    parts = []
    for vm in pending.vms:
        reason = f" ({vm['reason'].rstrip('.')})" if vm["reason"] else ""
        parts.append(f"{vm['name']} to run{reason}")
    if pending.nodes and (parts or waited_s < NODES_TIMEOUT_S):
        parts.append(f"{', '.join(pending.nodes)} to join")
    return "; ".join(parts)


async def until_ready(api: Client, log: Callable[[str], None], folder: Path = FOLDER) -> None:
    """Wait without a limit, and log each change of what is missing."""
    began_s = time.monotonic()
    logged = ""
    async for _ in Poll(math.inf, POLL_INTERVAL_S):
        try:
            missing = waiting_for(await read_pending(api), time.monotonic() - began_s)
        except CliError as error:
            missing = f"the coordinator: {str(error).rstrip('.')}"
        if not missing:
            problems = not_applied(folder)
            with contextlib.suppress(FileNotFoundError):
                problems += (folder / HELD_BACK).read_text(encoding="utf-8").splitlines()
            for problem in problems:
                log(f"Not applied: {problem}.")
            log("The lab runs, but differs from its topology." if problems else "The lab is ready.")
            return
        if missing != logged:
            log(f"Waiting for {missing}.")
            logged = missing
