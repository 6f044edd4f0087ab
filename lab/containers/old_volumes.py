"""Finds the nodes whose volumes are from an older lab.

`docker compose down --volumes` leaves the volume of a node that is no longer in the Compose file.
A later node of that name would wait for its old cluster for ever.
"""

import contextlib
import shlex
from collections.abc import Collection, Iterable
from pathlib import Path

from agent.io.state_dir import read_record
from cli.docker_commands import compose_command
from lab.topology.topology import Topology


def find_old_volumes(volumes: Path, nodes: Iterable[str], clusters: Collection[str]) -> list[str]:
    """Return the nodes that belong to a cluster whose id is not among `clusters`."""
    old = []
    for node in nodes:
        with contextlib.suppress(OSError, ValueError, KeyError, TypeError):  # its agent reports it
            if read_record(volumes / node / "nodes" / node).cluster not in (None, *clusters):
                old.append(node)
    return old


def describe_old_volumes(project: str, topology: Topology, nodes: Collection[str]) -> str:
    volumes = [f"{project}_{node}" for node in nodes]
    coordinator = next(iter(topology.all_coordinators))
    clear = " && ".join(
        compose_command(project, "exec", coordinator, "hvlab", "node", "clear", node, "--yes")
        for node in nodes
    )
    remove = shlex.join(["docker", "volume", "rm", *volumes])
    return (
        f"the volume {', '.join(volumes)} is from an older lab. To keep its files, run {clear}. To "
        f"delete it with the VMs on its local storage, run docker compose down && {remove}"
    )
