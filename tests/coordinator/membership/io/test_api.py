"""HTTP API for properties and nodes, against a real core."""

from typing import Any

import pytest

from coordinator.membership.io.schemas import Property
from lab.common.polling import until
from tests.coordinator.io.scripted import ScriptedAgent, check_shape, coordinator, form_three_nodes


async def until_routes_are_known(bench):
    """A node reports its routes a moment after it has joined."""

    async def are_known():
        nodes = await bench.get("/nodes")
        return all(len(node["routes"]) == len(nodes) - 1 for node in nodes) or None

    await until("the nodes did not report their routes", are_known)


# ---- properties


async def test_properties_have_their_defaults_and_ranges() -> None:
    async with coordinator() as bench:
        await form_three_nodes(bench)

        listed = await bench.get("/cluster/properties")

    check_shape(list[Property], listed)
    delay = next(row for row in listed if row["name"] == "SameSubnetDelay")
    assert (delay["default"], delay["least"], delay["most"], delay["unit"]) == (
        *(1000, 250, 2000, "ms"),
    )


async def test_several_properties_are_set_at_once_and_shown() -> None:
    async with coordinator() as bench:
        await form_three_nodes(bench)

        status, listed = await bench.call(
            "PATCH",
            "/cluster/properties",
            json={"SameSubnetDelay": 500, "AddEvictDelay": 0, "Description": "a test"},
        )

        assert status == 200, listed
        values = {row["name"]: row["value"] for row in listed}
        assert (values["SameSubnetDelay"], values["AddEvictDelay"]) == (500, 0)
        assert values["Description"] == "a test"


@pytest.mark.parametrize(
    ("body", "status", "wrong"),
    [
        ({"SameSubnetDelay": 249}, 422, "250"),
        ({"SameSubnetDelay": 2001}, 422, "2000"),
        ({"SameSubnetThreshold": 2}, 422, "120"),
        ({"QuorumArbitrationTimeMax": 0}, 422, "3600"),
        ({"AddEvictDelay": 601}, 422, "600"),
        ({"SameSubnetDelay": "fast"}, 422, "SameSubnetDelay"),
        ({"SameSubnetDelay": 500, "SameSubnetThreshold": 1}, 422, "SameSubnetThreshold"),
        ({"SameSubnetDelay": 500.5}, 422, "Invalid value for 'SameSubnetDelay'"),
        ({"SameSubnetDelay": True}, 422, "Invalid value for 'SameSubnetDelay'"),
        ({"SameSubnetDelay": None}, 422, "Invalid value for 'SameSubnetDelay'"),
        ({"SameSubnetDelay": [500]}, 422, "an integer or a string"),
        ({"NoSuchThing": 1}, 404, "NoSuchThing"),
        ({"FixQuorum": 1}, 409, "FixQuorum"),
        ({}, 422, "at least one name and its value"),
        ([], 422, "at least one name and its value"),
    ],
)
async def test_invalid_property_update_is_refused_and_changes_nothing(
    body: Any, status: int, wrong: str
) -> None:
    async with coordinator() as bench:
        await form_three_nodes(bench)
        before = await bench.get("/cluster/properties")

        got, reply = await bench.call("PATCH", "/cluster/properties", json=body)

        assert got == status, reply
        assert wrong in reply["error"]["message"]
        assert reply["error"]["message"].endswith(".")
        assert await bench.get("/cluster/properties") == before


# ---- nodes


async def test_eviction_removes_node_and_its_vote() -> None:
    async with coordinator() as bench:
        await form_three_nodes(bench)

        status, reply = await bench.call("DELETE", "/nodes/node3")

        assert (status, reply) == (200, {"node": "node3"})
        assert [node["name"] for node in await bench.get("/nodes")] == ["node1", "node2"]
        assert (await bench.get("/quorum"))["votes"] == 2


async def test_the_last_node_cannot_be_evicted() -> None:
    async with coordinator() as bench:
        await bench.form(ScriptedAgent("node1"))

        status, reply = await bench.call("DELETE", "/nodes/node1")

        assert (status, reply["error"]["code"]) == (409, "last-node")
        assert len(await bench.get("/nodes")) == 1


async def test_a_node_is_stopped_and_started() -> None:
    async with coordinator() as bench:
        await form_three_nodes(bench)

        assert (await bench.post("/nodes/node3/stop"))[0] == 202
        await bench.until("/nodes/node3", state="Down", stopped=True)
        assert (await bench.post("/nodes/node3/start")) == (202, {"node": "node3"})
        assert (await bench.get("/nodes/node3"))["stopped"] is False


@pytest.mark.parametrize(
    ("method", "path", "body", "status", "code"),
    [
        ("DELETE", "/nodes/ghost", None, 404, "unknown-node"),
        ("POST", "/nodes/ghost/stop", None, 404, "unknown-node"),
        ("POST", "/nodes/ghost/start", None, 404, "unknown-node"),
        ("PATCH", "/nodes/ghost", {"weight": 0}, 404, "unknown-node"),
        ("GET", "/nodes/ghost", None, 404, "unknown-node"),
        ("PATCH", "/nodes/node1", {"weight": 2}, 422, "bad-request"),
        ("PATCH", "/nodes/node1", {}, 422, "bad-request"),
        ("PATCH", "/nodes/node1", {"weight": "1"}, 422, "bad-request"),
        ("GET", "/networks/ghost", None, 404, "unknown-network"),
        ("PATCH", "/networks/ghost", {"metric": 5}, 404, "unknown-network"),
        ("PATCH", "/networks/management", {"metric": 0}, 422, "bad-request"),
        ("PATCH", "/networks/management", {"role": 2}, 422, "bad-request"),
        ("PATCH", "/networks/management", {"role": 0}, 409, "last-cluster-network"),
        ("PUT", "/migration-networks", {"order": ["ghost"]}, 404, "unknown-network"),
        ("PUT", "/migration-networks", {"order": "management"}, 422, "bad-request"),
    ],
)
async def test_invalid_node_or_network_request_is_refused_and_changes_nothing(
    method: str, path: str, body: Any, status: int, code: str
) -> None:
    async with coordinator() as bench:
        await form_three_nodes(bench)
        await until_routes_are_known(bench)
        before = [await bench.get(at) for at in ("/nodes", "/networks", "/migration-networks")]

        got, reply = await bench.call(method, path, json=body)

        assert (got, reply["error"]["code"]) == (status, code), reply
        after = [await bench.get(at) for at in ("/nodes", "/networks", "/migration-networks")]
        for rows in (*before, *after):
            for row in rows if isinstance(rows, list) else ():
                row.pop("lease_s", None)
                row.pop("silent_s", None)
        assert after == before
