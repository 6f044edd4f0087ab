"""HTTP API for node installation settings, before and after the cluster is formed."""

from typing import Any

from pydantic import TypeAdapter

from coordinator.membership.io.installations import Installation
from protocol import installation
from tests.coordinator.io.scripted import Bench, ScriptedAgent, coordinator

BARE = installation.Installation(clustering=False, managed_by=())
WHERE = "/nodes/node1/installation"


async def led(bench: Bench, *agents: ScriptedAgent) -> None:
    """Connect the agents and wait until the coordinator leads. No cluster is formed."""
    await bench.join(*agents)
    await bench.until("/status", leader="here")


async def test_node_can_form_cluster_only_after_clustering_is_installed() -> None:
    async with coordinator() as bench:
        agent = ScriptedAgent("node1", installation=BARE)
        await led(bench, agent)

        refused = await bench.post("/cluster", name="lab", nodes=["node1"])
        status, row = await bench.call("PATCH", WHERE, json={"failover_clustering": True})
        taken, _ = await bench.post("/cluster", name="lab", nodes=["node1"])

        assert (refused[0], refused[1]["error"]["code"]) == (409, "feature-missing")
        assert (status, row["failover_clustering"], row["member"]) == (200, True, False)
        TypeAdapter(Installation).validate_python(row)
        assert taken == 201
        assert await bench.get("/installations") == [{**row, "member": True}]
        assert agent.installation == installation.Installation(managed_by=())


async def test_remote_management_methods_are_toggled_individually() -> None:
    async with coordinator() as bench:
        await led(bench, ScriptedAgent("node1", installation=BARE))

        await bench.call("PATCH", WHERE, json={"remote_management": {"MMC": True}})
        body = {"remote_management": {"PowerShell": True, "MMC": False}}
        _, row = await bench.call("PATCH", WHERE, json=body)

        assert row["remote_management"] == {
            **{"MMC": False, "PowerShell": True, "Server Manager": False}
        }
        assert not (await bench.get(WHERE))["failover_clustering"]


WRONG: tuple[tuple[Any, str], ...] = (
    ({"failover_clustering": "yes"}, "Invalid field 'failover_clustering'"),
    ({"remote_management": {"Telnet": True}}, "Invalid field 'remote_management'"),
    ({"remote_management": {"MMC": 1}}, "Invalid field 'remote_management.MMC'"),
    ({"edition": "Enterprise"}, "Unknown field 'edition'"),
)


async def test_invalid_installation_update_is_refused_and_changes_nothing() -> None:
    async with coordinator() as bench:
        await led(bench, ScriptedAgent("node1"))
        before = await bench.get(WHERE)

        for body, wrong in WRONG:
            status, reply = await bench.call("PATCH", WHERE, json=body)
            assert status == 422, reply
            assert wrong in reply["error"]["message"]

        assert await bench.get(WHERE) == before


async def test_a_node_that_is_not_connected_is_unknown() -> None:
    async with coordinator() as bench:
        await led(bench, ScriptedAgent("node1"))

        status, reply = await bench.call("GET", "/nodes/node9/installation")
        changed, _ = await bench.call("PATCH", "/nodes/node9/installation", json={})

        assert (status, reply["error"]["code"], changed) == (404, "unknown-node", 409)
        assert reply["error"]["unknown_name"] == "node9"
