"""What the Get- cmdlets return, and how those objects behave in PowerShell."""

import csv
import json
import uuid

import pytest

from tests.support.pwsh import needs_pwsh

pytestmark = needs_pwsh

TOPOLOGY = """\
name: c1
timing: {delay: 250ms, threshold: 120}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  csv: {subnet: 10.0.4.0/22}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 64MiB}, node2: {memory: 64MiB}}
coordinator: {networks: [management]}
quorum: {mode: NodeAndDiskMajority, witness: {disk: vote}}
san:
  luns:
    - {name: data, size: 64MiB, use: volume}
    - {name: vote, size: 16MiB}
    - {name: spare, size: 32MiB}
vms:
  sql01: {memory: 2MiB, node: node1}
  web 01: {memory: 2MiB, node: node2}
"""
SQL = "Get-ClusterResource 'Virtual Machine sql01'"
VM_TYPE = "Get-ClusterResourceType 'Virtual Machine'"
ALL_OBJECTS = """& {
    Get-Cluster; Get-ClusterNode; Get-ClusterGroup; Get-ClusterResource; Get-ClusterResourceType
    Get-ClusterNetwork; Get-ClusterNetworkInterface; Get-ClusterSharedVolume; Get-ClusterQuorum
    Get-ClusterSharedVolumeState; Get-ClusterAvailableDisk
    Get-ClusterResource | Get-ClusterParameter
    Get-ClusterGroup | Get-ClusterOwnerNode; Get-ClusterResourceDependency
}"""


@pytest.mark.parametrize(
    ("command", "type_name", "columns"),
    [
        ("Get-Cluster", "Cluster", "Name"),
        ("Get-ClusterNode", "ClusterNode", "Name State"),
        ("Get-ClusterGroup", "ClusterGroup", "Name OwnerNode State"),
        ("Get-ClusterResource", "ClusterResource", "Name State Group ResourceType"),
        ("Get-ClusterResourceType", "ClusterResourceType", "Name DisplayName"),
        ("Get-ClusterNetwork", "ClusterNetwork", "Name State"),
        ("Get-ClusterNetworkInterface", "ClusterNetworkInterface", "Name Node Network State"),
        ("Get-ClusterSharedVolume", "ClusterSharedVolume", "Name State Node"),
        ("Get-ClusterAvailableDisk", "ClusterDiskInfo", "Name Id State Size"),
        ("Get-ClusterQuorum", "ClusterQuorumSettings", "Cluster QuorumResource QuorumType"),
        ("Get-ClusterOwnerNode -Group sql01", "ClusterOwnerNodeList", "ClusterObject OwnerNodes"),
        (f"{SQL} | Get-ClusterParameter", "ClusterParameter", "Object Name Value Type"),
        ("Test-Cluster -List", "ClusterTestInfo", "Category DisplayName Description"),
        (
            "Get-ClusterResourceDependency",
            "ClusterResourceDependency",
            "Resource DependencyExpression",
        ),
    ],
)
def test_type_and_default_columns(ps, command, type_name, columns):
    assert ps.one(f"@({command})[0] -is [Microsoft.FailoverClusters.PowerShell.{type_name}]")
    assert (
        ps.one(f"{command} | Out-String -Width 200").strip().splitlines()[0].split()
        == columns.split()
    )


