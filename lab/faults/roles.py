"""Whom a fault hits: programs by their part in what happens, and not by name."""

import random
from collections import Counter

from cli.io.client import Client
from lab.deploy.leaders import led_by
from lab.errors import LabError
from lab.faults.api_clients import open_attempt
from lab.home import LabRecord
from lab.topology.marked_yaml import did_you_mean

ROLES = {
    "source": "the node that the newest migration leaves",
    "target": "the node that it goes to",
    "owner": "the node that has most VMs",
    "leader": "the coordinator that decides",
    "minority": "nodes, as many as the others can do without",
    "random": "any node",
}


async def victims(lab: LabRecord, role: str, api: Client, draw: random.Random) -> tuple[str, ...]:
    """The programs that play this role now; a name stands for itself. LabError if nobody does."""
    nodes = [node.name for node in lab.nodes]
    match role:
        case "source" | "target":
            return (str((await open_attempt(api))[role]),)
        case "owner":
            owned = Counter(row["node"] for row in await api.get("/vms") if row["node"])
            if not owned:
                raise LabError("no node has a VM: create one first")
            return (max(sorted(owned), key=owned.__getitem__),)
        case "leader":
            return ((await led_by(lab)).name,)
        case "minority":
            return tuple(draw.sample(nodes, max(1, (len(nodes) - 1) // 2)))
        case "random":
            return (draw.choice(nodes),)
        case "san":
            return (lab.san.name,)
    known = (*nodes, *(one.name for one in lab.coordinators))
    if role not in known:
        raise LabError(f"there is no {role!r} to be hurt: {did_you_mean(role, (*ROLES, *known))}")
    return (role,)
