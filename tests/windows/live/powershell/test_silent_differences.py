"""What a strict lab emulates answers as Windows does, or is a gap. Tests use VMs of their own."""

import asyncio

import pytest

from cli.io.client import Client
from cli.paths import path
from tests.support.catalogue import MODULES, of_kind, read_rows
from tests.support.live.hyperv_module import V1, V2, error_of
from tests.support.pwsh import PowerShell, needs_pwsh

pytestmark = [pytest.mark.live, needs_pwsh]

TOPOLOGY = """\
name: c1
personality: 2022
strict: true
timing: {delay: 250ms, threshold: 120}
properties: {AutoBalancerMode: 0}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24, rate: 2500Mbit/s}
nodes:
  node1: {memory: 1GiB, switches: [external]}
  node2: {memory: 1GiB, switches: [external]}
quorum: {witness: {share: witness}}
san:
  luns:
    - {name: data1, size: 256MiB, use: volume}
    - {name: data2, size: 256MiB, use: volume}
    - {name: spare, size: 32MiB}
    - {name: spare2, size: 32MiB}
vms:
  web: {memory: 2MiB, node: node1, switch: external}
"""

SAMPLES = rf"""
$null = New-VHD {V1}\base.vhdx 4MB; $child = New-VHD {V1}\child.vhdx -ParentPath {V1}\base.vhdx
$null = New-VHD {V1}\mounted.vhdx 4MB; Mount-VHD {V1}\mounted.vhdx -ReadOnly
$vms = 1, 2 | ForEach-Object {{
    $vm = New-VM "gen$_" 32MB -Generation $_ -Path {V1} -SwitchName external `
        -NewVHDPath {V1}\gen$_.vhdx -NewVHDSizeBytes 4MB
    $vm | Set-VM -Notes note -DynamicMemory -MemoryMinimumBytes 32MB -CheckpointType Standard
    $vm | Enable-VMResourceMetering; $vm | Checkpoint-VM; $vm | Checkpoint-VM
    $null = Add-ClusterVirtualMachineRole -VMName $vm.Name
    $vm | Start-VM; $vm | Wait-VM -For Heartbeat; $vm
}}
$rule = @{{ VMName = 'gen2'; Action = 'Allow'; Direction = 'Inbound' }}
Add-VMNetworkAdapterAcl @rule -RemoteIPAddress 10.0.0.1
Add-VMNetworkAdapterExtendedAcl @rule -Weight 1
$null = New-VMGroup members VMCollectionType; Add-VMGroupMember members -VM $vms
$null = New-VMGroup groups ManagementCollectionType
Add-VMGroupMember groups -VMGroupMember (Get-VMGroup members)
$null = New-VMSwitch inside -SwitchType Internal -MinimumBandwidthMode Absolute
$null = New-ClusterAffinityRule apart; Add-ClusterGroupToAffinityRule apart -Groups gen1
$null = New-ClusterGroupSet first -Group gen1; $null = New-ClusterGroupSet second
Add-ClusterGroupSetDependency second -Provider first
$null = Add-VMMigrationNetwork 10.0.2.0/24
Connect-VMNetworkAdapter gen1 -SwitchName inside
$report = Compare-VM gen1 node2 -IncludeStorage -DestinationStoragePath {V1}
$samples = @(
    $vms; $child; Get-VHD {V1}\mounted.vhdx; $report; $report.Incompatibilities
    foreach ($getter in 'VMMemory', 'VMProcessor', 'VMHardDiskDrive', 'VMDvdDrive', 'VMComPort',
        'VMScsiController', 'VMIntegrationService', 'VMSnapshot', 'VMNetworkAdapter', 'VMVideo',
        'VMNetworkAdapterVlan', 'VMNetworkAdapterIsolation', 'VMNetworkAdapterAcl', 'VMSecurity',
        'VMNetworkAdapterExtendedAcl') {{ $vms | & "Get-$getter" }}
    Get-VMBios gen1; Get-VMIdeController gen1; Get-VMFloppyDiskDrive gen1
    Get-VMFirmware gen2; (Get-VMFirmware gen2).BootOrder
    Measure-VM gen1; (Measure-VM gen1).NetworkMeteredTrafficReport
    Get-VMNetworkAdapter -ManagementOS; Get-VMGroup; Get-VMSwitch; Get-VMMigrationNetwork
    Get-VMHost; (Get-VMHost).SecureBootTemplates; Get-VMHostNumaNode; Get-VMHostSupportedVersion
    $job = Get-VM web | Checkpoint-VM -AsJob | Wait-Job; $job
    Get-Cluster; Get-ClusterNode; Get-ClusterGroup; Get-ClusterResource; Get-ClusterResourceType
    Get-ClusterNetwork; Get-ClusterNetworkInterface; Get-ClusterQuorum; Get-ClusterAccess
    Get-ClusterAffinityRule; Get-ClusterGroupSet; Get-ClusterAvailableDisk; Test-Cluster -List
    Get-ClusterResource | Get-ClusterParameter; Get-ClusterResource | Get-ClusterOwnerNode
    Get-ClusterResource | Get-ClusterResourceDependency; Get-ClusterSharedVolumeState
    Get-ClusterSharedVolume | ForEach-Object {{
        $_; $_.SharedVolumeInfo; $_.SharedVolumeInfo.Partition
    }}
)
"""