@pytest.mark.parametrize(
    ("pipeline", "names"),
    [
        ("Get-ClusterGroup", ["Available Storage", "Cluster Group", "sql01", "web 01"]),
        ("Get-ClusterGroup | ? GroupType -eq VirtualMachine", ["sql01", "web 01"]),
        ("Get-ClusterGroup | ? IsCoreGroup", ["Available Storage", "Cluster Group"]),
        ("Get-ClusterGroup SQL01, w?[bc]*, nothing*", ["sql01", "web 01"]),
        ("Get-ClusterNode node2 | Get-ClusterGroup *01", ["web 01"]),
        ("Get-ClusterGroup *01 -InputObject (Get-ClusterNode)", ["sql01", "web 01"]),
        ("Get-Cluster C1 | Get-ClusterNode", ["node1", "node2"]),
        ("'NODE2' | Get-ClusterNode", ["node2"]),
        ("Get-ClusterNode node2.hvlab.test -Cluster node1", ["node2"]),
        ("Get-ClusterNode $env:COMPUTERNAME -Cluster localhost", ["node1"]),
        ("Get-Cluster -Domain example.org", ["c1"]),
        (
            "Get-ClusterGroup sql01 | Get-ClusterResource",
            ["Virtual Machine Configuration sql01", "Virtual Machine sql01"],
        ),
        (
            "Get-ClusterResource | ? IsCoreResource | sort Name",
            ["Cluster Disk 2", "Cluster IP Address", "Cluster Name"],
        ),
        (f"Get-ClusterGroup -VMId ({SQL} | Get-ClusterParameter VmId).Value", ["sql01"]),
        ("Get-ClusterGroup (Get-ClusterGroup sql01).Id.ToUpper()", ["sql01"]),
        ("Get-VM sql01 | Get-ClusterGroup", ["sql01"]),
        ("Get-VM sql01 | Get-ClusterResource", ["Virtual Machine sql01"]),
        ("Get-ClusterNetwork csv | Get-ClusterNetworkInterface -Node node2", ["node2 - csv"]),
        ("Get-ClusterNode node1 | Get-ClusterNetworkInterface *man*", ["node1 - management"]),
        ("(Get-ClusterSharedVolume).OwnerNode | Get-ClusterSharedVolume", ["Cluster Disk 1"]),
        (r"Get-ClusterSharedVolume C:\ClusterStorage\Volume1, Volume1", ["Cluster Disk 1"] * 2),
        (f"({SQL} | Get-ClusterOwnerNode).OwnerNodes", ["node1", "node2"]),
        ("(Get-ClusterOwnerNode -ResourceType 'virtual machine').OwnerNodes", ["node1", "node2"]),
    ],
)
def test_pipeline_selects_the_expected_objects(ps, pipeline, names):
    assert ps(f"{pipeline} | % Name") == names


@pytest.mark.parametrize(
    "condition",
    [
        "$g.OwnerNode -eq 'NODE1' -and $g.OwnerNode -ne 'node2' -and 'node1' -eq $g.OwnerNode",
        "$g.OwnerNode -eq $n -and $n -ne (Get-ClusterNode node2) -and $n -ne $null",
        "$g.OwnerNode -in 'node1', 'x' -and 'node1' -in (Get-ClusterNode) -and $n -like 'n*1'",
        "(Get-ClusterNode node1 -Cluster c1) -eq $n",
        "(Get-ClusterNode | sort -Descending)[0] -eq 'node2'",
        "@(Get-ClusterResource V* | group OwnerNode).Count -eq 2",
        "@((Get-ClusterResource V*).OwnerNode | select -Unique).Count -eq 2",
        "$n.State -eq 'up' -and $n.State -eq 0 -and $g.State -eq 0 -and $r.State -eq 2",
        "$g.GroupType -eq 111 -and $g.Priority -eq 2000 -and $n.DrainStatus -eq 'NotInitiated'",
        "$r.OwnerGroup.OwnerNode.Cluster.Name -eq 'c1' -and $r.Group -eq $g",
        "$r.ResourceType -eq 'Virtual Machine' -and $r.ResourceType.Name -eq 'Virtual Machine'",
        "(Get-ClusterQuorum).QuorumResource.OwnerGroup.Name -eq 'Cluster Group'",
        "(Get-ClusterQuorum).QuorumResource.Size -eq 16MB -and $null -eq $r.Size",
        "(Get-ClusterQuorum).QuorumType -eq 'NodeAndDiskMajority'",
        "($c = Get-ClusterNetwork csv).Address + $c.AddressMask -eq '10.0.4.0255.255.252.0'",
        "(Get-ClusterNetwork storage).Role -eq 0 -and (Get-ClusterNetwork csv).Role -eq 'Cluster'",
        "(Get-ClusterSharedVolumeState -Node node2).StateInfo -eq 'Direct'",
        "(Get-ClusterGroup 'Cluster Group').FailoverPeriod -eq 6",
        "($r | Get-ClusterResourceDependency).DependencyExpression -match 'Configuration sql01]$'",
        r"($r | Get-ClusterResourceDependency -Guid).DependencyExpression -match '^\[[\w-]{36}]$'",
    ],
)
def test_object_expression_is_true(ps, condition):
    setup = f"$g = Get-ClusterGroup sql01; $n = Get-ClusterNode node1; $r = {SQL}"
    assert ps.one(f"{setup}; {condition}") is True


