"""`hvlab cluster list`, `create`, `remove`, and `--cluster` before any command."""

import io
from typing import Any

from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from cli.io.runner import LiveRunner, invoke
from cli.io.terminal import Terminal
from tests.cli.fake_api import FakeApi, error
from tests.cli.invocation import PROGRAM, call
from tests.support.cli.commands_nodes import node
from tests.support.cli.settled import answer_as_settled

FAILED_BEFORE = {"report": "first", "result": "ClusterNotApproved"}


def cluster(name: str = "C2", validation: Any = None) -> dict[str, Any]:
    members = [{"name": "node3", "state": "Up", "validation": validation}]
    return {"name": name, "id": "x", "has_quorum": True, "nodes": members}


def test_a_cluster_is_created_of_the_nodes_that_are_named(api: FakeApi) -> None:
    api.respond("POST /clusters", (201, {}))
    api.respond("GET /clusters/C2/cluster", (200, cluster()))
    answer_as_settled(api, "node3", "/clusters/C2")

    result = call(api.url, "cluster", "create", "C2", "node3")

    assert (result.code, result.out) == (EXIT_OK, "Created cluster C2 with node3.\n")
    assert "No validation covered all members together when node3 joined" in result.err
    assert api.bodies("POST /clusters") == [{"name": "C2", "nodes": ["node3"]}]


def test_create_after_failed_validation_requires_force(api: FakeApi) -> None:
    api.respond(
        "POST /clusters", (409, error("validation-failed", "It has failed (force).")), (201, {})
    )
    api.respond("GET /clusters/C2/cluster", (200, cluster(validation=FAILED_BEFORE)))
    answer_as_settled(api, "node3", "/clusters/C2")

    refused = call(api.url, "cluster", "create", "C2", "node3")
    assert (refused.code, refused.err) == (EXIT_FAILED, "hvlab: It has failed (force).\n")

    result = call(api.url, "cluster", "create", "C2", "node3", "--force", "--json")
    assert result.data["nodes"][0]["validation"] == FAILED_BEFORE
    assert api.bodies("POST /clusters")[-1]["force"] is True


def test_list_shows_validation_results_and_free_nodes(api: FakeApi) -> None:
    api.respond("GET /clusters", (200, [cluster("C1", FAILED_BEFORE), cluster()]))
    api.respond("GET /status/summary", (200, {"available": ["node9"]}))

    result = call(api.url, "cluster", "list")

    assert all(word in result.out for word in ("C1", "C2", "ClusterNotApproved: first", "node9"))


def test_remove_requires_confirmation(api: FakeApi) -> None:
    api.respond("DELETE /clusters/C2/cluster", (200, {"cluster": "C2"}))
    api.respond("GET /clusters/C2/nodes", (200, [node(name="node3")]))
    api.respond("GET /status/summary", (200, {"available": []}), (200, {"available": ["node3"]}))

    assert call(api.url, "cluster", "remove", "C2").code == EXIT_USAGE
    assert api.asked == []

    result = call(api.url, "cluster", "remove", "C2", types="C2")
    assert result.out == "Removed cluster C2. Free nodes: node3.\n"


def test_remove_releases_the_witness_and_disks_first(api: FakeApi) -> None:
    disk = {"id": "6001", "role": "Available Storage", "clustered": True, "state": "Online"}
    gone = {**disk, "clustered": False}
    api.respond(
        "DELETE /cluster",
        *((409, error(code, "Not yet.")) for code in ("witness-remains", "disks-remain")),
        (200, {"cluster": "C1"}),
    )
    api.respond("GET /nodes", (200, []))
    api.respond("GET /status/summary", (200, {"cluster": "C1", "available": []}))
    api.respond("GET /disks", (200, [{**disk, "volume": ""}]), (200, [{**gone, "volume": ""}]))
    api.respond("PUT /quorum", (200, {}))
    api.respond("DELETE /disks/6001", (409, error("disk-busy", "It moves.")))

    # By the cluster's name it is the same, below its own path.
    for question in [*api.answers]:
        method, path = question.split(" ", 1)
        api.answers[f"{method} /clusters/C1{path}"] = api.answers[question]
    assert call(api.url, "cluster", "remove", "C1", "--yes").code == EXIT_OK

    asked = [question for question, _ in api.asked if not question.startswith("GET")]
    assert asked == [
        *("DELETE /clusters/C1/cluster", "PUT /clusters/C1/quorum"),
        *("DELETE /clusters/C1/cluster", "DELETE /clusters/C1/disks/6001"),
        "DELETE /clusters/C1/cluster",
    ]


def test_cluster_option_applies_to_one_command_only(api: FakeApi) -> None:
    api.respond("GET /clusters/C2/nodes", (200, [node(name="node7")]))
    api.respond("GET /nodes", (200, [node()]))

    assert call(api.url, "--cluster", "C2", "node", "list", "--json").data[0]["name"] == "node7"
    assert call(api.url, "node", "list", "--json").data[0]["name"] == "node1"


def test_cluster_option_does_not_carry_over_to_the_next_line_of_a_batch(api):
    api.respond("GET /clusters/C2/nodes", (200, [node(name="node7")]))
    api.respond("GET /nodes", (200, [node(name="node1")]))
    out = io.StringIO()
    runner = LiveRunner(lambda name: api.url, out=Terminal(file=out, width=160))

    assert invoke(PROGRAM, ["--cluster", "C2", "node", "list"], runner) == EXIT_OK
    assert invoke(PROGRAM, ["node", "list"], runner) == EXIT_OK

    assert (out.getvalue().count("node7"), out.getvalue().count("node1")) == (1, 1)