SURVEY = """
foreach ($type in $declared.Keys) {
    $objects = @($samples | Where-Object { $_ -is [type]$type })
    $short = $type.Split('.')[-1]
    if (-not $objects) { $short; continue }
    foreach ($property in $declared[$type]) {
        $filled = $objects | Where-Object { "$($_.$property)" -ne '' }
        if (-not $filled) { "$short.$property" }
    }
}
"""

EMPTY_ON_WINDOWS = {
    "Cluster": "Description PreferredSite SharedVolumeCompatibleFilters "
    "SharedVolumeIncompatibleFilters",
    "ClusterDiskPartitionInfo": "DriveLetter",
    "ClusterGroup": "AntiAffinityClassNames Description PreferredSite",
    "ClusterNetwork": "Description Ipv6Addresses Ipv6PrefixLengths",
    "ClusterNetworkInterface": "Description Ipv6Addresses",
    "ClusterNode": "CSDVersion Description",
    "ClusterResource": "Description",
    "ClusterResourceType": "AdminExtensions Description",
    "HardDiskDrive": "DiskNumber",
    "VirtualMachine": "FibreChannelHostBusAdapters RemoteFxAdapter SecondaryOperationalStatus "
    "SecondaryStatusDescription",
    "VMComPort": "Path",
    "VMCompatibilityReport": "VhdSourcePath",
    "VMComponentObject": "VMCheckpointName VMSnapshotName",
    "VMFloppyDiskDrive": "Path",
    "VmJob": "StatusMessage",
    "VMNetworkAdapterAclSetting": "LocalAddress LocalAddressType",
    "VMNetworkAdapterVlanSetting": "AllowedVlanIdList AllowedVlanIdListString SecondaryVlanIdList "
    "SecondaryVlanIdListString",
    "VMPortAclMeteringReport": "LocalAddress",
    "VMSwitch": "Notes",
}
"""By type, the properties that are empty until someone sets them, or that do not apply to the
samples. Few of these have been confirmed on Windows.
"""

ONLY_IN_HVLAB = {"ClusterSharedVolumeCheck"}
ONLY_IN_OLD_LABS = {"VMNetworkAdapterBandwidthSetting", "VMNetworkAdapter.BandwidthSetting"}
"""A bandwidth is refused, and an adapter without one has no such setting."""

REMOVE_ALL_VMS = """
$all = Get-VM -ComputerName node1, node2
$all | Where-Object State -notin Off, Saved | Stop-VM -TurnOff
$all | Remove-VM -Force
"""


@pytest.fixture(scope="module")
def ps(lab, tmp_path_factory):
    (row,) = lab.data("list")
    with PowerShell(
        row["api"],
        default_node="node1",
        drives=tmp_path_factory.mktemp("c"),
        journal=tmp_path_factory.mktemp("journal"),
        environ=lab.env,
    ) as ps:
        yield ps


def answers(ps, script):
    """Return the output of a script that must meet neither an error nor a gap of hvlab."""
    result = ps.run(script)
    assert result.errors == []
    assert [gap for gap in result.gaps if gap["kind"] != "powershell-7"] == []
    return result.output


def declared_properties(ps):
    """Return the properties that Windows Server 2022 has, by the full name of their type."""
    types = [row for module in MODULES for row in of_kind(read_rows(ps, module), "type")]
    return {
        row["Name"]: [
            child["Name"]
            for child in row["Children"]
            if not {"extension", "until"} & set(child["Options"])
            and child["Options"].get("since", "") <= "2022"
        ]
        for row in types
        if row["State"] != "refused"
    }