def test_volume_space(ps):
    info = ps.one("Get-ClusterSharedVolume | select -Property Name -Expand SharedVolumeInfo")
    partition = info["Partition"]

    assert info["FriendlyVolumeName"] == r"C:\ClusterStorage\Volume1"
    assert info["FaultState"] == "NoFaults"
    assert partition["FreeSpace"] + partition["UsedSpace"] == partition["Size"] > 16 << 20
    assert partition["PercentFree"] == pytest.approx(
        100 * partition["FreeSpace"] / partition["Size"]
    )


def test_ids_are_distinct_guids_that_do_not_change(ps):
    kinds = "Cluster", "ClusterGroup", "ClusterResource", "ClusterNetwork", "ClusterSharedVolume"
    script = "; ".join(f"(Get-{kind}).Id" for kind in (*kinds, "ClusterNetworkInterface"))

    ids = ps(script)

    assert len({uuid.UUID(guid) for guid in ids}) == len(ids)
    assert ps(script) == ids


def test_every_visible_property_can_be_read_and_exported(ps):
    result = ps.run(f"""
        $all = {ALL_OBJECTS}
        $null = $all | Format-List * | Out-String
        $null = $all | % {{ ConvertTo-Json $_ -Depth 20; ConvertTo-Csv -InputObject $_ }}
        $all | % {{ foreach ($p in $_.PSObject.Properties) {{ $null = $_."get_$($p.Name)"() }} }}
        $all""")

    assert (result.errors, result.warnings) == ([], [])
    assert len(result.output) > 40


def test_exports_name_the_objects_that_they_refer_to(ps):
    (row,) = csv.DictReader(ps("Get-ClusterGroup sql01 | ConvertTo-Csv"))
    exported = json.loads(ps.one("Get-ClusterGroup sql01 | ConvertTo-Json -Depth 5"))

    assert (row["OwnerNode"], row["State"], row["Cluster"]) == ("node1", "Online", "c1")
    assert exported["OwnerNode"]["Name"] == "node1"


def test_json_output_keeps_the_released_fields(ps):
    group, network, volume = ps(
        "Get-ClusterGroup sql01; Get-ClusterNetwork csv; Get-ClusterSharedVolume"
    )

    assert (group["OwnerNode"], group["State"], group["PreferredOwners"]) == ("node1", "Online", [])
    assert (network["Role"], network["Address"]) == (1, "10.0.4.0/22")
    assert volume["Node"] == volume["OwnerNode"]
    assert volume["SharedVolumeInfo"]["VolumeName"] == "Volume1"


def test_cluster_has_every_property_of_the_api(lab, ps):
    assert set(ps.one("Get-Cluster")) >= set(lab.data("cluster", "show")["properties"])


def test_objects_from_a_remote_session_compare_and_bind(ps):
    output = ps("""
        $g, $n = Invoke-Command node2 { Get-ClusterGroup sql01; Get-ClusterNode node2 }
        $g.OwnerNode -eq 'node1'; $g.State -eq 'Online'; "$g"
        ($g | Get-ClusterResource).Count; ($n | Get-ClusterGroup *01).Name""")

    assert output == [True, True, "sql01", 2, "web 01"]


def test_setters_write_through(lab, ps):
    ps(f"""
        $g = Get-ClusterGroup sql01
        $g.Priority = '3000'; $g.AntiAffinityClassNames = 'db'; $g.AntiAffinityClassNames += 'sql'
        $list = $g.AntiAffinityClassNames; $list.Add('x'); $g.AntiAffinityClassNames = $list
        ({SQL}).RestartThreshold = 4
        (Get-ClusterNetwork csv).Metric = 900
        (Get-Cluster).AddEvictDelay = 7
        Get-Cluster | % {{ $_.EnableSharedVolumes = 'Enabled/NoticeRead' }}
        $g | Set-ClusterOwnerNode node2 node1""")

    group = ps.one("Get-ClusterGroup sql01")
    assert (group["Priority"], group["AntiAffinityClassNames"]) == (3000, ["db", "sql", "x"])
    assert ps("(Get-ClusterOwnerNode -Group sql01).OwnerNodes.Name") == ["node2", "node1"]
    assert ps(f"({SQL}).RestartThreshold; (Get-ClusterNetwork csv).AutoMetric") == [4, False]
    assert lab.data("cluster", "get", "AddEvictDelay")[0]["value"] == 7
    assert (
        ps("Set-ClusterOwnerNode -Group sql01 -Owners ''; (Get-ClusterGroup sql01).PreferredOwners")
        == []
    )


