"""With `--node`, the script runs on a node of the cluster, and dies when that node goes off."""

import asyncio
import contextlib
import math
from collections.abc import AsyncIterator

from cli.errors import UsageError
from lab.common.polling import Poll
from lab.process.home import LabRecord
from lab.process.procfs import is_running
from lab.topology.topology import Topology
from protocol.naming import same_name
from windows.rehearsal.script_process import ScriptProcess

POLL_INTERVAL_S = 0.02
EXIT_KILLED = 137
"""As a shell reports a process that got SIGKILL."""


def find_node(name: str, topology: Topology, *, is_program: bool) -> str:
    """Return the node of `--node` as the topology spells it."""
    if is_program:
        raise UsageError("a program of --command runs outside the cluster: leave out --node")
    members = topology.members or tuple(topology.nodes)
    nodes = [node for node in members if node not in topology.condition.down]
    for node in nodes:
        if same_name(node, name):
            return node
    choices = ", ".join(nodes)
    raise UsageError(f"--node: {name!r} is no running node of the cluster: choose from {choices}")


@contextlib.asynccontextmanager
async def dying_with_node(
    script: ScriptProcess, lab: LabRecord, node: str
) -> AsyncIterator[asyncio.Event]:
    """During the block, kill the script if the node goes off. Without a node, never.

    The event is set if the script was killed.
    """
    has_died = asyncio.Event()

    async def watch() -> None:
        host = lab.node(node).process
        async for _ in Poll(math.inf, POLL_INTERVAL_S):
            if not is_running(host):
                break
        if script.exit_code is None:
            has_died.set()
            await script.kill()

    watchers = [asyncio.create_task(watch())] if node else []
    try:
        yield has_died
    finally:
        for watcher in watchers:
            watcher.cancel()
        await asyncio.gather(*watchers, return_exceptions=True)
