"""Names in paths, bodies and queries, with a real core behind the API."""

from urllib.parse import quote

from coordinator.eventlog.entries import LogEntry
from tests.coordinator.io.scripted import ScriptedAgent, coordinator

NAME = "Caf\u00e9 Server 01"
TYPED = quote("CAFE\u0301 server 01")


async def test_name_lookup_ignores_case_and_unicode_form_and_returns_stored_name():
    async with coordinator() as bench:
        await bench.form(ScriptedAgent("node1"), ScriptedAgent("node2"))
        status, vm = await bench.post("/vms", name=NAME, memory="1MiB", node="NODE1")
        assert (status, vm["name"], vm["node"]) == (201, NAME, "node1")
        await bench.until(f"/vms/{TYPED}", state="Online")

        assert (await bench.get("/nodes/NODE1"))["name"] == "node1"
        network = (await bench.get("/networks"))[0]["name"]
        assert (await bench.get(f"/networks/{network.upper()}"))["name"] == network
        assert (await bench.get(f"/groups/{TYPED}"))["name"] == NAME
        for kind in ("Virtual Machine", "Virtual Machine Configuration"):
            resource = await bench.get(f"/resources/{quote(kind.lower())}%20{TYPED}")
            assert resource["name"] == f"{kind} {NAME}"

        status, asked = await bench.post(f"/vms/{TYPED}/migrate", to="Node2")
        assert status == 202, asked
        record = await bench.until(f"/attempts/{asked['attempt']}", live=None)
        assert (record["vm"], record["target"]) == (NAME, "node2")
        assert await bench.get(f"/attempts?vm={TYPED}") == [record]
        assert {event["group"] for event in await bench.get(f"/log?group={TYPED}")} == {NAME}


async def test_control_characters_are_refused_in_new_names():
    async with coordinator() as bench:
        await bench.join(ScriptedAgent("node1"))
        witness = {"name": "a\nb", "kind": "FileShare", "path": "/srv/witness"}
        for path, body in (
            ("/cluster", {"name": "a\nb"}),
            ("/cluster", {"name": "c", "mode": "NodeAndFileShareMajority", "witness": witness}),
            ("/validations", {"report": "a\nb"}),
        ):
            status, answer = await bench.post(path, nodes=["node1"], **body)
            assert status == 422, answer
            assert answer["error"]["message"].isprintable()


def test_control_characters_in_event_text_are_escaped():
    assert LogEntry(1, "info", "a\nb\x1b").data(0.0, 1)["text"] == "a\\nb\\x1b"
