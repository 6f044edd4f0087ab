"""Form a cluster from programs that are already running, given their API URL."""

from collections.abc import Callable

from cli.io.client import Client
from lab.containers.addressing import STATE
from lab.deploy.form_cluster import provision
from lab.deploy.san import lun_ids
from lab.topology.topology import Topology


async def form_at(url: str, topology: Topology, note: Callable[[str], None]) -> bool:
    """Form the cluster and return True, or return False without changes if it already exists."""
    api = Client(url)
    if (await api.get("/status"))["cluster"] is not None:
        return False
    await provision(api, topology, note, STATE, lun_ids(topology))
    return True