def test_private_properties_are_set_and_reset(ps):
    read = f"({SQL} | Get-ClusterParameter OfflineAction).Value"
    output = ps(f"""
        {SQL} | Set-ClusterParameter OfflineAction 0; {read}
        {SQL} | Set-ClusterParameter -Multiple @{{offlineaction = '2'}}; {read}
        $vm = {SQL}
        New-Object Microsoft.FailoverClusters.PowerShell.ClusterParameter $vm, OfflineAction, 3 |
            Set-ClusterParameter; {read}
        {SQL} | Set-ClusterParameter OfflineAction -Delete; {read}""")

    assert output == [0, 2, 3, 1]


def test_network_that_the_order_omits_is_banned_only_by_the_hvlab_command(lab, ps):
    ps.run(f"{VM_TYPE} | Set-ClusterParameter MigrationNetworkOrder management")
    effective = lab.data("network", "order")["effective"]
    lab.data("network", "order", "management")
    banned = ps.run(f"({VM_TYPE} | Get-ClusterParameter MigrationExcludeNetworks).Value").output
    lab.data("network", "order", "--default")

    assert effective[0] == "management"
    assert "csv" in effective
    assert set(banned[0].split(";")) == set(effective[1:])


def test_migration_networks_are_set_by_id_or_name(ps):
    result = ps.run(f"""
        $id = (Get-ClusterNetwork csv).Id
        {VM_TYPE} | Set-ClusterParameter MigrationNetworkOrder "$id;management"
        ({VM_TYPE} | Get-ClusterParameter MigrationNetworkOrder).Value
        {VM_TYPE} | Set-ClusterParameter MigrationNetworkOrder -Delete
        ({VM_TYPE} | Get-ClusterParameter MigrationNetworkOrder).Value""")

    assert (result.output, result.errors) == (["csv;management", ""], [])
    assert any("Cluster Shared Volumes" in warning for warning in result.warnings)
    assert any("not by Id" in warning for warning in result.warnings)


@pytest.mark.parametrize(
    ("script", "named"),
    [
        ("(Get-Cluster).S2DCacheBehavior", "Cluster.S2DCacheBehavior"),
        ("Get-Cluster | select S2DCacheDesiredState", "Cluster.S2DCacheDesiredState"),
        ("Get-Cluster | ? UseNetftForSharedVolumes -gt 0", "Cluster.UseNetftForSharedVolumes"),
        ("(Get-Cluster).BlockCacheSize = 512", "Cluster.BlockCacheSize"),
        ("(Get-Cluster).SecurityLevel = 2", "Cluster.SecurityLevel"),
        ("(Get-Cluster).DynamicQuorum = 0", "personality"),
        ("Start-ClusterGroup sql01 -Reason test", "-Reason"),
        ("Set-ClusterLog -Size 200", "ClusterLogSize"),
        (f"{SQL} | Set-ClusterParameter StartMemory 0", "StartMemory"),
    ],
)
def test_unmodelled_feature_warns_by_name(ps, script, named):
    result = ps.run(script)

    assert result.errors == []
    assert [named in warning for warning in set(result.warnings)] == [True]


