"""Affinity rules, group sets and the properties of placement, on a Windows Server 2022 cluster."""

from tests.support.pwsh import needs_pwsh

pytestmark = needs_pwsh

TOPOLOGY = """\
name: c1
personality: 2022
timing: {delay: 250ms, threshold: 40}
networks: {lan: {subnet: 10.0.1.0/24}}
sites: {east: {}, west: {}}
nodes: {node1: {memory: 64MiB, site: east}, node2: {memory: 64MiB, site: west}}
vms:
  dc1: {memory: 2MiB, node: node1}
  dc2: {memory: 2MiB, node: node2}
  web01: {memory: 2MiB, node: node2}
affinity_rules:
  dcs: {type: DifferentFaultDomain, groups: [dc1, dc2]}
group_sets:
  directory: {groups: [dc1], startup_setting: Online, startup_delay: 1}
"""


def test_rule_of_the_topology_refuses_a_migration_until_it_is_disabled(ps):
    output = ps("""
        Get-ClusterAffinityRule | % { "$($_.Name) $($_.RuleType) $($_.Groups) $($_.Enabled)" }
        try { Move-ClusterVirtualMachineRole dc1 node2 -ErrorAction Stop }
        catch { '{0:X}' -f $_.Exception.HResult }
        (Get-ClusterAffinityRule d* | Set-ClusterAffinityRule -Enabled $false -PassThru).Enabled
        (Move-ClusterVirtualMachineRole dc1 node2).OwnerNode.Name
        Remove-ClusterAffinityRule dcs; @(Get-ClusterAffinityRule).Count""")

    assert output == ["dcs DifferentFaultDomain dc1 dc2 1", "80071753", 0, "node2", 0]


def test_groups_of_a_new_same_node_rule_follow_a_move(lab, ps):
    output = ps("""
        New-ClusterAffinityRule shop -RuleType SameNode |
            Add-ClusterGroupToAffinityRule -Groups dc1, dc2, web01
        "$((Remove-ClusterGroupFromAffinityRule shop dc1 -PassThru).Groups)"
        $null = Move-ClusterVirtualMachineRole web01 node1
        Wait-Until { (Get-ClusterGroup dc2).OwnerNode -eq 'node1' }""")

    assert output == ["dc2 web01"]
    assert "affinity rule shop" in str(lab.data("why", "dc2"))


def test_starting_a_group_starts_its_provider_first(lab, ps):
    result = ps.run("""
        $null = New-ClusterGroupSet -Name web
        Add-ClusterGroupToSet web web01
        Add-ClusterGroupSetDependency web directory
        Add-ClusterGroupSetDependency directory web
        (Get-ClusterGroupSetDependency -Provider directory).GroupNames
        (Get-ClusterGroupSetDependency -DependentGroup dc1).Name
        $null = Stop-ClusterGroup web01; $null = Stop-ClusterGroup dc1
        (Set-ClusterGroupSet directory -StartupDelay 600 -PassThru).StartupDelayTrigger.ToString()
        $null = Start-ClusterGroup web01 -Wait 0
        Wait-Until { (Get-ClusterGroup dc1).State -eq 'Online' }
        "$((Get-ClusterGroup web01).StatusInformation)"
        Remove-ClusterGroupSetDependency web directory
        Wait-Until { (Get-ClusterGroup web01).State -eq 'Online' }
        Remove-ClusterGroupFromSet web web01; Get-ClusterGroupSet web | Remove-ClusterGroupSet""")

    assert result.output == ["web01", "web", "Online", "WaitingToStart, WaitingForDependencies"]
    assert [failure["code"] for failure in result.errors] == ["circular-dependency"]
    assert [row["name"] for row in lab.data("group-set", "list")] == ["directory"]


def test_properties_have_the_defaults_of_windows_and_write_through(lab, ps):
    output = ps("""
        $c = Get-Cluster
        $c.AutoBalancerMode; $c.AutoBalancerLevel
        $c.MinimumPreemptorPriority; $c.MinimumNeverPreemptPriority
        $c.ClusterEnforcedAntiAffinity = 1""")

    assert output == [2, 1, 1, 3000]
    assert lab.data("cluster", "get", "ClusterEnforcedAntiAffinity")[0]["value"] == 1
