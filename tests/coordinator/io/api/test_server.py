"""The HTTP API end to end: requests, responses and errors for invalid input."""

import asyncio
from typing import Any

import aiohttp
import pytest
from openapi_spec_validator import OpenAPIV31SpecValidator

from coordinator.eventlog.io.schemas import LogEvent
from coordinator.io.api.error_schema import Error
from coordinator.io.api.models import Answered
from coordinator.io.api.server import BODY_BYTES_MAX
from coordinator.networks.io.schemas import Network
from coordinator.status.io.schemas import Status
from protocol.api.attempts import Attempt
from protocol.api.groups import Group
from protocol.api.nodes import Node
from protocol.api.vms import Vm
from tests.coordinator.io.scripted import ScriptedAgent, coordinator
from tests.support.coordinator.api_server import bench_of_two, check_shape


async def test_before_there_is_a_cluster_status_names_the_nodes_that_are_available() -> None:
    async with coordinator() as bench:
        await bench.join(ScriptedAgent("node1"))

        status = await bench.get("/status")

    check_shape(Status, status)
    assert (status["cluster"], status["available"]) == (None, ["node1"])
    assert status["leader"] == "here"


async def test_form_cluster_responds_after_first_view_is_committed() -> None:
    async with coordinator() as bench:
        await bench.join(ScriptedAgent("node1"), ScriptedAgent("node2"))

        status, body = await bench.post("/cluster", name="lab", nodes=["node1", "node2"])

        assert status == 201
        check_shape(Status, body)
        assert body["quorum"] == {
            **{"mode": "NodeMajority", "votes": 2, "present": 2, "needed": 2},
            **{"has_quorum": True, "forced": False, "may_fail": 0, "witness": None},
            "known": True,
        }
        assert [(n["name"], n["state"]) for n in body["nodes"]] == [
            ("node1", "Up"),
            ("node2", "Up"),
        ]
        check_shape(list[Node], await bench.get("/nodes"))
        check_shape(list[Network], await bench.get("/networks"))


async def test_node_joins_existing_cluster() -> None:
    async with coordinator() as bench:
        await bench.form(ScriptedAgent("node1"))
        await bench.join(ScriptedAgent("node2"))

        status, body = await bench.post("/nodes", node="node2")

        assert status == 201, body
        assert [n["name"] for n in body["nodes"]] == ["node1", "node2"]


async def test_vm_can_be_stopped_reconfigured_started_and_deleted() -> None:
    async with coordinator() as bench:
        await bench_of_two(bench)
        check_shape(list[Group], await bench.get("/groups"))
        check_shape(list[Vm], await bench.get("/vms"))

        status, vm = await bench.post("/vms/sql01/stop")
        assert (status, vm["wish"]) == (202, "off")
        await bench.until("/vms/sql01", state="Offline")
        status, vm = await bench.call("PATCH", "/vms/sql01", json={"compatible": True})
        assert (status, vm["compatible"], vm["processor"]) == (200, True, None)
        status, vm = await bench.post("/vms/sql01/start")
        assert (status, vm["epoch"]) == (202, 2)
        assert vm["processor"]["features"] == ["cx16", "lahf_lm", "nx", "pni"]
        await bench.until("/vms/sql01", state="Online")
        await bench.post("/vms/sql01/stop")
        await bench.until("/vms/sql01", state="Offline")

        assert await bench.call("DELETE", "/vms/sql01") == (200, {"vm": "sql01"})
        assert await bench.get("/vms") == []


async def test_create_vm_accepts_numbers_and_units_and_echoes_workload() -> None:
    async with coordinator() as bench:
        await bench.form(ScriptedAgent("node1"))
        words = "hotspot:rate=50MB/s,set=64KiB"

        status, vm = await bench.post(
            "/vms", name="a", memory=65536, workload=words, fill="zero", start=False, seed=5
        )

        assert (status, vm["memory_bytes"], vm["fill"], vm["seed"]) == (201, 65536, "zero", 5)
        assert vm["workload"] == "hotspot:rate=50MB/s,set=64KiB"
        assert vm["state"] == "Offline"


