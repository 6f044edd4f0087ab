"""HTTP API for migration options, rate limits and queueing."""

from typing import Any

import pytest

from tests.coordinator.io.scripted import Bench, ScriptedAgent, coordinator


async def three(bench: Bench, *, requests_commit: bool = True) -> None:
    await bench.form(
        *(ScriptedAgent(f"node{n}", requests_commit=requests_commit) for n in (1, 2, 3))
    )
    for name, node in (("sql01", "node1"), ("web01", "node3")):
        await bench.post("/vms", name=name, memory="1MiB", node=node)
        await bench.until(f"/vms/{name}", state="Online")


async def test_options_accept_units_and_are_returned_in_bytes_and_seconds() -> None:
    async with coordinator() as bench:
        await three(bench)

        _, asked = await bench.post(
            "/vms/sql01/migrate",
            **{"to": "node2", "streams": 2, "compress": "auto", "level": 3, "delta": "64MiB"},
            **{"reuse": True, "checksum": False, "stripe": True, "clear_dirty": "sent"},
            **{"rate": "118MB/s", "downtime": "20ms", "priority": "high", "encrypt": True},
        )
        record = await bench.until(f"/attempts/{asked['attempt']}", live=None)

    assert record["transfer_options"] == {
        **{"streams": 2, "compress": "auto", "level": 3, "delta_bytes": 64 << 20, "reuse": True},
        **{"checked": False, "stripe": True, "clear_dirty": "sent"},
        **{"rate_bytes_per_s": 118_000_000, "downtime_s": 0.02, "encrypted": True},
    }
    assert (record["priority"], record["queued_s"]) == ("high", 0.0)


@pytest.mark.parametrize(
    ("fields", "fragment"),
    [
        ({"streams": 17}, "streams is 17; it must be 1 to 16."),
        ({"streams": 10**30}, "streams"),
        ({"rate": "5B/s"}, "at least 1 MB/s"),
        ({"rate": "fast"}, "such as 50MB/s"),
        ({"delta": "-1MiB"}, "must not be negative"),
        ({"downtime": "soon"}, "such as 20ms"),
        ({"downtime": 4000}, "0 to 3600"),
        ({"compress": "gzip"}, "off, auto or zstd"),
        ({"priority": "highest"}, "high, medium or low"),
        ({"reuse": "yes"}, "true or false"),
    ],
)
async def test_invalid_migration_option_is_refused(fields: dict[str, Any], fragment: str) -> None:
    async with coordinator() as bench:
        await three(bench)

        status, body = await bench.post("/vms/sql01/migrate", to="node2", **fields)

        assert status == 422, body
        assert fragment in body["error"]["message"]
        assert (await bench.get("/vms/sql01"))["attempt"] is None


async def test_queued_migration_is_shown_and_can_be_cancelled() -> None:
    async with coordinator() as bench:
        await three(bench, requests_commit=False)
        await bench.post("/vms/sql01/migrate", to="node2")

        status, asked = await bench.post("/vms/web01/migrate", to="node2", priority="low")
        path = f"/attempts/{asked['attempt']}"
        waits = await bench.get(path)

        assert (status, waits["state"], waits["live"]) == (202, "Queued", None)
        assert "node2 is busy with migration attempt 1" in waits["reason"]
        assert (await bench.post(f"{path}/cancel"))[0] == 202
        assert (await bench.get(path))["outcome"] == "cancelled"


async def test_node_rate_limit_caps_its_migrations() -> None:
    async with coordinator() as bench:
        await three(bench)
        where = "/nodes/node1/migration-rate"

        status, node = await bench.call("PUT", where, json={"rate": "50MB/s"})
        _, asked = await bench.post("/vms/sql01/migrate", to="node2", rate="118MB/s")
        record = await bench.until(f"/attempts/{asked['attempt']}", live=None)

        assert (status, node["migration_rate_bytes_per_s"]) == (200, 50_000_000)
        assert record["transfer_options"]["rate_bytes_per_s"] == 50_000_000
        status, body = await bench.call("PUT", where, json={"rate": 7})
        assert (status, body["error"]["code"]) == (422, "bad-rate")
        status, _ = await bench.call("PUT", "/nodes/x/migration-rate", json={"rate": 0})
        assert status == 404
