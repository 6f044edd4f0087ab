"""Tells a lab's agents how to start and reach the VM switch."""

import json
import sys
from pathlib import Path

from lab.net.fabric.layout import Layout
from lab.net.fabric.switch_config import socket_path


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
        "command": [sys.executable, "-m", "lab.net.vmswitch.io.command", str(folder)]
        if starts_switch
        else [],
        "tunnels": tunnels,
    }
    return ("--vm-switch", json.dumps(config))