async def test_a_migration_leaves_its_record() -> None:
    async with coordinator() as bench:
        await bench_of_two(bench)

        status, asked = await bench.post("/vms/sql01/migrate", to="node2", verify="full")
        record = await bench.until(f"/attempts/{asked['attempt']}", live=None)

        assert status == 202
        check_shape(Attempt, record)
        assert (record["outcome"], record["source"], record["target"]) == (
            "completed",
            "node1",
            "node2",
        )
        assert record["blackout_s"] == pytest.approx(0.010)
        assert await bench.get("/attempts?vm=sql01&limit=1") == [record]
        assert await bench.get("/attempts?vm=other") == []


async def test_a_running_migration_shows_how_far_it_is_and_can_be_cancelled() -> None:
    async with coordinator() as bench:
        await bench_of_two(bench, requests_commit=False)
        _, asked = await bench.post("/vms/sql01/migrate")
        path = f"/attempts/{asked['attempt']}"
        while (going := await bench.get(path))["live"]["step"] != "S5":
            pass

        check_shape(Attempt, going)
        assert going["live"]["pages_sent"] == 100
        status, _ = await bench.post(f"{path}/cancel")
        ended = await bench.until(path, live=None)

        assert (status, ended["outcome"]) == (202, "cancelled")
        assert (await bench.get("/vms/sql01"))["node"] == "node1"
        assert (await bench.post(f"{path}/cancel"))[0] == 409


async def test_a_refused_migration_is_answered_with_its_record() -> None:
    async with coordinator() as bench:
        await bench_of_two(bench)

        status, body = await bench.post("/vms/sql01/migrate", to="node1")

        assert status == 409
        check_shape(Error, body)
        assert body["error"]["code"] == "same-node"
        assert body["record"]["outcome"] == "refused"
        assert body["record"]["reason"] == body["error"]["message"]


async def test_pausing_refuses_new_vms_and_resuming_takes_them_again() -> None:
    async with coordinator() as bench:
        await bench.form(ScriptedAgent("node1"))

        assert (await bench.post("/nodes/node1/pause"))[0] == 202
        assert (await bench.post("/vms", name="a", memory="1MiB", node="node1"))[0] == 409
        assert (await bench.call("POST", "/nodes/node1/resume"))[0] == 202
        assert (await bench.post("/vms", name="a", memory="1MiB", node="node1"))[0] == 201


async def test_the_log_is_filtered_by_time_level_node_id_and_group() -> None:
    async with coordinator() as bench:
        await bench_of_two(bench)
        log = await bench.get("/log?after=0")
        joined = [event for event in log if event["id"] == 1062]

        assert await bench.get("/log?id=1062") == joined
        assert await bench.get("/log?id=1061,1062&node=node2") == joined[1:]
        assert await bench.get("/log?level=critical") == []
        assert await bench.get("/log?group=sql01") == [e for e in log if e["group"] == "sql01"]
        later = log[-1]["at"] + 1
        assert await bench.get(f"/log?since={later}") == []
        assert await bench.get(f"/log?until={later}&after=0") == log
        assert await bench.get("/log?since=1970-01-01T01:00:00%2B01:00&after=0") == log
        assert await bench.get("/log?until=1970-01-01 00:00") == []


async def test_log_returns_newest_events_or_those_after_an_index() -> None:
    async with coordinator() as bench:
        await bench_of_two(bench)

        log = await bench.get("/log?after=0")

        of_other_kinds = {"cause", "disk", "move_type", "period_s", "exported_to", "imported_from"}
        of_other_kinds |= {"renamed_from", "attached_disk", "detached_disk"}
        of_other_kinds |= {"export_id", "vhd", "copied_from"}
        check_shape(
            list[LogEvent], log, absent={"__all__": {"stored_id", "clock_step_s", *of_other_kinds}}
        )
        assert [event["index"] for event in log] == list(range(1, len(log) + 1))
        assert await bench.get("/log?limit=2") == log[-2:]
        assert await bench.get("/log?after=1&limit=2") == log[1:3]


