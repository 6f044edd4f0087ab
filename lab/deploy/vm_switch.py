"""Tells a lab's agents how to start and reach the VM switch, or starts it for them."""

import asyncio
import contextlib
import json
import subprocess
import sys
from pathlib import Path

from agent.vm.qemu.io.console_log import LOGS_FOLDER
from lab.net.fabric.layout import Layout
from lab.net.fabric.switch_config import socket_path
from protocol.io.packages import ROOT, child_environment


def agent_options(
    layout: Layout, node: str, folder: Path, *, starts_switch: bool = True
) -> tuple[str, ...]:
    """Return the options of a node's agent. `folder` is the lab's."""
    if not layout.guests:
        return ()
    addresses = layout.nodes[node]
    tunnels = [
        {
            "subnet": network.subnet,
            "local_address": layout.bind_address(addresses[name]),
            "relay_address": network.address,
            "port": network.port,
        }
        for name, network in layout.guests.items()
        if name in addresses
    ]
    config = {
        "node": node,
        "socket": str(socket_path(folder)),
        "command": _command(folder) if starts_switch else [],
        "tunnels": tunnels,
    }
    return ("--vm-switch", json.dumps(config))


async def start_if_used(folder: Path) -> None:
    """Start the switch of a loopback lab that has had Linux guests, ahead of their workers.

    Resumed guests would wait for its imports. If this fails, a worker starts it as usual.
    """
    if (folder / LOGS_FOLDER).is_dir():
        with contextlib.suppress(OSError):
            await asyncio.to_thread(
                subprocess.run,
                _command(folder),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                cwd=ROOT,
                env=child_environment(),
                check=False,
            )


def _command(folder: Path) -> list[str]:
    return [sys.executable, "-m", "lab.net.vmswitch.io.command", str(folder)]
