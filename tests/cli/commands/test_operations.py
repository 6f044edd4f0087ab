"""The commands that stop and start the cluster and its resources, and the options of a drain."""

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from tests.cli.invocation import call
from tests.support.cli.commands_nodes import node
from tests.support.cli.settled import answer_as_settled


def cluster(state, node_state):
    nodes = [{"name": "node1", "state": node_state}]
    return {"name": "C1", "state": state, "has_quorum": state == "Running", "nodes": nodes}


def test_cluster_stop_waits_until_it_is_stopped(api):
    api.respond("GET /vms", (200, []))
    api.accept("POST /cluster/stop", cluster("Stopping", "Up"))
    api.respond("GET /cluster", (200, cluster("Stopping", "Up")), (200, cluster("Stopped", "Down")))

    result = call(api.url, "cluster", "stop")

    assert (result.code, result.out) == (EXIT_OK, "Cluster C1 is Stopped: node1 Down.\n")


def test_cluster_start_passes_its_option_and_waits_for_the_nodes(api):
    api.accept("POST /cluster/start", cluster("Running", "Joining"))
    api.respond(
        "GET /cluster", (200, cluster("Running", "Joining")), (200, cluster("Running", "Up"))
    )
    answer_as_settled(api)

    result = call(api.url, "cluster", "start", "--ignore-persistent-state")

    assert result.code == EXIT_OK
    assert "node1 Up" in result.out
    assert api.bodies("POST /cluster/start") == [{"ignore_persistent_state": True}]


@pytest.mark.parametrize(("state", "code"), [("Online", EXIT_OK), ("Failed", EXIT_FAILED)])
def test_resource_start_reports_the_final_state(api, state, code):
    pending = {"name": "Disk", "state": "OnlinePending", "reason": ""}
    api.respond("POST /resources/Disk/start", (202, pending))
    api.respond("GET /resources/Disk", (200, pending), (200, {**pending, "state": state}))

    result = call(api.url, "resource", "start", "Disk")

    assert (result.code, result.out) == (code, f"Disk: {state}.\n")


def test_a_drain_passes_its_target_and_need_not_wait(api):
    api.respond("POST /nodes/node1/pause", (202, {"node": "node1"}))
    api.respond("GET /nodes/node1", (200, node(drain_status="InProgress")))

    result = call(api.url, "drain", "node1", "--to", "node2", "--force", "--no-wait")

    assert result.code == EXIT_OK
    assert "InProgress" in result.out
    assert api.asked[0][1] == {"drain": True, "to": "node2", "force": True}


def test_a_failed_failback_fails_the_resume(api):
    api.respond("POST /nodes/node1/resume", (202, {"node": "node1"}))
    states = [(200, node(failback_status=state)) for state in ("InProgress", "Failed")]
    api.respond("GET /nodes/node1", *states)

    result = call(api.url, "resume", "node1", "--failback", "immediate")

    assert (result.code, api.asked[0][1]) == (EXIT_FAILED, {"failback": "Immediate"})


@pytest.mark.parametrize("args", [("node", "clear", "node1"), ("disk", "clear-reservation", "2")])
def test_clearing_needs_a_confirmation(api, args):
    assert (call(api.url, *args).code, api.asked) == (EXIT_USAGE, [])
