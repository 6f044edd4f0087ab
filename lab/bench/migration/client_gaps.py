"""Measure how long a VM's clients wait during a migration, relative to its blackout.

One client, then a thousand, send requests continuously on the netns fabric. They keep their
connections across all migrations, and each response confirms the bytes that the guest has received
on that connection.
"""

import asyncio
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.bench.figures import Spread, rank
from lab.bench.migration.goals import Goal, Row
from lab.bench.moving import ENDED_WITHIN_S, NODES
from lab.clients.clients import Client, close, connected, keep_asking
from lab.cluster import Cluster, running, topology_of
from lab.home import Home
from lab.netns.entering import inside
from lab.netns.fabric import Netns
from lab.topology.topology import Topology

VM, MEMORY, SWITCH = "bench", "64MiB", "external"
FIRST_S = 0.5
"""The warm-up before a migration, so that all clients are active."""

TROUBLES_SHOWN = 3
OVER = {
    1: Goal("longest wait of a client over the blackout", 50.0, "ms"),
    1000: Goal("longest wait of 1,000 clients over the blackout", 1000.0, "ms", worst=True),
}
KEPT = Goal("their connections kept, and every byte heard once", 1.0, "of all", True, True)


@dataclass(frozen=True, slots=True)
class Crossing:
    """One migration.

    `gaps_s` is each client's longest wait; `late_s` covers only clients that retransmitted.
    """

    blackout_s: float
    gaps_s: Sequence[float]
    late_s: Sequence[float] = ()


async def measured(rounds: int, folder: Path, note: Callable[[str], None]) -> list[Row]:
    """Run `rounds` migrations per client count.

    Raise LabError if the netns fabric is unavailable.
    """
    rows = []
    async with running(topology(), Home(folder), None, Netns()) as cluster:
        wanted = {"memory": MEMORY, "node": NODES[0], "workload": "service", "switch": SWITCH}
        await cluster.api.post("/vms", {"name": VM, **wanted})
        await cluster.online(VM)
        for count, goal in OVER.items():
            clients = await _connected(cluster, count)
            crossings = []
            try:
                for number in range(rounds):
                    note(f"clients: {count}, migration {number + 1} of {rounds}")
                    crossings += await _crossed(cluster, clients)
            finally:
                close(clients)
            rows += [waits(goal, crossings), kept(clients, len(crossings), rounds)]
    return rows


async def _connected(cluster: Cluster, count: int) -> Sequence[Client]:
    """Connect from the coordinator's namespace, because a node cannot reach its own VMs."""
    address, host = (await cluster.vm(VM))["address"], cluster.lab.coordinators[0].namespace
    return await asyncio.to_thread(inside, host, lambda: connected(address, count))


def topology() -> Topology:
    plain = topology_of(len(NODES), memory="1GiB", delay="1s")
    switched = {"switches": (SWITCH,)}
    nodes = {name: node.model_copy(update=switched) for name, node in plain.nodes.items()}
    return plain.model_copy(update={"nodes": nodes})


async def _crossed(cluster: Cluster, clients: Sequence[Client]) -> list[Crossing]:
    """Migrate the VM to the other node. Return an empty list if the migration does not complete."""
    here = (await cluster.vm(VM))["node"]
    there = next(node for node in NODES if node != here)
    repeated = [client.repeated for client in clients]
    for client in clients:
        client.gap_s = 0.0
    enough = threading.Event()
    asking = asyncio.create_task(
        asyncio.to_thread(keep_asking, clients, 2 * ENDED_WITHIN_S, enough)
    )
    try:
        await asyncio.sleep(FIRST_S)
        record = await cluster.ended(await cluster.migrate(VM, there), ENDED_WITHIN_S)
    finally:
        enough.set()
        seen = await asking
    if record["outcome"] != "completed":
        return []
    late = [
        client.gap_s
        for client, before in zip(clients, repeated, strict=True)
        if client.repeated > before
    ]
    return [Crossing(record["blackout_s"], seen.gaps_s, late)]


def waits(goal: Goal, crossings: Sequence[Crossing]) -> Row:
    """Return a row with each migration's longest client wait in excess of the blackout."""
    if not crossings:
        return Row(goal, missing="no migration was completed")
    blackouts = Spread.of(one.blackout_s for one in crossings).times(1e3)
    row = Row(goal, [(max(one.gaps_s) - one.blackout_s) * 1e3 for one in crossings])
    row = row.with_beside(f"blackout: {blackouts} ms")
    for name, share in (("50 %", 0.5), ("99 %", 0.99), ("all", 1.0)):
        gaps = Spread.of(rank(one.gaps_s, share) for one in crossings).times(1e3)
        row = row.with_beside(f"{name} waited at most {gaps} ms")
    late = [gap_s for one in crossings for gap_s in one.late_s]
    times = f": {Spread.of(late).times(1e3)} ms" if late else ""
    return row.with_beside(f"waits with a retransmission: {len(late)}{times}")


def kept(clients: Sequence[Client], completed: int, rounds: int) -> Row:
    """Return a row with the share of connections that survived all migrations intact."""
    troubles = [client.trouble for client in clients if client.trouble]
    heard = sum(client.known.count for client in clients)
    return Row(KEPT, [1 - len(troubles) / len(clients)]).with_beside(
        f"{completed} of {rounds} migrations completed",
        f"{sum(client.answers for client in clients)} answers to {heard} bytes",
        *troubles[:TROUBLES_SHOWN],
    )
