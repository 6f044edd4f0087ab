"""Snapshots and health checks of a live lab, from its API and its worker processes."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

from cli.errors import ShellError
from lab.chaos.seen import Move, Seen
from lab.cluster import Cluster
from lab.recording import worker_probe

ASK_S = 1.0
"""Short, because the coordinator may be paused."""

OFF = ("Offline", "Failed")


async def looked(cluster: Cluster, before: Seen, *, whole: bool) -> Seen:
    """Return `before` updated with the newest migration, or a complete new snapshot if `full`.

    If the coordinator does not answer, return `before` without a migration.
    """
    api = cluster.api
    try:
        async with asyncio.timeout(ASK_S):
            attempts = await api.get("/attempts", limit=1)
            move = _move(attempts[0]) if attempts else None
            if not whole:
                return replace(before, move=move)
            status = await api.get("/status")
            vms, nodes = await api.get("/vms"), await api.get("/nodes")
            volumes = await api.get("/volumes")
    except (ShellError, TimeoutError):
        return replace(before, move=None)
    view = status["view"]
    return Seen(
        members=frozenset(view["members"] if view and view["holds"] else ()),
        owners={row["name"]: row["node"] for row in vms if row["state"] not in OFF},
        off=tuple(row["name"] for row in vms if row["state"] in OFF),
        paused=tuple(row["name"] for row in nodes if row["paused"]),
        stopped=tuple(row["name"] for row in nodes if row["stopped"]),
        redirected=tuple(row["name"] for row in volumes if row["redirected"]),
        move=move,
    )


def _move(attempt: dict[str, Any]) -> Move | None:
    live = attempt["live"]
    if live is None or attempt["target"] is None:
        return None
    return Move(attempt["attempt"], attempt["source"], attempt["target"], live["step"])


async def complaints(cluster: Cluster) -> list[str]:
    """Return what keeps the cluster from being healthy after all faults have healed."""
    try:
        async with asyncio.timeout(ASK_S):
            return [message async for message in _complaints(cluster)]
    except (ShellError, TimeoutError) as exc:
        return [f"the coordinator does not respond: {exc}"]


async def _complaints(cluster: Cluster) -> AsyncIterator[str]:
    api = cluster.api
    for row in await api.get("/nodes"):
        if row["state"] != "Up":
            yield f"{row['name']} is {row['state']}"
    for row in await api.get("/attempts", limit=50):
        if row["ended_at"] is None:
            yield f"attempt {row['attempt']} of {row['vm']} is {row['decision']} but has not ended"
    for row in await api.get("/volumes"):
        for way in row["nodes"]:
            if (row["state"], way["access"]) != ("direct", "direct"):
                yield (
                    f"{row['name']} is {row['state']}, and its access on {way['node']} is "
                    f"{way['access']}"
                )
    where: dict[str, list[str]] = {}
    for vm, copies in worker_probe.all_workers(cluster.lab).items():
        where[vm] = []
        for one in copies:
            with one:
                where[vm].append(one.node if one.runs else f"{one.node} (not running)")
    for row in await api.get("/vms"):
        wanted = [] if row["state"] in OFF else [row["node"]]
        if (found := where.get(row["name"], [])) != wanted:
            yield (
                f"{row['name']} is {row['state']} on {row['node']}, but its workers are on {found}"
            )