@pytest.mark.parametrize(
    ("script", "code", "text"),
    [
        ("Get-ClusterNode nod1", "unknown-node", "node1"),
        ("Get-ClusterGroup 'sql01['", "unknown-group", "'sql01'"),
        ("Get-ClusterGroup sql1", "unknown-group", "sql01"),
        ("Start-ClusterGroup 'Cluster Grup'", "unknown-group", "Cluster Group"),
        ("Get-ClusterResource 'Cluster Nam'", "unknown-resource", "Cluster Name"),
        ("Get-ClusterNetwork managment", "unknown-network", "management"),
        ("Get-ClusterNetworkInterface -Node nod1", "unknown-node", "node1"),
        ("Get-ClusterSharedVolume 'Cluster Disc 1'", "unknown-volume", "Cluster Disk 1"),
        ("Get-ClusterSharedVolumeState -Node nod1", "unknown-node", "node1"),
        ("Get-ClusterResourceType 'Virtual Maschine'", "unknown-resource-type", "Virtual Machine"),
        ("Get-ClusterNode -Cluster c2", "unknown-cluster", "c1"),
        ("Get-ClusterLog nod1", "unknown-node", "node1"),
        ("Move-ClusterVirtualMachineRole sql01 nod2", "unknown-node", "node2"),
        ("Move-ClusterVirtualMachineRole 'Cluster Group'", "not-a-vm", "Move-ClusterGroup"),
        ("Move-ClusterVirtualMachineRole sql01 -Cancel", "not-migrating", "sql01"),
        ("Get-ClusterNode node1 | Get-ClusterGroup 'web 01'", "not-owned", "node1"),
        ("Get-ClusterNetwork csv | Get-ClusterGroup", "bad-argument", "csv"),
        ("Get-ClusterNode node1 | Start-ClusterGroup", "bad-argument", "group"),
        ("Start-ClusterGroup", "bad-argument", "-Name"),
        ("Set-ClusterOwnerNode node1", "bad-argument", "-Group"),
        ("Set-ClusterQuorum -NodeMajority -DiskOnly a", "bad-argument", "exactly one"),
        ("Suspend-ClusterNode node1 node2", "bad-argument", "-Drain"),
        ("New-Cluster c2 -StaticAddress here", "bad-argument", "10.0.0.5"),
        (f"{SQL} | Set-ClusterParameter OfflineActions 0", "unknown-property", "'OfflineAction'"),
        (f"{SQL} | Set-ClusterParameter VmState 2", "read-only", "VmState"),
        (f"{SQL} | Get-ClusterParameter StartMemory", "not-supported", "StartMemory"),
        ("(Get-Cluster).SameSubnetDelay = 9", "out-of-range", "250"),
        ("(Get-ClusterNetwork csv).Name = 'a;b'", "bad-name", "a;b"),
        ("(Get-ClusterGroup sql01).Name = 'x'", "not-supported", "Rename-VM"),
        ("Repair-ClusterSharedVolume Volume1 -Defrag", "not-supported", "-ChkDsk"),
        ("Remove-ClusterGroup sql01 -Force", "resources-remain", "-RemoveResources"),
        ("Remove-ClusterGroup sql01 -RemoveResources", "confirmation-required", "-Force"),
        ("Remove-ClusterNode node2", "confirmation-required", "-Force"),
        ("Remove-Cluster", "confirmation-required", "-Force"),
        ("Remove-Cluster -Force", "groups-remain", "sql01"),
        ("Stop-Cluster", "confirmation-required", "-Force"),
        ("Suspend-ClusterResource 'Cluster Disk 1'", "confirmation-required", "-Force"),
    ],
)
def test_error_has_a_code_and_names_the_cause(ps, script, code, text):
    (failure,) = ps.run(script).errors

    assert failure["code"] == code
    assert text in failure["message"]


def test_unknown_name_does_not_stop_the_others(ps):
    result = ps.run("(Get-ClusterNode node9, node1).Name; $Error[0].FullyQualifiedErrorId")

    assert result.output[0] == "node1"
    assert result.output[1].startswith("unknown-node,")


@pytest.mark.parametrize(
    "name",
    [
        "sql01/stop",
        "../nodes/node1",
        "..",
        "sql01?x=1",
        "sql01#",
        "sql%301",
        '$(1)"',
        "sql*",
        "[",
    ],
)
def test_special_characters_in_a_name_are_not_interpreted(ps, name):
    result = ps.run(f"Stop-ClusterGroup '{name}'; (Get-ClusterGroup sql01).State")

    assert result.output == ["Online"]
    assert [failure["code"] for failure in result.errors] == ["unknown-group"]
    assert name in result.errors[0]["message"]