def test_every_property_of_the_catalogue_has_a_value_or_is_a_gap(ps):
    table = "; ".join(
        f"'{name}' = {', '.join(map(repr, properties))}"
        for name, properties in declared_properties(ps).items()
    )

    result = ps.run(f"{SAMPLES}\n$declared = @{{ {table} }}\n{SURVEY}")

    assert result.errors == []
    gaps = {gap["name"] for gap in result.gaps}
    expected = {
        f"{name}.{empty}" for name, names in EMPTY_ON_WINDOWS.items() for empty in names.split()
    }
    assert set(result.output) - gaps - expected == ONLY_IN_HVLAB | ONLY_IN_OLD_LABS


def test_minimum_size_is_a_gap_unless_the_disk_is_blank(ps):
    disk = rf"{V1}\sized.vhdx"
    assert answers(ps, f"$null -eq (New-VHD {disk} 4MB).MinimumSize") == [True]
    answers(ps, f"New-VM sized 32MB -Path {V1} -VHDPath {disk} | Start-VM")
    answers(ps, f"Get-VHD {disk} | Format-List | Out-String")

    result = ps.run(f"(Get-VHD {disk}).MinimumSize")

    assert [gap["name"] for gap in result.gaps] == ["VirtualHardDisk.MinimumSize"]


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("[DirectoryServices.ActiveDirectory.Domain]::GetCurrentDomain().Name", ["hvlab.test"]),
        ("(Get-ClusterAccess Administrators).ClusterRights", ["Full"]),
        ("(Get-NetAdapter management).Speed", [10_000_000_000]),
        ("(Get-NetAdapter migration).LinkSpeed", ["2.5 Gbps"]),
        (r"(mkdir C:\Notes).Mode; (New-Item C:\Notes\a.txt).Mode", ["d-----", "-a----"]),
        (r"(dir C:\ClusterStorage | Out-String) -match 'Mode +LastWriteTime +Length'", [True]),
        (
            r"(Start-Transcript C:\run.log) -like '* C:\run.log'; (Stop-Transcript).Path",
            [True, r"C:\run.log"],
        ),
    ],
)
def test_question_has_windows_answer(ps, script, expected):
    assert answers(ps, script) == expected


def test_remote_vms_are_a_table_before_the_module_is_loaded(ps):
    remote = "Invoke-Command node1 { Get-VM web } | Out-String; $null = Get-VM"

    (text,) = answers(ps, f"(powershell -Command '{remote}') -join ' '")

    assert "MemoryAssigned(M)" in text


@pytest.mark.parametrize("host", ["'NODE2.hvlab.test'", "(Resolve-DnsName node2).IPAddress"])
def test_node_is_taken_by_its_full_name_or_address(lab, ps, host):
    name, *found = answers(
        ps,
        f"""($name = {host}); (Get-ClusterNode $name).Name; (Get-VMHost $name).Name
        (Get-ClusterNode node2 -Cluster $name).Name""",
    )

    assert found == ["node2"] * 3
    assert lab.data("node", "show", name)["name"] == "node2"
    assert lab.data("power", "show", name)["node"] == "node2"


@pytest.mark.parametrize(
    ("call", "kind"),
    [
        ("shutdown /a", "missing"),
        ("whoami /priv", "missing"),
        ("ping -t node2", "missing"),
        ("hostname -f", "not-on-windows"),
    ],
)
def test_stand_in_lists_its_gap_with_the_line(ps, call, kind):
    result = ps.run(f"\n$null = {call} 2>&1")

    assert [(gap["kind"], gap["line"]) for gap in result.gaps] == [(kind, 2)]


def test_guest_answers_a_ping_only_while_it_runs_and_is_connected(ps):
    assert answers(
        ps,
        """$vm = New-VM pinged 32MB -SwitchName external; $vm | Start-VM
        $vm | Wait-VM -For IPAddress; $address = $vm.NetworkAdapters[0].IPAddresses[0]
        Test-Connection $address -Quiet; (Test-NetConnection pinged).PingSucceeded
        $null = ping -n 1 $address; $LASTEXITCODE
        $vm | Suspend-VM; Test-Connection $address -Quiet; $vm | Resume-VM
        Disconnect-VMNetworkAdapter pinged; Test-Connection pinged -Quiet""",
    ) == [True, True, 0, False, False]


