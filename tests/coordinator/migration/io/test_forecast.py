"""HTTP API for migration estimates, against a real core with scripted agents."""

from typing import Any

import pytest

from coordinator.migration.io import forecast_schemas as forecast
from protocol.messages import FromAgent, SampleWrites
from tests.coordinator.io.scripted import Bench, ScriptedAgent, check_shape, coordinator
from tests.coordinator.migration.samples import answer


def respond(message: Any) -> list[FromAgent]:
    return [answer(message)] if isinstance(message, SampleWrites) else []


async def with_vm(bench: Bench) -> ScriptedAgent:
    first, second = ScriptedAgent("node1", storage=respond), ScriptedAgent("node2")
    await bench.form(first, second)
    body = {"name": "sql01", "memory": 2**26, "node": "node1"}
    assert (await bench.call("POST", "/vms", json=body))[0] == 201
    await bench.until("/vms/sql01", state="Online")
    return first


async def test_estimate_passes_options_to_agent_and_matches_schema() -> None:
    async with coordinator() as bench:
        node = await with_vm(bench)

        status, reply = await bench.call(
            "POST",
            "/vms/sql01/estimate",
            json={"to": "node2", "rate": "118MB/s", "window": "2s", "clear_dirty": "round"},
        )

        assert status == 200, reply
        check_shape(forecast.Estimate, reply)
        (order,) = [message for message in node.received if isinstance(message, SampleWrites)]
        assert (order.longest_s, order.options.rate_bytes_per_s) == (2.0, 118_000_000)
        assert order.options.clear_dirty.value == "round"
        assert reply["target"] == "node2"


async def test_estimate_without_body_chooses_target_automatically() -> None:
    async with coordinator() as bench:
        await with_vm(bench)

        status, reply = await bench.call("POST", "/vms/sql01/estimate")

        assert (status, reply["target"]) == (200, "node2")


async def test_drain_estimate_matches_schema() -> None:
    async with coordinator() as bench:
        await with_vm(bench)

        status, reply = await bench.call("POST", "/nodes/node1/estimate")

        assert status == 200, reply
        check_shape(forecast.DrainEstimate, reply)
        assert reply["order"] == ["sql01"]


@pytest.mark.parametrize(
    ("path", "body", "status", "wrong"),
    [
        ("/vms/ghost/estimate", {}, 404, "no VM 'ghost'"),
        ("/vms/sql01/estimate", {"to": "node9"}, 404, "node9"),
        ("/vms/sql01/estimate", {"to": "node1"}, 409, "already on node node1"),
        ("/vms/sql01/estimate", {"policy": "wish"}, 422, "wish"),
        ("/vms/sql01/estimate", {"window": 0}, 422, "Invalid field 'window'"),
        ("/vms/sql01/estimate", {"window": "31s"}, 422, "Invalid field 'window'"),
        ("/vms/sql01/estimate", {"window": "soon"}, 422, "Invalid field 'window'"),
        ("/vms/sql01/estimate", {"rate": "fast"}, 422, "Invalid field 'rate'"),
        ("/vms/sql01/estimate", {"clear_dirty": "never"}, 422, "Invalid field 'clear_dirty'"),
        ("/vms/sql01/estimate", {"verify": "full"}, 422, "verify"),
        ("/nodes/node9/estimate", {}, 404, "node9"),
    ],
)
async def test_invalid_estimate_request_is_refused(
    path: str, body: dict[str, Any], status: int, wrong: str
) -> None:
    async with coordinator() as bench:
        await with_vm(bench)

        got, reply = await bench.call("POST", path, json=body)

        assert got == status, reply
        assert wrong in reply["error"]["message"]
        assert reply["error"]["message"].endswith(".")
