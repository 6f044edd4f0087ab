"""Sessions with a node."""

import io
import sys

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK
from tests.cli.commands.test_nodes import node
from tests.cli.fake_api import FakeApi
from tests.cli.powershell.conftest import installation
from tests.cli.powershell.scripting import ps


def test_a_block_runs_on_each_node_and_errors_keep_nobody_back(cluster: FakeApi) -> None:
    cluster.say("GET /nodes", (200, [node(), node(name="node2", state="Down")]))

    said = ps(
        cluster, 'icm -cn NODE2, node1 { $env:COMPUTERNAME }; "($env:COMPUTERNAME)"', "--json"
    )

    assert (said.code, said.data["output"]) == (EXIT_OK, ["node1", "()"])
    assert said.data["errors"][0]["message"] == "node2 is Down: there is no session with it"


def test_a_member_that_has_just_died_does_not_answer(cluster: FakeApi) -> None:
    cluster.say("GET /nodes", (200, [node(), node(name="node2", state="Up")]))
    cluster.say("GET /installations", (200, [installation()]))

    said = ps(cluster, "Enter-PSSession node2", "--json")

    assert said.data["errors"][0]["message"] == "node2 does not answer: there is no session with it"


def test_sessions_are_made_first_and_used_later(cluster: FakeApi) -> None:
    said = ps(cluster, "$s = New-PSSession node1, node2; icm -Session $s { $env:COMPUTERNAME }")

    assert (said.code, said.out) == (EXIT_OK, "node1\nnode2\n")
    entered = ps(cluster, "$s = New-PSSession node1; Enter-PSSession $s; $env:COMPUTERNAME")
    assert (entered.code, entered.out) == (EXIT_OK, "node1\n")


def test_a_session_that_was_left_is_none(cluster: FakeApi) -> None:
    said = ps(cluster, "Enter-PSSession node1; Exit-PSSession; $env:COMPUTERNAME; Enter-PSSession")

    assert (said.code, said.out) == (EXIT_FAILED, "\n")


def test_a_node_of_no_cluster_can_be_spoken_with(cluster: FakeApi) -> None:
    said = ps(cluster, "Enter-PSSession node3; Import-Module FailoverClusters; $env:COMPUTERNAME")

    assert (said.code, said.out) == (EXIT_OK, "node3\n")


def test_a_node_that_lets_no_powershell_in_says_which_entry_does(cluster: FakeApi) -> None:
    cluster.say("GET /installations", (200, [installation(powershell=False)]))

    for command in ("Enter-PSSession node1", "New-PSSession node1", "icm -cn node1 { 1 }"):
        said = ps(cluster, command)

        assert (said.code, said.out) == (EXIT_FAILED, "")
        assert "hvlab sconfig node1, entry 4 and there 2" in said.err


def test_a_session_has_the_cmdlets_that_its_node_has(cluster: FakeApi) -> None:
    bare = installation(node="node3", member=False, failover_clustering=False)
    cluster.say("GET /nodes/node3/installation", (200, bare))

    for command in ("Import-Module FailoverClusters", "Get-ClusterNode", "New-Cluster C1"):
        said = ps(cluster, f"Enter-PSSession node3; {command}")

        assert (said.code, said.out) == (EXIT_FAILED, "")
        assert "there is no module FailoverClusters on node3: install" in said.err
        assert "hvlab sconfig node3, entry 11" in said.err
    assert ps(cluster, "Enter-PSSession node3; Exit-PSSession; Get-ClusterNode").code == EXIT_OK


def test_a_block_for_no_node_runs_where_the_shell_is(cluster: FakeApi) -> None:
    assert ps(cluster, "Invoke-Command { 7 }").out == "7\n"


def test_the_menu_of_a_node_is_there_in_a_session_with_it(
    cluster: FakeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    bare = {**installation(failover_clustering=False), "edition": "Hyper-V Server"}
    cluster.say("GET /nodes/node1/installation", (200, bare))
    cluster.say("PATCH /nodes/node1/installation", (200, bare))
    monkeypatch.setattr(sys, "stdin", io.StringIO("11\ny\n15\n"))

    said = ps(cluster, "Enter-PSSession node1; sconfig.cmd; $env:COMPUTERNAME")

    assert (said.code, said.out.endswith("an option: 15\nnode1\n")) == (EXIT_OK, True)
    assert cluster.bodies("PATCH /nodes/node1/installation") == [{"failover_clustering": True}]
    assert "Enter-PSSession NODE first" in ps(cluster, "sconfig.cmd").err
    assert "for people" in ps(cluster, "etsn node1; sconfig", "--json").out
