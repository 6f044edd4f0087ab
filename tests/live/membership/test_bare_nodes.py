"""Unconfigured nodes on real processes, from installation to forming a cluster."""

import secrets
from pathlib import Path

import pytest

from cli.errors import RequestRefused
from lab.common.polling import until
from lab.deploy.cluster import Data, make_topology, running_cluster
from lab.deploy.supervisor import kill_node, restart_node
from lab.process.home import Home

WHERE = "/nodes/node1/installation"


async def test_bare_node_can_join_only_after_setup_which_survives_a_restart(
    home: Home, failure_logs: list[Path]
) -> None:
    name = f"lab-{secrets.token_hex(4)}"
    async with running_cluster(make_topology(2, name=name).with_bare_nodes(), home) as lab:
        failure_logs.append(lab.lab.state_dir / "logs")
        both = {"name": "C1", "nodes": ["node1", "node2"]}

        with pytest.raises(RequestRefused, match="not installed on node node1"):
            await lab.api.post("/cluster", both)
        wanted = {"failover_clustering": True, "remote_management": {"PowerShell": True}}
        await lab.api.patch(WHERE, wanted)

        async def there() -> list[Data]:
            return [row for row in await lab.api.get("/installations") if row["node"] == "node1"]

        async def gone() -> bool | None:
            return not await there() or None

        async def back() -> list[Data] | None:
            return await there() or None

        await kill_node(lab.lab, "node1")
        await until("node1 did not go", gone)
        await restart_node(lab.lab, "node1")
        (after,) = await until("node1 did not come back", back)
        assert after["remote_management"] == {
            **{"MMC": False, "PowerShell": True, "Server Manager": False}
        }
        assert after["failover_clustering"]
        with pytest.raises(RequestRefused, match="not installed on node node2"):
            await lab.api.post("/cluster", both)
        await lab.api.post("/cluster", {"name": "C1", "nodes": ["node1"]})
        await lab.wait_for_node("node1", "Up")
