"""When a container becomes healthy, and so when `docker compose up --wait` returns.

A container that has started waits until the cluster has settled. After that its state no longer
counts: Compose does not wait for a container that turns unhealthy, but fails.
"""

import math
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from cli.errors import CliError
from cli.io.client import Client
from cli.settled import Missing, Part, describe
from lab.common.polling import Poll
from lab.deploy.applied import not_applied
from lab.deploy.settling import read_lab_missing
from lab.deploy.shared_folder import FOLDER

MARKER = Path("/dev/shm/hvlab-ready")
"""The health check looks for this file. Docker empties the folder when the container starts."""

NODES_TIMEOUT_S = 20.0
"""How long nodes, the witness and volumes are awaited too. The user may have broken one of them."""

POLL_INTERVAL_S = 0.5


def waiting_for(missing: Sequence[Missing], waited_s: float) -> str:
    """Return what the lab waits for, or "" if it is ready."""
    is_essential = any(each.part in (Part.QUORUM, Part.VM) for each in missing)
    return describe(missing) if is_essential or waited_s < NODES_TIMEOUT_S else ""


async def until_ready(api: Client, log: Callable[[str], None], folder: Path = FOLDER) -> None:
    """Wait without a limit, and log each change of what is missing."""
    began_s = time.monotonic()
    logged = ""
    async for _ in Poll(math.inf, POLL_INTERVAL_S):
        try:
            missing = waiting_for(await read_lab_missing(api), time.monotonic() - began_s)
        except CliError as error:
            missing = f"the coordinator: {str(error).rstrip('.')}"
        if not missing:
            problems = not_applied(folder)
            for problem in problems:
                log(f"Not applied: {problem}")
            log("The lab runs, but differs from its topology." if problems else "The lab is ready.")
            return
        if missing != logged:
            log(f"Waiting for {missing}.")
            logged = missing


async def is_ready_for_vms(api: Client, waited_s: float) -> bool:
    """Return whether saved VMs would resume on their own nodes, or those are not coming back."""
    try:
        missing = await read_lab_missing(api)
    except CliError:
        return False
    return not waiting_for([each for each in missing if each.part is not Part.VM], waited_s)
