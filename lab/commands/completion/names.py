"""Look up names for completion. A lab that is missing or slow yields none, and no error."""

import asyncio
import importlib.resources
import os
from collections.abc import Mapping

from cli.io.client import Client
from cli.io.runner import LiveRunner, run
from cli.session import CommonOptions
from lab.common.errors import LabError
from lab.process.home import Home

TIMEOUT_S = 2.0
ROUTES = {
    "VM": "/vms",
    "GROUP": "/groups",
    "RESOURCE": "/resources",
    "NETWORK": "/networks",
    "DISK": "/disks",
    "VOLUME": "/volumes",
    "CLUSTER": "/clusters",
}


def look_up(runner: LiveRunner, kind: str, given: Mapping[str, str]) -> list[str]:
    """Return the names of `kind` in the lab and cluster that the options in `given` select."""
    try:
        if kind == "LAB":
            return [record.name for record in Home.from_env(os.environ).labs()]
        if kind == "TOPOLOGY":  # without importing the topology models, which is slow
            files = (importlib.resources.files("lab") / "topologies").iterdir()
            return sorted(file.name[:-5] for file in files if file.name.endswith(".yaml"))
        if kind not in (*ROUTES, "NODE"):
            return []
        url = runner.api_for(CommonOptions(lab=given.get("--name"), api=given.get("--api")))
        api = Client(url, timeout_s=0).for_cluster(given.get("--cluster", ""))
        return run(asyncio.wait_for(_fetch(api, kind), TIMEOUT_S))
    except (LabError, OSError):
        return []


async def _fetch(api: Client, kind: str) -> list[str]:
    if kind == "NODE":  # the status also lists the nodes that are in no cluster yet
        status = await api.get("/status")
        return [*(row["name"] for row in status["nodes"]), *status["available"]]
    return [row["name"] for row in await api.get(ROUTES[kind]) if row["name"]]