def test_what_if_changes_nothing(ps):
    written = ps.one(f"""
        $before = [Hvlab.Api]::WriteCount
        $WhatIfPreference = $true
        'Start', 'Stop', 'Suspend', 'Resume', 'Add', 'Remove', 'Clear' |
            % {{ & "$_-ClusterNode" node2 }}
        'Start', 'Stop', 'Move' | % {{ & "$_-ClusterGroup" sql01 }}
        'Start', 'Stop', 'Suspend', 'Resume', 'Remove' |
            % {{ & "$_-ClusterResource" 'Cluster Disk 1' }}
        'Add', 'Remove', 'Move' | % {{ & "$_-ClusterSharedVolume" 'Cluster Disk 1' }}
        'Start', 'Stop', 'Remove', 'Test' | % {{ & "$_-Cluster" }}
        'Add', 'Move' | % {{ & "$_-ClusterVirtualMachineRole" sql01 }}
        New-Cluster c2; Set-ClusterQuorum -NoWitness; Set-ClusterLog -Level 1
        Remove-ClusterGroup sql01 -RemoveResources; Set-ClusterOwnerNode -Group sql01 node1
        Get-ClusterAvailableDisk | Add-ClusterDisk; Clear-ClusterDiskReservation -Disk 3
        {SQL} | Set-ClusterParameter OfflineAction 0; {SQL} | Test-ClusterResourceFailure
        {SQL} | Update-ClusterVirtualMachineConfiguration
        [Hvlab.Api]::WriteCount - $before""")

    assert written == 0


def test_cmdlets_take_the_cluster_by_position_and_a_domain_search_may_find_none(ps):
    output = ps("""
        @(Get-ClusterAvailableDisk c1).Count; Stop-Cluster c1 -WhatIf; Remove-Cluster c1 -WhatIf
        'c1', 'c9' | % { @(Get-Cluster $_ -Domain hvlab.test).Count }""")

    assert output == [1, 1, 0]


def test_objects_are_renamed_by_assignment_and_held_ones_follow(ps):
    output = ps(f"""
        $held = @({SQL}; Get-ClusterSharedVolume; Get-ClusterNetwork csv)
        $held += (Get-ClusterQuorum).QuorumResource, (Get-ClusterResource 'Cluster IP Address')
        $names, $ids = $held.Name, $held.Id
        ({SQL}).Name = 'n0'; 1..4 | % {{ $held[$_].Name = "n$_"; $held[$_].Update() }}
        "$held"; "$($held.Id)" -eq "$ids"; "$((Get-ClusterQuorum).QuorumResource)"
        "$(Get-ClusterResource n?)"; "$(Get-ClusterSharedVolume N1 | % State)"
        $one = Get-ClusterNetworkInterface -Network n2 -Node node1; $one.Name; $one.Adapter
        {VM_TYPE} | Set-ClusterParameter MigrationExcludeNetworks n2 -WarningAction Ignore
        ({VM_TYPE} | Get-ClusterParameter MigrationExcludeNetworks).Value
        @(Get-ClusterNetwork csv -ErrorAction Ignore).Count; ($held[0] | Get-VM).Name
        {VM_TYPE} | Set-ClusterParameter MigrationExcludeNetworks -Delete -WarningAction Ignore
        0..4 | % {{ $held[$_].Name = $names[$_] }}""")

    assert output[:3] == ["n0 n1 n2 n3 n4", True, "n3"]
    assert sorted(output[3].split()) == ["n0", "n3", "n4"]
    assert output[4:] == ["Online", "node1 - n2", "csv", "n2", 0, "sql01"]


def test_commands_rename_and_then_take_the_new_names(lab):
    disk = lab.data("csv", "show", "Volume1")["disk"]
    for kind, old in (("disk", disk), ("resource", "Virtual Machine sql01"), ("network", "csv")):
        before = lab.data(kind, "rename", old, "New name")
        assert lab.data(kind, "show", "new NAME")["guid"] == before["guid"]
        assert lab.data(kind, "rename", "New name", old)["name"] == old


def test_group_fail_finds_the_vm_resource_under_its_new_name(lab):
    lab.data("resource", "rename", "Virtual Machine web 01", "web")

    assert lab.data("group", "fail", "web 01")["name"] == "web"
