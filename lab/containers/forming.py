"""A cluster of programs that somebody else has started, found by the URL of their API."""

from collections.abc import Callable

from cli.io.client import Client
from lab.containers.addressing import STATE
from lab.deploy.form_cluster import furnish
from lab.deploy.san import lun_ids
from lab.topology.topology import Topology


async def form_at(url: str, topology: Topology, note: Callable[[str], None]) -> bool:
    """Whether it formed now; False: it had before, and nothing was changed."""
    api = Client(url)
    if (await api.get("/status"))["cluster"] is not None:
        return False
    await furnish(api, topology, note, STATE, lun_ids(topology))
    return True
