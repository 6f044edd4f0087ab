"""Selection of fault targets by role, such as the source of the current migration."""

import random
from collections import Counter

from cli.io.client import Client
from cli.paths import path
from lab.common.errors import LabError
from lab.deploy.leaders import wait_for_leader
from lab.faults.api_clients import fetch_open_attempt
from lab.process.home import LabRecord
from lab.topology.marked_yaml import did_you_mean

ROLES = {
    "source": "the source node of the newest migration",
    "target": "the target node of the newest migration",
    "owner": "the node with the most VMs",
    "owner:VOLUME": "the owner of that shared volume",
    "leader": "the leading coordinator",
    "minority": "the largest minority of the nodes, chosen at random",
    "random": "a random node",
}


def is_role(target: str) -> bool:
    return target in ROLES or target.startswith("owner:")


async def resolve_targets(
    lab: LabRecord, role: str, api: Client, rng: random.Random
) -> tuple[str, ...]:
    """Return the programs that have this role now. A program's name selects that program.

    Raises LabError if there is none.
    """
    nodes = [node.name for node in lab.nodes]
    match role:
        case "source" | "target":
            return (str((await fetch_open_attempt(api))[role]),)
        case "owner":
            owned = Counter(row["node"] for row in await api.vms() if row["node"])
            if not owned:
                raise LabError("no node has a VM: create one first")
            return (max(sorted(owned), key=owned.__getitem__),)
        case _ if role.startswith("owner:") and role != "owner:":
            volume = await api.get(path("volumes", role.removeprefix("owner:")))
            if not volume["owner"]:
                raise LabError(f"{volume['name']} has no owner: bring it online first")
            return (volume["owner"],)
        case "leader" | "coordinator":
            return ((await wait_for_leader(lab)).name,)
        case "minority":
            return tuple(rng.sample(nodes, max(1, (len(nodes) - 1) // 2)))
        case "random":
            return (rng.choice(nodes),)
        case "san":
            return (lab.san.name,)
    known = (*nodes, *(program.name for program in (*lab.coordinators, *lab.stores)))
    if role not in known:
        raise LabError(
            f"unknown node, coordinator or role {role!r}: {did_you_mean(role, (*ROLES, *known))}"
        )
    return (role,)
