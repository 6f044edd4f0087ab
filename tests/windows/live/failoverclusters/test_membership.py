"""Forming, changing and removing clusters, and losing quorum. The tests build on each other."""

from tests.support.pwsh import needs_pwsh

pytestmark = needs_pwsh

TOPOLOGY = """\
name: c1
timing: {delay: 250ms, threshold: 12}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
nodes: {node1: {memory: 32MiB}, node2: {memory: 32MiB}, node3: {memory: 32MiB}}
vms:
  sql01: {memory: 1MiB, node: node1}
"""


def test_node_stops_and_starts(ps):
    assert ps("(Stop-ClusterNode node3).State; (Start-ClusterNode node3).State") == ["Down", "Up"]


def test_evicted_node_forms_a_second_cluster(ps):
    result = ps.run("""
        (Get-Cluster).AddEvictDelay = 0
        Get-ClusterNode node3 | Remove-ClusterNode -Force
        Clear-ClusterNode node3 -Force
        $second = New-Cluster C2 -Node node3 -StaticAddress 10.0.1.9/24 -NoStorage
        ($second | Get-ClusterResource 'Cluster IP Address' | Get-ClusterParameter Address).Value
        (Get-Cluster c* | Get-ClusterNode | % { "$($_.Cluster) $_" }) -join ', '""")

    assert result.errors == []
    assert result.output == ["10.0.1.9", "c1 node1, c1 node2, C2 node3"]
    assert ["No validation" in warning for warning in result.warnings] == [True]


def test_object_is_changed_in_its_own_cluster_even_after_a_rename(ps):
    output = ps("""
        $node = Get-ClusterNode -Cluster c2
        $node.Cluster.Name = 'C3'
        ($node | Suspend-ClusterNode).State; $node.Cluster.Name; (Get-Cluster node3).Name
        ($node | Resume-ClusterNode).State""")

    assert output == ["Paused", "C3", "C3", "Up"]


def test_removed_cluster_releases_its_node(ps):
    output = ps("""
        Get-Cluster C3 | Remove-Cluster -Force -CleanupAD
        (Add-ClusterNode node3).State
        (Get-Cluster *).Name""")

    assert output == ["Up", "c1"]


def test_stopped_node_is_added_again_right_after_its_eviction(ps):
    result = ps.run("""
        (Get-Cluster).AddEvictDelay = 3
        Stop-ClusterNode node3 | Remove-ClusterNode -Force
        (Add-ClusterNode node3).State""")

    assert (result.errors, result.output) == ([], ["Up"])


def test_cmdlets_fail_without_quorum_until_it_is_forced(lab, ps):
    for node in ("node2", "node3"):
        lab.data("fault", "kill", node)
    ps("Wait-Until { -not (Get-Cluster -ErrorAction Ignore) }")
    nouns = "", "Node", "Group", "Resource", "ResourceType", "Network", "SharedVolume", "Quorum"

    failed = ps.run("; ".join(f"Get-Cluster{noun}" for noun in nouns))
    forced = ps("(Start-ClusterNode node1 -FixQuorum -ips).State; (Get-Cluster).FixQuorum")
    repeated = ps("(Start-ClusterNode node1 -fq -Force).State")

    assert failed.output == []
    assert [failure["code"] for failure in failed.errors] == ["no-quorum"] * len(nouns)
    assert forced == ["Up", 1]
    assert repeated == ["Up"]


def test_removal_of_a_node_is_logged_by_a_node_that_remains(ps):
    writers = ps("""
        $filter = @{LogName = 'System'; Id = 1135}
        Wait-Until { Get-WinEvent $filter -ComputerName node1 -ErrorAction Ignore }
        (Get-WinEvent $filter -ComputerName node1).MachineName""")

    assert set(writers) == {"node1.hvlab.test"}
