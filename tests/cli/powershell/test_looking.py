"""The cmdlets that look: their columns, what they take from the pipeline, and what they miss."""

import re

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK
from tests.cli.fake_api import FakeApi, error
from tests.cli.powershell.scripting import asked, ps


@pytest.mark.parametrize(
    ("command", "columns", "values"),
    [
        ("Get-Cluster", "Name", "C1"),
        ("Get-ClusterNode node1", "Name State", "node1 Up"),
        ("Get-ClusterGroup sql*", "Name OwnerNode State", "sql01 node1 Online"),
        (
            *("Get-ClusterResource Other", "Name State Group ResourceType"),
            "Other Online web01 Virtual Machine",
        ),
        ("Get-ClusterNetwork", "Name State", "csv Partitioned"),
        (
            *("Get-ClusterNetworkInterface", "Name Node Network State"),
            "node1 - csv node1 csv Unreachable",
        ),
        ("Get-ClusterSharedVolume", "Name State Node", "Cluster Disk 1 Online node1"),
        ("Get-ClusterAvailableDisk", "Name Id State Size", "6002 6002 Available 1073741824"),
        ("Get-ClusterOwnerNode -Group sql01", "ClusterObject OwnerNodes", "sql01 {node2}"),
        (
            "Get-ClusterQuorum",
            "Cluster QuorumResource QuorumType",
            "C1 Witness NodeAndDiskMajority",
        ),
        (
            *("Get-ClusterResourceDependency Virt*", "Resource DependencyExpression"),
            "Virtual Machine sql01 [Configuration] and [Disk]",
        ),
        (
            'Get-ClusterOwnerNode -ResourceType "virtual machine"',
            *("ClusterObject OwnerNodes", "Virtual Machine {node1, node2}"),
        ),
    ],
)
def test_what_is_asked_for_has_the_columns_of_the_field(
    cluster: FakeApi, command: str, columns: str, values: str
) -> None:
    said = ps(cluster, command)

    names, _, row = (line.split() for line in said.out.splitlines() if line)
    assert (said.code, names, row) == (EXIT_OK, columns.split(), values.split())


@pytest.mark.parametrize(
    ("pipeline", "names"),
    [
        ("Get-ClusterNode node2 | Get-ClusterGroup", ["web01"]),
        ("Get-ClusterGroup web01 | Get-ClusterResource", ["Other"]),
        ("Get-ClusterNode node1 | Get-ClusterSharedVolume", ["Cluster Disk 1"]),
        ("Get-Cluster | Get-ClusterNode", ["node1", "node2"]),
        ("'node1' | Get-ClusterNode", ["node1"]),
        ("Get-ClusterNode node1 | Get-ClusterNetworkInterface", ["node1 - csv"]),
        ("Get-ClusterNetworkInterface 'node1 - c*'", ["node1 - csv"]),
        ("Get-ClusterNetworkInterface node2*", []),
        ("Get-ClusterGroup -InputObject (Get-ClusterNode node2)", ["web01"]),
        ("Get-Cluster -Domain example.org", ["C1", "C2"]),
    ],
)
def test_an_object_in_the_pipeline_says_of_what(
    cluster: FakeApi, pipeline: str, names: list[str]
) -> None:
    assert ps(cluster, f"{pipeline} | % Name", "--json").data["output"] == names


@pytest.mark.parametrize(
    ("command", "names"),
    [
        ("Get-Cluster C*", ["C1", "C2"]),
        ("Get-Cluster . | Get-ClusterNode", ["node1", "node2"]),
        ("Get-ClusterNode -Cluster c2", ["node7"]),
        ('Get-Cluster "C2" | Get-ClusterNode', ["node7"]),
        ("Get-Cluster C* | Get-ClusterNode", ["node1", "node2", "node7"]),
    ],
)
def test_another_cluster_of_the_lab_is_named_or_comes_through_the_pipeline(
    cluster: FakeApi, command: str, names: list[str]
) -> None:
    assert ps(cluster, f"{command} | % Name", "--json").data["output"] == names


def test_what_comes_from_another_cluster_is_changed_there(cluster: FakeApi) -> None:
    cluster.say("POST /clusters/C2/nodes/node7/pause", (202, {}))

    said = ps(cluster, "Get-ClusterNode -Cluster C2 | Suspend-ClusterNode")

    assert (said.code, said.err) == (EXIT_OK, "")
    assert [question for question, _ in asked(cluster)] == ["POST /clusters/C2/nodes/node7/pause"]


def test_one_name_that_is_unknown_keeps_nobody_from_the_others(cluster: FakeApi) -> None:
    cluster.say("GET /nodes/node9", (404, error("unknown-node", "There is no node 'node9'.")))

    said = ps(cluster, "Get-ClusterNode node9, node1", "--json")

    assert said.code == EXIT_FAILED
    assert [row["Name"] for row in said.data["output"]] == ["node1"]
    (mistake,) = said.data["errors"]
    assert mistake == {
        **{"code": "unknown-node", "message": "There is no node 'node9'."},
        "command": "Get-ClusterNode",
    }


@pytest.mark.parametrize(
    ("command", "says"),
    [
        ("Get-Cluster C3", "there is no cluster 'C3' here, but 'C1', 'C2'"),
        ("Get-ClusterNode -Cluster C3", "there is no cluster 'C3' here, but 'C1', 'C2'"),
        ("1 | Get-ClusterGroup", "'1' from the pipeline has no group"),
        (
            "Get-ClusterNode node1 | Get-ClusterGroup web01",
            "the group web01 does not belong to node1",
        ),
        ("(Get-ClusterNode node1).State = 'Down'", "State of a node cannot be set"),
        ("Clear-ClusterNode a,b", "there is no Clear-ClusterNode here: "),
    ],
)
def test_what_there_is_not_is_told_in_a_sentence(cluster: FakeApi, command: str, says: str) -> None:
    said = ps(cluster, command)

    assert (said.code, says in said.err, asked(cluster)) == (EXIT_FAILED, True, [])


def test_a_dependency_may_be_told_by_ids(cluster: FakeApi) -> None:
    ids = ps(cluster, "Get-ClusterResource | % Id", "--json").data["output"]
    (told,) = ps(cluster, "Get-ClusterResourceDependency Virt* -Guid", "--json").data["output"]

    assert len(set(ids)) == len(ids) > 1
    assert all(
        re.fullmatch(r"\[[0-9a-f-]{36}\]", one)
        for one in told["DependencyExpression"].split(" and ")
    )
