"""Members, votes and owners from the shell."""

from typing import Any

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK
from tests.cli.commands.test_nodes import node
from tests.cli.fake_api import FakeApi, error
from tests.cli.powershell.scripting import asked, ps
from tests.cli.render.test_quorum import quorum

DISK = {"kind": "Disk", "path": "Cluster Disk 1"}
SHARE = {"kind": "FileShare", "path": "/srv/w"}


@pytest.mark.parametrize(
    ("command", "question", "body"),
    [
        ("New-Cluster C1", "POST /clusters", {"name": "C1", "nodes": ["node3"]}),
        ("New-Cluster C1 -Node a,b", "POST /clusters", {"name": "C1", "nodes": ["a", "b"]}),
        (
            "New-Cluster C1 -Node a -NoStorage -IgnoreNetwork 10.0.1.0/24",
            *("POST /clusters", {"name": "C1", "nodes": ["a"], "mode": "NodeMajority"}),
        ),
        ("Add-ClusterNode node3 -Force", "POST /nodes", {"node": "node3", "force": True}),
        ("Add-ClusterNode node3", "POST /nodes", {"node": "node3"}),
        ("Remove-ClusterNode node1 -Force", "DELETE /nodes/node1", {}),
        ("Remove-ClusterGroup sql01 -RemoveResources -Force", "DELETE /vms/sql01", {}),
        ("Set-ClusterQuorum -NodeMajority", "PUT /quorum", {"mode": "NodeMajority"}),
        (
            'Get-Cluster | Set-ClusterQuorum -DiskOnly "Cluster Disk 1"',
            *("PUT /quorum", {"mode": "DiskOnly", "witness": DISK}),
        ),
        (
            "Set-ClusterQuorum -NodeAndFileShareMajority /srv/w",
            *("PUT /quorum", {"mode": "NodeAndFileShareMajority", "witness": SHARE}),
        ),
        (
            "Set-ClusterOwnerNode -Group sql01 -Owners node2,node1",
            *("PATCH /groups/sql01", {"settings": {"PreferredOwners": ["node2", "node1"]}}),
        ),
        (
            "Get-ClusterResource Other | Set-ClusterOwnerNode node1",
            *("PATCH /resources/Other", {"settings": {"PossibleOwners": ["node1"]}}),
        ),
    ],
)
def test_each_is_one_request(cluster: FakeApi, command: str, question: str, body: Any) -> None:
    cluster.say(question, (200, {}))
    cluster.say("GET /nodes/node3", (200, node(name="node3")))

    said = ps(cluster, command)

    assert (said.code, said.err, asked(cluster)) == (EXIT_OK, "", [(question, body)])


@pytest.mark.parametrize(
    ("command", "says"),
    [
        ("Set-ClusterQuorum", "say one of -NodeMajority"),
        ("Set-ClusterQuorum -NodeMajority -DiskOnly a", "say one of -NodeMajority"),
        ("Remove-ClusterNode node1", "say -Force if that is meant"),
        ("New-Cluster C1 -StaticAddress here", "an address is like 10.0.0.5"),
        ("Remove-Cluster", "the cluster C1 would be gone for good: say -Force if that is meant"),
        ("Remove-ClusterGroup sql01 -Force", "say -RemoveResources -Force"),
        ("Set-ClusterOwnerNode node1", "say -Group or -Resource"),
        ("Import-Module Hyper-V", "there is no module 'Hyper-V' here"),
    ],
)
def test_what_is_not_said_in_full_is_not_done(cluster: FakeApi, command: str, says: str) -> None:
    said = ps(cluster, command)

    assert (said.code, says in said.err, asked(cluster)) == (EXIT_FAILED, True, [])


def test_nodes_that_nobody_has_validated_are_taken_with_a_warning(cluster: FakeApi) -> None:
    members = [{"name": "node3", "state": "Up", "validation": None}]
    cluster.say("POST /clusters", (201, {}))
    cluster.say("GET /clusters/C1/cluster", (200, {"name": "C1", "nodes": members}))

    said = ps(cluster, "New-Cluster C1")

    assert (said.code, "WARNING: No validation covered all members" in said.out + said.err) == (
        EXIT_OK,
        True,
    )


