"""Measure how long a VM's clients wait during a migration, relative to its blackout.

One client, then a thousand, send requests continuously on the netns fabric. They keep their
connections across all migrations, and each response confirms the bytes that the guest has received
on that connection.
"""

import asyncio
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from lab.bench.experiment.stats import Spread, percentile
from lab.bench.experiment.testbed import MIGRATION_TIMEOUT_S, NODES, blackout_s
from lab.deploy.cluster import Cluster, make_topology, running_cluster
from lab.net.clients.clients import Client, close, open_tcp_clients, run_load
from lab.net.netns.fabric import NetnsFabric
from lab.process.home import Home
from lab.process.namespaces import run_in_namespace
from lab.topology.topology import Topology
from tests.rigs.bench.goals import Goal, GoalResult

VM, MEMORY, SWITCH = "bench", "64MiB", "external"
WARM_UP_S = 0.5
"""The warm-up before a migration, so that all clients are active."""

ERRORS_SHOWN = 3
WAIT_GOALS = {
    1: Goal("longest wait of a client over the blackout", 50.0, "ms"),
    1000: Goal("longest wait of 1,000 clients over the blackout", 1000.0, "ms", worst=True),
}
CONNECTIONS_GOAL = Goal(
    "their connections kept, and every byte heard once", 1.0, "of all", True, True
)


@dataclass(frozen=True, slots=True)
class ClientSample:
    """One migration.

    `gaps_s` is each client's longest wait; `late_s` covers only clients that retransmitted.
    """

    blackout_s: float
    gaps_s: Sequence[float]
    late_s: Sequence[float] = ()


async def measure_client_gaps(
    rounds: int, folder: Path, note: Callable[[str], None]
) -> list[GoalResult]:
    """Run `rounds` migrations per client count.

    Raise LabError if the netns fabric is unavailable.
    """
    rows = []
    async with running_cluster(topology(), Home.temporary(folder), None, NetnsFabric()) as cluster:
        wanted = {"memory": MEMORY, "node": NODES[0], "workload": "service", "switch": SWITCH}
        await cluster.api.post("/vms", {"name": VM, **wanted})
        await cluster.wait_online(VM)
        for count, goal in WAIT_GOALS.items():
            clients = await _connect_clients(cluster, count)
            samples = []
            try:
                for number in range(rounds):
                    note(f"clients: {count}, migration {number + 1} of {rounds}")
                    samples += await _measure_migration(cluster, clients)
            finally:
                close(clients)
            waits = wait_row(goal, samples)
            if any(client.error for client in clients):
                waits = replace(waits, incomplete="a client lost its connection and stopped asking")
            rows += [waits, connections_row(clients, len(samples), rounds)]
    return rows


async def _connect_clients(cluster: Cluster, count: int) -> Sequence[Client]:
    """Connect from the coordinator's namespace, because a node cannot reach its own VMs."""
    address, host = (await cluster.vm(VM))["address"], cluster.lab.coordinators[0].namespace
    return await asyncio.to_thread(run_in_namespace, host, lambda: open_tcp_clients(address, count))


def topology() -> Topology:
    plain = make_topology(len(NODES), memory="1GiB", delay="1s")
    switched = {"switches": (SWITCH,)}
    nodes = {name: node.model_copy(update=switched) for name, node in plain.nodes.items()}
    return plain.model_copy(update={"nodes": nodes})


async def _measure_migration(cluster: Cluster, clients: Sequence[Client]) -> list[ClientSample]:
    """Migrate the VM to the other node. Return an empty list if the migration does not complete."""
    source = (await cluster.vm(VM))["node"]
    target = next(node for node in NODES if node != source)
    repeated = [client.retransmits for client in clients]
    for client in clients:
        client.gap_s = 0.0
        client.in_flight_max = 1  # a later request would hide the cost of a lost segment
    stop = threading.Event()
    client_task = asyncio.create_task(
        asyncio.to_thread(run_load, clients, 2 * MIGRATION_TIMEOUT_S, stop)
    )
    try:
        await asyncio.sleep(WARM_UP_S)
        record = await cluster.wait_ended(await cluster.migrate(VM, target), MIGRATION_TIMEOUT_S)
    finally:
        stop.set()
        seen = await client_task
    if record["outcome"] != "completed":
        return []
    late = [
        client.gap_s
        for client, before in zip(clients, repeated, strict=True)
        if client.retransmits > before
    ]
    return [ClientSample(blackout_s(record), seen.gaps_s, late)]


def wait_row(goal: Goal, samples: Sequence[ClientSample]) -> GoalResult:
    """Return a row with each migration's longest client wait in excess of the blackout."""
    if not samples:
        return GoalResult(goal, missing="no migration was completed")
    blackouts = Spread.of(sample.blackout_s for sample in samples).scaled(1e3)
    row = GoalResult(goal, [(max(sample.gaps_s) - sample.blackout_s) * 1e3 for sample in samples])
    row = row.with_notes(f"blackout: {blackouts} ms")
    for name, share in (("50 %", 0.5), ("99 %", 0.99), ("all", 1.0)):
        gaps = Spread.of(percentile(sample.gaps_s, share) for sample in samples).scaled(1e3)
        row = row.with_notes(f"{name} waited at most {gaps} ms")
    late = [gap_s for sample in samples for gap_s in sample.late_s]
    times = f": {Spread.of(late).scaled(1e3)} ms" if late else ""
    return row.with_notes(f"waits with a retransmission: {len(late)}{times}")


def connections_row(clients: Sequence[Client], completed: int, rounds: int) -> GoalResult:
    """Return a row with the share of connections that survived all migrations intact."""
    errors = [client.error for client in clients if client.error]
    received = sum(client.expected.count for client in clients)
    incomplete = "" if completed else "no migration was completed"
    row = GoalResult(CONNECTIONS_GOAL, [1 - len(errors) / len(clients)], incomplete=incomplete)
    return row.with_notes(
        f"{completed} of {rounds} migrations completed",
        f"{sum(client.answers for client in clients)} answers to {received} bytes",
        *errors[:ERRORS_SHOWN],
    )
