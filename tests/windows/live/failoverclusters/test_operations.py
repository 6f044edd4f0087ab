"""The cmdlets that change a running cluster. Each test leaves every node up and every VM online."""

import re

from tests.support.pwsh import needs_pwsh

pytestmark = needs_pwsh

TOPOLOGY = """\
name: c1
timing: {delay: 250ms, threshold: 40}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 64MiB}, node2: {memory: 64MiB}, node3: {memory: 64MiB}}
coordinator: {networks: [management]}
quorum: {mode: NodeMajority}
san:
  luns: [{name: data, size: 64MiB, use: volume}, {name: spare, size: 64MiB}]
vms:
  sql01: {memory: 16MiB, node: node1}
  web01: {memory: 2MiB, node: node2}
"""
SQL = "Get-ClusterResource 'Virtual Machine sql01'"


def test_each_move_reports_its_own_result_and_other_objects_follow(ps):
    output = ps("""
        $group = Get-ClusterGroup sql01
        $live = Get-Cluster c1 | Move-ClusterVirtualMachineRole -Name sql01 -Node node3
        $group.OwnerNode.Name
        $quick = Move-ClusterVirtualMachineRole sql01 node2 -MigrationType Quick
        $back = $group | Move-ClusterGroup -Node (Get-ClusterNode node1)
        $live, $quick, $back | % { "$($_.OwnerNode) $($_.State)" }
        Wait-Until { $live.OwnerNode -eq 'node1' }""")

    assert output == ["node3", "node3 Online", "node2 Online", "node1 Online"]


def test_busy_node_has_the_windows_code_and_a_migration_can_be_cancelled(ps):
    output = ps("""
        (Get-Cluster).MigrationRate = 1
        (Move-ClusterVirtualMachineRole sql01 node3 -Wait 0).OwnerNode.Name
        (Get-Cluster).MigrationRate = 0
        try { Move-ClusterVirtualMachineRole web01 node3 -ErrorAction Stop }
        catch { '{0:X}' -f $_.Exception.HResult }
        (Get-ClusterGroup sql01).State; (Get-ClusterResource 'Virtual Machine sql01').State
        (gcim -Namespace root/MSCluster MSCluster_ResourceGroup -Filter "Name='sql01'").State
        Move-ClusterVirtualMachineRole sql01 -Cancel | % { "$($_.OwnerNode) $($_.State)" }""")

    assert output == ["node1", "800700AA", "Pending", "OfflinePending", 4, "node1 Online"]
    assert ps(f"({SQL} | Get-ClusterParameter MigrationState).Value") == [4]


def test_drain_empties_the_node_and_failback_returns_its_vms(ps):
    output = ps("""
        $node = Suspend-ClusterNode node1 -Drain -Wait -TargetNode node3
        $node.State; $node.DrainStatus; $node.DrainTarget
        @($node | Get-ClusterGroup).Count; (Get-ClusterGroup sql01).OwnerNode.Name
        (Resume-ClusterNode node1 -Failback Immediate).State
        Wait-Until { -not (Get-ClusterResource | ? State -like *Pending) }
        (Get-ClusterGroup sql01).OwnerNode.Name
        Wait-Until { $node.FailbackStatus -eq 'Completed' }""")

    assert output == ["Paused", "Completed", 3, 0, "node3", "Up", "node1"]


def test_failed_drain_is_an_error_that_names_the_vm(ps):
    result = ps.run(f"""
        {SQL} | Set-ClusterOwnerNode node1
        Suspend-ClusterNode node1 -Drain
        (Get-ClusterNode node1).DrainStatus
        {SQL} | Set-ClusterOwnerNode @()
        (Resume-ClusterNode node1).State""")

    assert result.output == ["Failed", "Up"]
    assert [failure["code"] for failure in result.errors] == ["drain-failed"]
    assert "sql01" in result.errors[0]["message"]


def test_groups_and_resources_stop_and_start(ps):
    output = ps(f"""
        (Stop-ClusterGroup sql01).State; (Stop-ClusterGroup sql01).State
        ({SQL} | Get-ClusterParameter VmState).Value
        ({SQL} | Start-ClusterResource).State; (Start-ClusterGroup sql01).State
        (Stop-ClusterResource 'Virtual Machine Configuration sql01').State; ({SQL}).State
        ('sql01' | Start-ClusterGroup).State
        (Get-VM sql01 | Update-ClusterVirtualMachineConfiguration).Name""")

    assert output == [
        *("Offline", "Offline", 32769, "Online", "Online", "Offline", "Offline", "Online"),
        "Virtual Machine Configuration sql01",
    ]