def test_keys_of_a_script_keep_their_values_on_one_node(ps):
    key = r"HKLM:\SOFTWARE\Contoso\Patch"
    assert answers(
        ps,
        rf"""Test-Path {key}; $null = New-Item {key} -Force
        Set-ItemProperty {key} Step 1; Set-ItemProperty {key} step '2'
        $null = New-ItemProperty {key} Nodes -Value a, b -PropertyType MultiString
        $values = Get-ItemProperty {key}; $values.Step; $values.Nodes; $null -eq $values.Unset
        Remove-ItemProperty {key} Nodes; (Get-Item {key}).Property
        (Get-ChildItem HKLM:\SOFTWARE\Contoso).PSChildName
        $hive = [Microsoft.Win32.RegistryKey]::OpenRemoteBaseKey('LocalMachine', 'node2')
        $null -eq $hive.OpenSubKey('SOFTWARE\Contoso')
        $null = New-Item {key} -Force; (Get-Item {key}).Property.Count
        Remove-Item HKLM:\SOFTWARE\Contoso -Recurse; Test-Path {key}""",
    ) == [False, 2, "a", "b", True, "Step", "Patch", True, 0, False]


def test_key_of_windows_cannot_be_written(ps):
    result = ps.run(r"New-Item HKLM:\SOFTWARE\Policies\Contoso -Force")

    assert [error["code"] for error in result.errors] == ["unsupported"]
    assert "missing" in [gap["kind"] for gap in result.gaps]


def test_mounted_disk_can_be_compacted_and_keeps_its_vm_from_starting(ps):
    disk = rf"{V1}\resting.vhdx"
    assert answers(
        ps,
        f"""$null = New-VM resting 32MB -Path {V1} -NewVHDPath {disk} -NewVHDSizeBytes 4MB
        Mount-VHD {disk} -ReadOnly; Optimize-VHD {disk} -Mode Full; (Get-VHD {disk}).Attached""",
    ) == [True]

    assert "Dismount-VHD" in error_of(ps, "Start-VM resting")[1]
    answers(ps, f"Dismount-VHD {disk}; Start-VM resting")


def test_moves_end_in_the_named_folder_with_their_checkpoints(ps):
    assert answers(
        ps,
        rf"""$vm = New-VM mover 32MB -Path {V1} -NewVHDPath {V1}\mover\os.vhdx -NewVHDSizeBytes 4MB
        function Get-Base {{ ($vm.HardDrives | Get-VHD).ParentPath }}
        $vm | Set-VM -CheckpointType Standard; $vm | Start-VM; $vm | Checkpoint-VM
        $vm | Move-VMStorage -DestinationStoragePath {V2}\Guests\a; Get-Base
        $vm | Move-VM -DestinationHost node2 -IncludeStorage -DestinationStoragePath C:\Guests
        $vm = Get-VM mover -ComputerName node2
        $vm | Get-VMSnapshot | Restore-VMSnapshot -Confirm:$false
        $vm | Get-VMSnapshot | Remove-VMSnapshot; $vm | Start-VM; $vm.HardDrives.Path""",
    ) == [rf"{V2}\Guests\a\Virtual Hard Disks\os.vhdx", r"C:\Guests\Virtual Hard Disks\os.vhdx"]


def test_move_gives_each_disk_the_path_that_is_named(ps):
    assert answers(
        ps,
        rf"""$null = New-VM named 32MB -Path {V1} -NewVHDPath {V1}\named.vhdx -NewVHDSizeBytes 4MB
        $pair = @{{ SourceFilePath = '{V1}\named.vhdx'; DestinationFilePath = '{V2}\b\c.vhdx' }}
        Move-VMStorage named -VirtualMachinePath {V2}\a -Vhds $pair
        Start-VM named; (Get-VMHardDiskDrive named).Path; (Get-VM named).ConfigurationLocation""",
    ) == [rf"{V2}\b\c.vhdx", rf"{V2}\a"]


def test_pause_without_a_drain_moves_no_volume(ps):
    before, after = answers(
        ps,
        """$owner = (Get-ClusterSharedVolume)[0].OwnerNode.Name; $owner
        $null = Suspend-ClusterNode $owner; $null = Resume-ClusterNode $owner
        (Get-ClusterSharedVolume)[0].OwnerNode.Name""",
    )

    assert after == before


def test_documented_differences_are_gaps(ps):
    result = ps.run(
        f"""$vm = New-VM role 8GB -Path {V1}; $null = Add-ClusterVirtualMachineRole -VMName role
        Start-ClusterGroup role -ErrorAction Ignore
        Rename-VM role other; Remove-VM other -Force
        $null = Stop-ClusterResource 'Cluster Name'; $null = Get-ClusterNode -Cluster c1
        $null = Start-ClusterResource 'Cluster Name'"""
    )

    assert [gap["name"] for gap in result.gaps] == [
        "Start-ClusterGroup",
        "Rename-VM",
        "Remove-VM",
        "Cluster Name",
    ]