@pytest.mark.parametrize(
    ("path", "body", "wrong"),
    [
        ("/vms", {"memory": "1GiB"}, "Missing field 'name'"),
        ("/vms", {"name": "a"}, "Missing field 'memory'"),
        ("/vms", {"name": 7, "memory": "1GiB"}, "Invalid field 'name'"),
        ("/vms", {"name": "", "memory": "1GiB"}, "Invalid field 'name'"),
        ("/vms", {"name": "..", "memory": "1MiB"}, "Invalid VM name"),
        ("/vms", {"name": "a", "memory": "1Gib"}, "invalid size '1Gib'"),
        ("/vms", {"name": "a", "memory": "-1GiB"}, "must not be negative"),
        ("/vms", {"name": "a", "memory": 0}, "cannot have 0 bytes"),
        ("/vms", {"name": "a", "memory": -4096}, "cannot have -4096 bytes"),
        ("/vms", {"name": "a", "memory": 4097}, "not a multiple of the page"),
        ("/vms", {"name": "a", "memory": "1TiB"}, "the largest has"),
        ("/vms", {"name": "a", "memory": True}, "Invalid field 'memory'"),
        ("/vms", {"name": "a", "memory": 4096.5}, "Invalid field 'memory'"),
        ("/vms", {"name": "a", "memory": "1MiB", "size": 1}, "Unknown field 'size'"),
        ("/vms", {"name": "a", "memory": "1MiB", "workload": "busy"}, "unknown workload 'busy'"),
        ("/vms", {"name": "a", "memory": "1MiB", "workload": 5}, "Invalid field 'workload'"),
        ("/vms", {"name": "a", "memory": "1MiB", "fill": "ones"}, "random, files, text or zero"),
        ("/vms", {"name": "a", "memory": "1MiB", "seed": -1}, "Invalid field 'seed'"),
        ("/vms", {"name": "a", "memory": "1MiB", "start": "yes"}, "true or false"),
        ("/vms", ["a"], "JSON object with name, memory"),
        ("/vms/a/migrate", {"verify": "some"}, "off, sampled or full"),
        ("/vms/a/migrate", {"target": "node2"}, "Unknown field 'target'"),
        ("/cluster", {"name": "lab", "nodes": []}, "Invalid field 'nodes'"),
        ("/cluster", {"name": "lab", "nodes": ["a", 5]}, "Invalid field 'nodes', item 1"),
        ("/cluster", {"name": "x", "nodes": ["a"], "delay_s": 0}, "Invalid field 'delay_s'"),
        ("/nodes/node1/pause", {"drain": 1}, "Invalid field 'drain'"),
        ("/vms/a/stop", {"now": True}, "Unknown field 'now': expected no fields"),
    ],
)
async def test_invalid_body_returns_422_naming_the_field(path: str, body: Any, wrong: str) -> None:
    async with coordinator() as bench:
        await bench.form(ScriptedAgent("node1"))

        status, reply = await bench.call("POST", path, json=body)

        assert status == 422
        assert wrong in reply["error"]["message"]
        assert reply["error"]["message"].endswith((".", "?"))
        assert await bench.get("/vms") == []


@pytest.mark.parametrize("body", ["", "{", "NaN,", '{"name": "\\ud800"}'])
async def test_malformed_json_returns_422(body: str) -> None:
    async with coordinator() as bench:
        headers = {"Content-Type": "application/json"}

        status, reply = await bench.call("POST", "/vms", data=body, headers=headers)

    assert status == 422
    assert "is not valid JSON" in reply["error"]["message"]


@pytest.mark.parametrize(
    ("path", "wrong"),
    [
        ("/log?after=-1", "Invalid field 'after'"),
        ("/log?limit=0", "Invalid field 'limit'"),
        ("/log?limit=x", "Invalid field 'limit'"),
        ("/log?sinse=1", "Unknown field 'sinse'"),
        ("/log?since=yesterday", "Invalid field 'since'"),
        ("/log?until=inf", "Invalid field 'until'"),
        ("/log?level=bad", "Invalid field 'level'"),
        ("/log?id=1135,x", "Invalid field 'id'"),
        ("/events?after=x", "Invalid field 'after'"),
        ("/status?x=1", "takes no query parameters"),
    ],
)
async def test_invalid_query_parameter_returns_422(path: str, wrong: str) -> None:
    async with coordinator() as bench:
        status, reply = await bench.call("GET", path)

    assert status == 422
    assert wrong in reply["error"]["message"]