def test_get_vm_lists_a_vm_only_while_its_configuration_is_online(ps):
    result = ps.run("""
        $group = Get-ClusterGroup web01
        $configuration = Get-ClusterResource 'Virtual Machine Configuration web01'
        function Show { "$($configuration.State) $(@(Get-VM web* -Comp $group.OwnerNode).Count)" }
        $group | Get-VM | Stop-VM -TurnOff; Show
        $null = $group | Stop-ClusterGroup; Show
        $group | Get-VM; Start-VM web01 -ComputerName $group.OwnerNode
        $null = $configuration | Start-ClusterResource; Show
        $configuration.RestartAction = 0; $null = $configuration | Test-ClusterResourceFailure; Show
        $configuration.RestartAction = 2; $null = $group | Start-ClusterGroup; Show""")

    assert result.output == ["Online 1", "Offline 0", "Online 1", "Failed 0", "Online 1"]
    assert [failure["code"] for failure in result.errors] == ["unknown-vm"] * 2
    assert all("configuration resource is Offline" in error["message"] for error in result.errors)


def test_core_group_moves_and_its_resources_stop_and_start(ps):
    output = ps("""
        $other = (@(Get-ClusterNode) -ne (Get-ClusterGroup 'Cluster Group').OwnerNode)[0]
        (Move-ClusterGroup 'Cluster Group' $other).OwnerNode -eq $other
        (Stop-ClusterResource 'Cluster Name').OwnerGroup.State
        (Start-ClusterGroup 'Cluster Group').State
        Get-ClusterResource 'Cluster IP Address' | Set-ClusterParameter Address 10.0.1.77
        (Get-ClusterResource 'Cluster IP Address' | Get-ClusterParameter Address).Value""")

    assert output == [True, "PartialOnline", "Online", "10.0.1.77"]


def test_resource_that_may_not_restart_stays_failed(ps):
    output = ps("""
        $resource = Get-ClusterResource 'Virtual Machine web01'
        $resource.RestartAction = 0
        $null = $resource | Test-ClusterResourceFailure
        Wait-Until { $resource.State -eq 'Failed' }
        $resource.OwnerGroup.State
        (Start-ClusterGroup web01).State""")

    assert output == ["Failed", "Online"]


def test_role_is_removed_and_added_while_the_vm_runs(ps):
    result = ps.run("""
        Remove-ClusterGroup web01 -RemoveResources -Confirm:$false
        @(Get-ClusterGroup web*).Count
        $vm = Get-ClusterNode | % { Get-VM -ComputerName $_ } | ? Name -eq web01
        $vm.State
        ($vm | Add-ClusterVirtualMachineRole -Name other).State""")

    assert (result.output, result.errors) == ([0, "Running", "Online"], [])
    assert any("named web01" in warning for warning in result.warnings)


def test_disk_lifecycle_from_add_to_remove(ps):
    output = ps(r"""
        $disk = Get-ClusterAvailableDisk | Add-ClusterDisk
        $disk.OwnerGroup.Name; $disk.State
        ($disk | Suspend-ClusterResource).MaintenanceMode
        ($disk | Resume-ClusterResource).MaintenanceMode
        $volume = $disk | Add-ClusterSharedVolume
        $other = Get-ClusterNode | ? { $_ -ne $volume.OwnerNode } | select -First 1
        ($volume | Move-ClusterSharedVolume -Node $other).OwnerNode -eq $other
        ($volume | Suspend-ClusterResource -RedirectedAccess).SharedVolumeInfo.RedirectedAccess
        Wait-Until { $volume | Get-ClusterSharedVolumeState | ? StateInfo -eq FileSystemRedirected }
        $null = Resume-ClusterResource -VolumeName C:\ClusterStorage\Volume2
        $volume.SharedVolumeInfo.RedirectedAccess
        (Repair-ClusterSharedVolume C:\ClusterStorage\Volume2 -ChkDsk).Sound
        ($volume | Stop-ClusterResource).State; ($volume | Start-ClusterResource).State
        ($volume | Suspend-ClusterResource -Force | Out-String) -match 'Online\(Maintenance\)'
        $null = $volume | Resume-ClusterResource
        ($volume | Remove-ClusterSharedVolume).OwnerGroup.Name
        $disk | Remove-ClusterResource -Force
        Clear-ClusterDiskReservation -Disk (Get-ClusterAvailableDisk).Number -Force""")

    assert output == [
        *("Available Storage", "Online", True, False, True, True, False, True),
        *("Offline", "Online", True, "Available Storage"),
    ]


