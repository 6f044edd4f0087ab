"""The layout and the health of a live lab, from its API and its worker processes."""

import contextlib
from collections.abc import AsyncIterator

from cli.errors import CliError
from cli.io.client import Client
from lab.deploy import worker_probe
from lab.deploy.cluster import Cluster
from lab.process.home import LabRecord
from lab.verify.recording.fault_impacts import Layout
from lab.verify.recording.faults import layout_of
from lab.verify.scenarios.conditions import StepReached
from protocol.io import timeouts

REQUEST_TIMEOUT_S = 1.0
"""Short, because the coordinator may be paused."""

OFF_STATES = ("Offline", "Failed")


def leader_following_client(lab: LabRecord) -> Client:
    return Client(",".join(coordinator.api for coordinator in lab.coordinators))


async def fetch_layout(cluster: Cluster) -> Layout:
    return layout_of(cluster.lab, await cluster.api.get("/networks"))


async def fetch_step(cluster: Cluster) -> StepReached | None:
    """Return the step of the newest migration, if it is in progress and the coordinator answers."""
    with contextlib.suppress(CliError, TimeoutError):
        async with timeouts.timeout(REQUEST_TIMEOUT_S):
            for attempt in await cluster.api.attempts(limit=1):
                if (live := attempt["live"]) is not None:
                    return StepReached(attempt["attempt"], live["step"])
    return None


async def health_problems(cluster: Cluster) -> list[str]:
    """Return what keeps the cluster from being healthy after all faults have healed."""
    try:
        async with timeouts.timeout(REQUEST_TIMEOUT_S):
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
