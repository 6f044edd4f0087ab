from typing import Any

import pytest

from tests.cli.commands.test_groups import group, resource
from tests.cli.commands.test_networks import CSV
from tests.cli.commands.test_nodes import node
from tests.cli.commands.test_storage import DISK, FREE, VOLUME
from tests.cli.fake_api import FakeApi
from tests.cli.render.test_quorum import quorum

VALIDATED = {"report": "first", "result": "ClusterApproved"}
MEMBERS = [{"name": n, "state": "Up", "validation": VALIDATED} for n in ("node1", "node3")]
C1 = {"name": "C1", "id": "c1", "has_quorum": True, "nodes": MEMBERS}
NODES = ("node1", "node2", "node3")
PROPERTIES = [{"name": "Name", "value": "C1"}, {"name": "SameSubnetDelay", "value": 1000}]


def installation(*, powershell: bool = True, **fields: Any) -> dict[str, Any]:
    """A node as it is set up by a lab, a member unless told otherwise."""
    ways = {"MMC": True, "PowerShell": powershell, "Server Manager": True}
    row = {"node": "node1", "member": True, "failover_clustering": True, "remote_management": ways}
    return {**row, **fields}


@pytest.fixture
def cluster(api: FakeApi) -> FakeApi:
    """A cluster called C1, with something of every kind."""
    things = group(reason="", preferred_owners=["node2"])
    vm = resource("Virtual Machine sql01", depends_on=["Configuration", "Disk"])
    rows: dict[str, Any] = {
        "/status": {"cluster": "C1", "available": ["node3"]},
        "/cluster": C1,
        "/cluster/properties": PROPERTIES,
        "/clusters": [C1, {**C1, "name": "C2"}],
        "/nodes": [node(), node(name="node2", state="Paused", paused=True)],
        "/groups": [things, {**things, "name": "web01", "owner": "node2"}],
        "/groups/sql01": things,
        "/resources": [vm, resource("Other", group="web01", possible_owners=["node1"])],
        "/networks": [CSV],
        "/volumes": [VOLUME],
        "/volumes/Volume1": VOLUME,
        "/disks": [{**DISK, "volume": "Volume1"}, FREE],
        "/disks/6001": DISK,
        "/quorum": {**quorum(), "pending": False},
        "/installations": [installation(node=name, member=name != "node3") for name in NODES],
        **{f"/nodes/{name}/installation": installation(node=name) for name in NODES},
    }
    for path, row in rows.items():
        api.say(f"GET {path}", (200, row))
        api.say(f"GET /clusters/C1{path}", (200, row))
    api.say("GET /clusters/C2/status", (200, {"cluster": "C2", "available": []}))
    api.say("GET /clusters/C2/cluster/properties", (200, [{"name": "Name", "value": "C2"}]))
    api.say("GET /clusters/C2/nodes", (200, [node(name="node7")]))
    api.say("GET /clusters/C2/nodes/node7", (200, node(name="node7", state="Paused", paused=True)))
    return api