def test_witness_is_set_and_removed(ps, tmp_path):
    output = ps(f"""
        $quorum = Set-ClusterQuorum -FileShareWitness '{tmp_path}'
        $quorum.QuorumType; $quorum.QuorumResource.ResourceType.Name
        ($quorum.QuorumResource | Get-ClusterParameter SharePath).Value
        (Get-Cluster | Set-ClusterQuorum -NodeMajority).QuorumResource -eq $null""")

    assert output == ["NodeAndFileShareMajority", "File Share Witness", str(tmp_path), True]


def test_unc_witness_votes_and_keeps_its_path(lab, ps):
    share = r"\\files.example\witness$"
    script = rf"""$witness = (Set-ClusterQuorum -FileShareWitness '{share}' 3>$null).QuorumResource
        $witness.State; ($witness | Get-ClusterParameter SharePath).Value
        (Get-CimInstance -Namespace root/MSCluster MSCluster_Cluster).QuorumPath
        Set-ClusterQuorum -FileShareWitness \\node2\w -ErrorAction SilentlyContinue
        $Error[0].FullyQualifiedErrorId.Split(',')[0]"""

    output = lab.data("shell", "-Command", script, apart=True)["output"]
    witness = lab.data("status")["quorum"]["witness"]
    ps("Set-ClusterQuorum -NodeMajority")

    assert output == ["Online", share, share, "bad-witness"]
    assert witness["state"] == "Held"
    (refusal,) = ps.run(f"Set-ClusterQuorum -FileShareWitness '{share}'").errors
    assert refusal["code"] == "bad-witness"  # this session does not know the lab's folder


def test_validation_writes_its_report(ps, tmp_path):
    result = ps.run(
        f"(Get-ClusterNode | Test-Cluster -Include Inventory -ReportName '{tmp_path}/first').Name"
    )

    assert (result.output, result.errors) == (["first.htm"], [])
    assert "node3" in (tmp_path / "first.htm").read_text()


def test_log_has_the_format_of_windows_and_follows_the_level(ps, tmp_path):
    names = ps(f"(Get-ClusterLog -Destination '{tmp_path}/all' -TimeSpan 60).Name")
    ps(f"Set-ClusterLog -Level 1 | Get-ClusterLog node1 -Destination '{tmp_path}/errors'")

    assert names == [f"node{number}_cluster.log" for number in (1, 2, 3)]
    lines = (tmp_path / "all/node1_cluster.log").read_text().splitlines()
    shape = (
        r"[0-9a-f]{8}\.[0-9a-f]{8}::\d{4}/\d\d/\d\d-\d\d:\d\d:\d\d\.\d{3} [A-Z ]{5} \[\w+\] \d+: "
    )
    assert lines
    assert all(re.match(shape, line) for line in lines)
    errors = (tmp_path / "errors/node1_cluster.log").read_text().splitlines()
    assert errors == [line for line in lines if " ERR   [" in line]


def test_stopped_cluster_fails_cmdlets_and_starts_with_its_vms_offline(ps):
    result = ps.run("""
        Stop-Cluster -Force
        Get-ClusterGroup
        (Start-Cluster -IgnorePersistentState).Name
        (Get-ClusterNode).State; (Get-ClusterGroup *01).State
        (Get-ClusterGroup *01 | Start-ClusterGroup).State""")

    assert [failure["code"] for failure in result.errors] == ["cluster-stopped"], result.errors
    assert result.output == ["c1", *["Up"] * 3, *["Offline"] * 2, *["Online"] * 2]


def test_stopped_cluster_is_started_node_by_node(ps):
    output = ps("""
        $nodes = Get-ClusterNode
        Stop-Cluster -Confirm:$false
        $nodes | Start-ClusterNode | % State
        Wait-Until { -not (Get-ClusterGroup *01 | ? State -ne Online) }""")

    assert output == ["Joining", "Up", "Up"]
