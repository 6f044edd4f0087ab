"""The question that `hvlab down` asks before it deletes virtual disks."""

import asyncio
import contextlib
import os
from collections.abc import Sequence

from cli.errors import CliError, UsageError
from cli.io.runner import prompt_terminal, run
from lab.deploy.settling import api_of
from lab.home import LabRecord
from protocol.units import plural

API_TIMEOUT_S = 3.0


def is_typed_at_terminal() -> bool:
    """Return whether an interactive shell has started this process.

    A script has its caller's terminal too. But only a shell with job control makes each command
    the leader of the terminal's foreground group. Under `ssh -t`, a command leads its session.
    """
    pid = os.getpid()
    try:
        return os.getsid(0) != pid and all(os.tcgetpgrp(stream) == pid for stream in (0, 1, 2))
    except OSError:  # not a terminal
        return False


def confirm_deletion(records: Sequence[LabRecord]) -> None:
    """Raise UsageError if the labs have disks, and the user wants to keep them."""
    losses = [loss for record in records if (loss := run(_describe_disks(record)))]
    if not losses:
        return
    question = f"This deletes {' and '.join(losses)}, with all data. Continue? [y/N]"
    if (prompt_terminal(question) or "").lower() not in ("y", "yes"):
        raise UsageError("nothing was done: to stop a lab and keep its data, add --keep")


async def _describe_disks(record: LabRecord) -> str:
    """Return "" if the lab has none. The cluster does not know which ones are still blank."""
    if record.is_running() and record.api:
        api = api_of(record)
        with contextlib.suppress(CliError, TimeoutError):
            async with asyncio.timeout(API_TIMEOUT_S):
                count = 0
                for cluster in await api.get("/clusters"):
                    count += len(await api.for_cluster(cluster["name"]).get("/vhds"))
            if count:
                return f"{plural(count, 'virtual disk')} of lab {record.name}"
    # A volume that has left its cluster can have disks too.
    if record.sans or any((record.state_dir / "nodes").rglob("*.vhd*")):
        return f"the disks of lab {record.name}"
    return ""
