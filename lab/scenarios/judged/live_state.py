"""Snapshots and health checks of a live lab, from its API and its worker processes."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

from cli.errors import CliError
from cli.io.client import Client
from lab.cluster import Cluster
from lab.deploy import worker_probe
from lab.home import LabRecord
from lab.scenarios.judged.snapshot import ActiveMigration, ClusterSnapshot
from protocol.api.attempts import Attempt

REQUEST_TIMEOUT_S = 1.0
"""Short, because the coordinator may be paused."""

OFF_STATES = ("Offline", "Failed")


def leader_following_client(lab: LabRecord) -> Client:
    return Client(",".join(coordinator.api for coordinator in lab.coordinators))


async def fetch_snapshot(
    cluster: Cluster, before: ClusterSnapshot, *, full: bool
) -> ClusterSnapshot:
    """Return `before` updated with the newest migration, or a complete new snapshot if `full`.

    If the coordinator does not answer, return `before` without a migration.
    """
    api = cluster.api
    try:
        async with asyncio.timeout(REQUEST_TIMEOUT_S):
            attempts = await api.attempts(limit=1)
            migration = _active_migration(attempts[0]) if attempts else None
            if not full:
                return replace(before, migration=migration)
            status = await api.get("/status")
            vms, nodes = await api.vms(), await api.nodes()
            volumes = await api.get("/volumes")
    except (CliError, TimeoutError):
        return replace(before, migration=None)
    view = status["view"]
    return ClusterSnapshot(
        members=frozenset(view["members"] if view and view["holds"] else ()),
        owners={row["name"]: row["node"] for row in vms if row["state"] not in OFF_STATES},
        off=tuple(row["name"] for row in vms if row["state"] in OFF_STATES),
        paused=tuple(row["name"] for row in nodes if row["paused"]),
        stopped=tuple(row["name"] for row in nodes if row["stopped"]),
        redirected=tuple(row["name"] for row in volumes if row["redirected"]),
        migration=migration,
    )


def _active_migration(attempt: Attempt) -> ActiveMigration | None:
    live = attempt["live"]
    if live is None or attempt["target"] is None:
        return None
    return ActiveMigration(attempt["attempt"], attempt["source"], attempt["target"], live["step"])


async def health_problems(cluster: Cluster) -> list[str]:
    """Return what keeps the cluster from being healthy after all faults have healed."""
    try:
        async with asyncio.timeout(REQUEST_TIMEOUT_S):
            return [message async for message in _health_problems(cluster)]
    except (CliError, TimeoutError) as exc:
        return [f"the coordinator does not respond: {exc}"]


async def _health_problems(cluster: Cluster) -> AsyncIterator[str]:
    api = cluster.api
    for node in await api.nodes():
        if node["state"] != "Up":
            yield f"{node['name']} is {node['state']}"
    for attempt in await api.attempts(limit=50):
        if attempt["ended_at"] is None:
            yield (
                f"attempt {attempt['attempt']} of {attempt['vm']} is {attempt['decision']} "
                "but has not ended"
            )
    for row in await api.get("/volumes"):
        for node_access in row["nodes"]:
            if (row["state"], node_access["access"]) != ("direct", "direct"):
                yield (
                    f"{row['name']} is {row['state']}, and its access on {node_access['node']} is "
                    f"{node_access['access']}"
                )
    locations: dict[str, list[str]] = {}
    for vm, copies in worker_probe.all_workers(cluster.lab).items():
        locations[vm] = []
        for probe in copies:
            with probe:
                locations[vm].append(probe.node if probe.runs else f"{probe.node} (not running)")
    for listed in await api.vms():
        expected = [] if listed["state"] in OFF_STATES else [listed["node"]]
        hosts = locations.get(listed["name"], [])
        is_without_worker = listed["workload"] == "idle" and not hosts  # an idle guest needs none
        if hosts != expected and not is_without_worker:
            yield (
                f"{listed['name']} is {listed['state']} on {listed['node']}, "
                f"but its workers are on {hosts}"
            )