def gaps_of(ps, script):
    """Return the names of the gaps of a script that must meet no error."""
    result = ps.run(script)
    assert result.errors == []
    return [gap["name"] for gap in result.gaps]


@pytest.mark.parametrize("kind", ["ClusterNode", "ClusterNetwork"])
def test_default_table_is_a_gap_only_as_text(ps, kind):
    assert gaps_of(ps, f"Get-{kind} | Out-String") == [f"{kind} table"]
    assert gaps_of(ps, f"Get-{kind} | Format-Table Name | Out-String") == []
    assert gaps_of(ps, rf"Get-{kind} | Out-File C:\table.txt") == []


def test_witness_moves_with_its_group(ps):
    read = "(Get-ClusterQuorum).QuorumResource.OwnerNode.Name"

    (owner,) = ps.run("(Move-ClusterGroup 'Cluster Group').OwnerNode.Name").output

    assert answers(ps, read) == [owner]
    assert gaps_of(ps, f"(Get-ClusterNode {owner} | Get-ClusterResource).Name") == []


def test_disk_apart_from_its_group_is_a_gap(lab, ps):
    disks = ps.run("(Get-ClusterAvailableDisk | Add-ClusterDisk).Name").output
    ps.run("Move-ClusterGroup 'Available Storage' -Node node1")
    read = f"(Get-ClusterResource '{disks[1]}').OwnerNode.Name"
    assert gaps_of(ps, read) == []

    (row,) = lab.data("list")
    asyncio.run(Client(row["api"]).post(path("disks", disks[1], "owner"), {"to": "node2"}))
    ps.run(f"while ({read} -ne 'node2') {{ Start-Sleep -Milliseconds 50 }}")

    for script in (read, "(Get-ClusterNode node2 | Get-ClusterResource).Name"):
        assert gaps_of(ps, script) == ["ClusterResource.OwnerNode"]
    for disk in disks:
        ps.run(f"Remove-ClusterResource '{disk}' -Force")


def test_running_vm_takes_room_on_its_volume(lab, ps):
    for name in ("one", "two"):
        answers(ps, f"New-VM {name} 140MB -Path {V2}")
        lab.data("vm", "set", name, "--memory-in-use", "140MiB")

    answers(ps, "Start-VM one")

    assert lab.data("csv", "show", "Volume2")["free_bytes"] < (256 - 140) << 20
    assert lab.data("vm", "start", "two", code=1)["error"]["code"] == "no-space"
    answers(ps, "Set-VM two -AutomaticStopAction ShutDown; Start-VM two")
    answers(ps, "Stop-VM one, two -TurnOff; Remove-VM one, two -Force")


def test_update_of_a_saved_vm_is_a_gap(ps):
    answers(ps, f"New-VM old 32MB -Path {V1} -Version 8.0 | Start-VM; Save-VM old")

    assert gaps_of(ps, "Update-VMVersion old -Force -ErrorAction Ignore") == ["Update-VMVersion"]


# These two come last: the first removes all VMs and drains node2, and the second upgrades it.


def test_drains_that_differ_are_gaps(ps):
    gaps_of(ps, REMOVE_ALL_VMS)
    answers(
        ps,
        f"""foreach ($name in 'low', 'pinned') {{
            New-VM $name 32MB -Path {V1} | Start-VM
            $null = Add-ClusterVirtualMachineRole -VMName $name
        }}
        Get-ClusterResource 'Virtual Machine low' | Set-ClusterParameter DefaultMoveType 1""",
    )

    assert gaps_of(
        ps,
        """$node = Suspend-ClusterNode node1 -Drain
        while ($node.DrainStatus -eq 'InProgress') { Start-Sleep -Milliseconds 50 }
        $null = Resume-ClusterNode node1
        Get-ClusterResource 'Virtual Machine pinned' | Set-ClusterOwnerNode -Owners node2
        $null = Suspend-ClusterNode node2 -Drain -ForceDrain -Wait""",
    ) == ["Suspend-ClusterNode -Drain", "Suspend-ClusterNode -ForceDrain"]


def test_core_group_on_the_older_release_is_a_gap(lab, ps):
    lab.data("node", "upgrade", "node2")
    answers(ps, "$null = Resume-ClusterNode node2")

    assert gaps_of(ps, "(Get-ClusterGroup 'Cluster Group').OwnerNode.Name") == [
        "ClusterGroup.OwnerNode"
    ]
