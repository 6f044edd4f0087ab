"""The cmdlets that change something: what they ask of the API, and what they show then."""

from typing import Any

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from tests.cli.commands.test_groups import group, resource
from tests.cli.commands.test_nodes import node
from tests.cli.commands.test_storage import VOLUME
from tests.cli.fake_api import FakeApi, error
from tests.cli.powershell.scripting import asked, ps


@pytest.mark.parametrize(
    ("command", "question", "body", "after"),
    [
        ("Start-ClusterGroup sql01", "/groups/sql01/start", {}, group(reason="")),
        ("Stop-ClusterGroup sql01", "/groups/sql01/stop", {}, group(state="Offline")),
        (
            *("Move-ClusterGroup sql01 -Node node2", "/groups/sql01/move", {"to": "node2"}),
            group(owner="node2"),
        ),
        (
            *("Suspend-ClusterNode node1", "/nodes/node1/pause", {"drain": False}),
            node(paused=True, draining=False),
        ),
        ("Resume-ClusterNode node1", "/nodes/node1/resume", {}, node(paused=False)),
        ("Stop-ClusterNode node1", "/nodes/node1/stop", {}, node(state="Down")),
        ("Start-ClusterNode node1", "/nodes/node1/start", {}, node()),
        (
            "Get-ClusterSharedVolume | Move-ClusterSharedVolume -Node node2",
            *("/volumes/Volume1/move", {"to": "node2"}, VOLUME),
        ),
        ("Test-ClusterResourceFailure Other", "/resources/Other/fail", {}, resource("Other")),
    ],
)
def test_a_change_is_asked_for_and_shown_once_it_is_so(
    cluster: FakeApi, command: str, question: str, body: Any, after: Any
) -> None:
    cluster.say(f"POST {question}", (202, {"node": "node2"}))
    cluster.say(f"GET {question.rpartition('/')[0]}", (200, {**after, "state": "?"}), (200, after))

    said = ps(cluster, command)

    assert (said.code, said.err) == (EXIT_OK, "")
    assert asked(cluster) == [(f"POST {question}", body)]
    assert said.out.split()


def test_a_wait_of_nothing_shows_what_is_at_once(cluster: FakeApi) -> None:
    cluster.say("POST /groups/sql01/start", (202, {}))
    cluster.say("GET /groups/sql01", (200, group(state="Pending")))

    assert "Pending" in ps(cluster, "Start-ClusterGroup sql01 -Wait 0").out


def test_what_fails_instead_is_an_error_with_its_reason(cluster: FakeApi) -> None:
    cluster.say("POST /groups/sql01/start", (202, {}))
    cluster.say("GET /groups/sql01", (200, group(state="Failed", reason="no node has memory")))

    said = ps(cluster, "Start-ClusterGroup sql01")

    assert (said.code, "sql01 is Failed: no node has memory" in said.err) == (EXIT_FAILED, True)


def test_a_property_is_set_by_assignment_in_its_own_type(cluster: FakeApi) -> None:
    for question in ("/cluster/properties", "/groups/sql01", "/networks/csv", "/nodes/node1"):
        cluster.say(f"PATCH {question}", (200, {}))

    said = ps(
        cluster,
        "(Get-Cluster).SameSubnetDelay = '500'; (Get-ClusterNode node1).NodeWeight = 0;"
        "(Get-ClusterGroup sql01).PreferredOwners = 'node1'; (Get-ClusterNetwork).metric = 900",
    )

    assert said.code == EXIT_OK
    assert asked(cluster) == [
        ("PATCH /cluster/properties", {"SameSubnetDelay": 500}),
        ("PATCH /nodes/node1", {"weight": 0}),
        ("PATCH /groups/sql01", {"settings": {"PreferredOwners": ["node1"]}}),
        ("PATCH /networks/csv", {"metric": 900}),
    ]


def test_a_value_that_the_cluster_refuses_is_an_error_record(cluster: FakeApi) -> None:
    refused = (422, error("out-of-range", "SameSubnetDelay must be 250 to 2000 ms (5913)."))
    cluster.say("PATCH /cluster/properties", refused)

    said = ps(cluster, "(Get-Cluster).SameSubnetDelay = 9; $Error.Count; (Get-Cluster).Bad = 1")

    assert (said.code, said.out) == (EXIT_USAGE, "1\n")
    assert "250 to 2000 ms (5913)" in said.err


@pytest.mark.parametrize(
    ("command", "says"),
    [
        ("Get-ClusterNode node1 | Start-ClusterGroup", "'node1' from the pipeline is no group"),
        ("Start-ClusterGroup", "-Name is missing: say which group"),
        ("Start-ClusterGroup -Cluster C3 sql01", "there is no cluster 'C3' here"),
    ],
)
def test_without_a_thing_to_change_nothing_is_asked(
    cluster: FakeApi, command: str, says: str
) -> None:
    said = ps(cluster, command)

    assert (said.code, says in said.err, asked(cluster)) == (EXIT_FAILED, True, [])