def test_nodes_whose_validation_has_failed_are_taken_by_force_alone(cluster: FakeApi) -> None:
    refusal = (409, error("validation-failed", "The last validation of these nodes has failed."))
    cluster.say("POST /clusters", refusal, refusal, (201, {}))

    refused = ps(cluster, "New-Cluster C1")
    assert (refused.code, "has failed: say -Force if that is meant" in refused.err) == (
        EXIT_FAILED,
        True,
    )

    cluster.say("POST /clusters", (201, {}))
    assert ps(cluster, "New-Cluster C1 -Force").code == EXIT_OK
    assert cluster.bodies("POST /clusters")[-1]["force"] is True


def test_a_cluster_is_removed_after_its_volumes_and_disks(cluster: FakeApi) -> None:
    free = {"cluster": None, "available": ["node1", "node2", "node3"]}
    cluster.say(
        "DELETE /cluster", (409, error("disks-remain", "One remains.")), (200, {"cluster": "C1"})
    )
    cluster.say("DELETE /volumes/Volume1", (202, {}))
    cluster.say("GET /status", (200, {"cluster": "C1", "available": []}), (200, free))

    said = ps(cluster, "Remove-Cluster -Force")

    assert (said.code, said.err) == (EXIT_OK, "")
    assert [question for question, _ in asked(cluster)] == [
        *("DELETE /cluster", "DELETE /volumes/Volume1", "DELETE /cluster"),
    ]


def test_a_cluster_that_has_groups_is_left_as_it_is(cluster: FakeApi) -> None:
    cluster.say("DELETE /cluster", (409, error("groups-remain", "It has sql01 (5937).")))

    said = ps(cluster, "Get-Cluster C1 | Remove-Cluster -Force -CleanupAD")

    assert (said.code, "It has sql01 (5937)" in said.err) == (EXIT_FAILED, True)
    assert [question for question, _ in asked(cluster)] == ["DELETE /cluster"]


def test_a_node_may_run_without_a_quorum_and_without_its_pause(cluster: FakeApi) -> None:
    cluster.say("GET /quorum", (200, quorum(has_quorum=False)))
    cluster.say("POST /quorum/force", (200, {}))
    cluster.say("POST /nodes/node1/resume", (200, {}))
    cluster.say("GET /nodes", (200, [node(paused=True)]))
    cluster.say("GET /nodes/node1", (200, node(state="Down")), (200, node(state="Paused")))
    refused = ps(cluster, "Start-ClusterNode node1 -FixQuorum")
    assert (refused.code, asked(cluster)) == (EXIT_FAILED, [])
    assert "run its VMs a second time: say -Force" in refused.err

    said = ps(cluster, "Start-ClusterNode node1 -fq -IgnorePersistentState -Force")

    assert (said.code, said.err) == (EXIT_OK, "")
    assert asked(cluster) == [
        ("POST /quorum/force", {"nodes": ["node1"], "oath": True}),
        ("POST /nodes/node1/resume", {}),
    ]


def test_where_there_is_a_quorum_a_node_is_started_as_always(cluster: FakeApi) -> None:
    cluster.say("GET /quorum", (200, quorum()))
    cluster.say("POST /nodes/node1/start", (202, {}))
    cluster.say("GET /nodes/node1", (200, node()))

    assert ps(cluster, "Start-ClusterNode node1 -FixQuorum").code == EXIT_OK
    assert asked(cluster) == [("POST /nodes/node1/start", {})]


def test_a_cluster_has_no_address_of_its_own_and_says_so(cluster: FakeApi) -> None:
    cluster.say("POST /clusters", (201, {}))

    said = ps(cluster, "New-Cluster C1 -Node node3 -StaticAddress 10.0.1.9")

    assert said.code == EXIT_OK
    assert "C1 has no address of its own: it is reached at its API" in said.out + said.err