async def test_unknown_path_returns_404_and_wrong_method_returns_405() -> None:
    async with coordinator() as bench:
        await bench.form(ScriptedAgent("node1"))

        for path, code in (
            ("/vms/ghost", "unknown-vm"),
            ("/attempts/7", "unknown-attempt"),
            ("/attempts/x", "unknown-attempt"),
            ("/nothing", "not-found"),
        ):
            status, reply = await bench.call("GET", path)
            assert (status, reply["error"]["code"]) == (404, code)
        status, reply = await bench.call("PUT", "/vms")
        assert (status, reply["error"]["code"]) == (405, "method-not-allowed")
        assert "GET, POST" in reply["error"]["message"]
        assert (await bench.post("/vms/ghost/start"))[0] == 404
        assert (await bench.post("/nodes/ghost/pause"))[0] == 404


@pytest.mark.parametrize(
    ("headers", "status", "code"),
    [
        ({"Host": "evil.example"}, 403, "foreign-host"),
        ({"Host": "evil.example:80"}, 403, "foreign-host"),
        ({"Origin": "http://evil.example"}, 403, "foreign-origin"),
        ({"Origin": "null"}, 403, "foreign-origin"),
        ({"Content-Type": "text/plain"}, 415, "not-json"),
        ({"Content-Type": "application/x-www-form-urlencoded"}, 415, "not-json"),
    ],
)
async def test_foreign_host_origin_or_form_content_type_is_refused(
    headers: dict[str, str], status: int, code: str
) -> None:
    async with coordinator() as bench:
        await bench.form(ScriptedAgent("node1"))
        headers = {"Content-Type": "application/json", **headers}

        got, reply = await bench.call("POST", "/nodes/node1/pause", data="{}", headers=headers)

        assert (got, reply["error"]["code"]) == (status, code)
        assert (await bench.get("/status"))["nodes"][0]["state"] == "Up"


@pytest.mark.parametrize("host", ["localhost", "localhost:8080", "127.0.0.1", "[::1]:80"])
async def test_ip_address_and_localhost_are_accepted_as_host(host: str) -> None:
    async with coordinator() as bench:
        headers = {"Host": host, "Origin": f"http://{host}"}

        assert (await bench.call("GET", "/status", headers=headers))[0] == 200


async def test_a_body_beyond_the_limit_is_refused() -> None:
    async with coordinator() as bench:
        status, reply = await bench.post("/vms", name="a" * BODY_BYTES_MAX, memory=4096)

    assert (status, reply["error"]["code"]) == (413, "too-large")


async def test_request_timeout_returns_unknown_outcome() -> None:
    async with coordinator(ask_s=0.05) as bench:
        deaf = ScriptedAgent("node1")
        deaf.answers = lambda message: []  # type: ignore[method-assign]
        await bench.join(deaf)

        status, reply = await bench.post("/cluster", name="lab", nodes=["node1"])

    assert (status, reply["error"]["code"]) == (504, "unknown-outcome")


async def test_pending_request_gets_504_when_coordinator_stops() -> None:
    async with coordinator() as bench:
        deaf = ScriptedAgent("node1")
        deaf.answers = lambda message: []  # type: ignore[method-assign]
        await bench.join(deaf)
        asked = asyncio.ensure_future(bench.post("/cluster", name="lab", nodes=["node1"]))
        while not (await bench.get("/status"))["cluster"]:
            pass

        bench.driver.stop()

        assert (await asked)[0] == 504
        assert (await bench.post("/nodes", node="node1"))[0] == 503


async def test_the_documentation_is_a_valid_openapi_document() -> None:
    async with coordinator() as bench:
        document = await bench.get("/../openapi.json")

    OpenAPIV31SpecValidator(document).validate()
    assert {"/api/v1/vms/{vm}/migrate", "/api/v1/events"} <= document["paths"].keys()
    models = {model.__name__ for model in response_models()}
    assert {"Status", "Vm", "Job"} <= models
    assert models - {"VhdType", "ForecastFigures"} <= document["components"]["schemas"].keys()


def response_models(base=Answered):
    """Yield the response models of all subjects."""
    for model in base.__subclasses__():
        yield model
        yield from response_models(model)


async def test_docs_page_has_no_scripts_or_external_resources() -> None:
    async with coordinator() as bench, aiohttp.ClientSession() as http:
        async with http.get(bench.url.replace("/v1", "/docs")) as answer:
            page = await answer.text()
            policy = answer.headers["Content-Security-Policy"]

    assert policy.startswith("default-src 'none'")
    assert "/api/v1/vms/{vm}/migrate" in page
    assert "<script" not in page
    assert "http://" not in page
    assert "https://" not in page
