"""The PowerShell module Hyper-V, against one lab. Each test uses VMs of its own."""

import pytest

from tests.support.live.hyperv_module import V1, V2, error_of, quiet
from tests.support.needs import needs_linux_guest
from tests.support.pwsh import needs_pwsh

pytestmark = [pytest.mark.live, needs_pwsh]

TOPOLOGY = """\
name: hyperv
personality: 2012r2
timing: {delay: 250ms, threshold: 40}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes:
  node1: {memory: 128MiB, switches: [external]}
  node2: {memory: 128MiB, switches: [external]}
coordinator: {networks: [management]}
san:
  luns: [{name: data1, size: 64MiB, use: volume}, {name: data2, size: 64MiB, use: volume}]
vms:
  vm1: {memory: 4MiB, node: node1}
  vm2: {memory: 2MiB, node: node2, workload: "uniform:rate=10KB/s"}
"""


def test_get_vm_lists_the_vms_of_the_named_nodes(ps):
    assert quiet(ps, "(Get-VM).Name") == ["vm1"]
    assert quiet(ps, "(Get-VM v* -ComputerName (Get-ClusterNode)).ComputerName") == [
        "node1",
        "node2",
    ]
    assert quiet(ps, "(Get-VM -ClusterObject (Get-ClusterGroup vm1, vm2)).Name") == ["vm1", "vm2"]
    assert quiet(
        ps,
        """$vm = 'VM1' | Get-VM
        $vm.GetType().FullName; [int]$vm.State; $vm.MemoryAssigned; $vm.IsClustered; $vm.Status
        $vm.Uptime -gt [TimeSpan]::Zero; $vm.CreationTime -lt (Get-Date)
        (Get-VM -Id $vm.VMId).Name; ($vm | Get-ClusterGroup | Get-VM) -eq $vm
        (Get-ClusterResource 'Virtual Machine vm2' | Get-VM).Name""",
    ) == [
        *("Microsoft.HyperV.PowerShell.VirtualMachine", 2, 4 << 20, True, "Operating normally"),
        *(True, True, "vm1", True, "vm2"),
    ]


def test_default_tables_have_the_columns_of_windows_and_do_not_warn(ps):
    (text,) = quiet(
        ps,
        """$vms = Get-VM -ComputerName node1, node2
        $vms, ($vms | Get-VMMemory), ($vms | Get-VMProcessor), ($vms | Get-VMNetworkAdapter),
            (Get-VMHost), (Get-VMSwitch) | ForEach-Object { $_ | Out-String -Width 200 } |
            Join-String""",
    )
    header, _, first, *_ = text.strip().splitlines()
    columns = ["Name", "State", "CPUUsage(%)", "MemoryAssigned(M)", "Uptime", "Status", "Version"]
    assert header.split() == columns
    assert first.split()[:4] == ["vm1", "Running", "0", "4"]
    assert all(word in text for word in ("Startup(M)", "MemoryCapacity(M)", "External"))


def test_unknown_names_are_errors_with_a_hint(ps):
    assert "vm1" in error_of(ps, "Get-VM vn1")[1]
    assert "-ComputerName node2" in error_of(ps, "Start-VM vm2")[1]
    assert error_of(ps, "Get-VM -ComputerName nod2")[0] == "unknown-node"
    assert error_of(ps, "Get-ClusterGroup 'Cluster Group' | Get-VM")[0] == "not-a-vm"
    assert error_of(ps, "Get-VM '../nodes#$y\"'")[0] == "unknown-vm"
    assert error_of(ps, "New-VM '..' 1MB")[0] == "bad-name"
    assert error_of(ps, rf"Get-VHD {V1}\none.vhd")[0] == "unknown-vhd"
    code, message = error_of(ps, "Get-VM vm1 | Enable-VMTPM -Passthru")[:2]
    assert code == "not-supported"
    assert "shielding" in message
    assert quiet(ps, "Get-VM none*") == []


@pytest.mark.parametrize(
    ("script", "name"),
    [
        ("(Get-VMHost).FibreChannelWwnn", "FibreChannelWwnn"),
        ("Get-VMHost node2 | Select-Object FibreChannelWwnn", "FibreChannelWwnn"),
        ("Set-VMProcessor vm1 -ResourcePoolName Gold", "ResourcePoolName"),
        ("Get-VM vm1 | Set-VMFirmware -EnableSecureBoot Off", "firmware"),
        ("Start-VM vm1", "already"),
    ],
)
def test_unmodelled_feature_warns(ps, script, name):
    result = ps.run(script)
    (warning,) = result.warnings
    assert result.errors == []
    assert name in warning


def test_what_if_changes_nothing(ps):
    (writes,) = quiet(ps, "[Hvlab.Api]::WriteCount")
    ps(rf"""$WhatIfPreference = $true
        New-VM x 1MB; Stop-VM vm1; Save-VM vm1; Restart-VM vm1; Remove-VM vm1; Rename-VM vm1 x
        Move-VM vm1 node2; Move-VMStorage vm1 {V2}; Export-VM vm1 C:\Temp; New-VHD {V1}\x.vhd 1MB
        Set-VM vm1 -Notes x; Set-VMMemory vm1 -StartupBytes 1MB; Set-VMProcessor vm1 -Count 2
        Add-VMHardDiskDrive vm1 -Path {V1}\x.vhd; Connect-VMNetworkAdapter vm1 -SwitchName external
        Add-VMNetworkAdapter vm1; Remove-VMNetworkAdapter vm1; Rename-VMNetworkAdapter vm1 * x
        Set-VMNetworkAdapterVlan vm1 -Access -VlanId 7; Set-VMNetworkAdapter vm1 -VmqWeight 0
        New-VMSwitch x -SwitchType Private; Rename-VMSwitch external x; Remove-VMSwitch external
        Set-VMHost -VirtualMachinePath {V1}""")
    assert quiet(ps, "[Hvlab.Api]::WriteCount") == [writes]


@needs_linux_guest
def test_linux_guest_of_new_vm_survives_export_and_import(ps):
    script = r"""
        $null = New-VM tux 64MB -Guest linux -KernelPath '/boot/my kernel' -KernelArguments debug
        Export-VM tux C:\Temp\first; Remove-VM tux -Force
        Import-VM C:\Temp\first\tux -Copy | Export-VM -Path C:\Temp\second; Remove-VM tux -Force
        $guest = (Get-Content C:\Temp\second\tux\tux.json | ConvertFrom-Json).guest
        $guest.kernel; $guest.append; $guest.boot"""

    assert quiet(ps, script) == ["/boot/my kernel", "debug", "kernel"]
    assert error_of(ps, "New-VM tux 64MB -KernelPath /boot/kernel")[0] == "bad-guest"


def test_new_vm_is_configured_clustered_and_migrated(ps):
    assert quiet(
        ps,
        rf"""$global:web = New-VM 'Web 01' 2MB -Path {V1} -NewVHDSizeBytes 1MB `
            -NewVHDPath '{V1}\Web 01\Virtual Hard Disks\os.vhdx'
        "$($web.State)"; $web.IsClustered; $id = $web.Id
        $web | Set-VM -MemoryStartupBytes 3MB -Notes '<b>$x</b>' -NewVMName shop
        $web | Get-VMProcessor | Set-VMProcessor -CompatibilityForMigrationEnabled $true
        $web | Get-VMNetworkAdapter | Connect-VMNetworkAdapter -SwitchName external
        $web.Name; (Get-VMMemory shop).Startup; $web.Notes; $web.Path; (Get-VM shop).Id -eq $id
        (Get-VMProcessor shop).CompatibilityForMigrationEnabled; $web.NetworkAdapters.SwitchName""",
    ) == ["Off", False, "shop", 3 << 20, "<b>$x</b>", rf"{V1}\Web 01", True, True, "external"]

    assert quiet(
        ps,
        """($web | Move-VM -DestinationHost node2 -Passthru).ComputerName
        $null = Start-VM $web -AsJob | Wait-Job; "$($web.State)"
        Move-VM shop node1 -ComputerName node2; $web.ComputerName
        $null = $web | Add-ClusterVirtualMachineRole; $web.IsClustered""",
    ) == ["node2", "Running", "node1", True]
    assert error_of(ps, "Set-VMMemory shop -StartupBytes 4MB")[0] == "vm-on"
    assert error_of(ps, "Remove-VM shop -Force")[0] == "vm-on"

    (vhd,) = quiet(ps, f"Move-VMStorage shop {V2}; $web | Get-VMHardDiskDrive | Get-VHD")
    assert (vhd["Path"], vhd["Size"]) == (rf"{V2}\Web 01\Virtual Hard Disks\os.vhdx", 1 << 20)
    assert (vhd["VhdType"], vhd["Attached"]) == ("Dynamic", True)


def test_disks_outlive_their_vm(ps):
    assert quiet(
        ps,
        rf"""$vm = New-VM data 1MB -Path {V1} -VHDPath (New-VHD {V1}\a.vhd 1MB -Fixed).Path
        'b', 'c' | ForEach-Object {{
            $vhd = New-VHD "c:/clusterstorage/volume1/$_.vhd" 1MB
            Add-VMHardDiskDrive data SCSI -Path $vhd.Path
        }}
        (Get-VMHardDiskDrive data SCSI).ControllerLocation
        Get-VMHardDiskDrive data SCSI | Remove-VMHardDiskDrive
        ($vm | Select-Object VMId | Get-VHD).Path
        Remove-VM data -Force; $vm.IsDeleted; (Get-VHD {V1}\?.vhd).Count""",
    ) == [0, 1, rf"{V1}\a.vhd", True, 3]
    code, _ = error_of(ps, rf"New-VM data2 1MB -NewVHDPath {V1}\a.vhd -NewVHDSizeBytes 1MB")
    assert (code, quiet(ps, "Get-VM data*")) == ("file-exists", [])
    assert error_of(ps, r"New-VHD D:\a.vhd 1MB")[0] == "bad-path"
    assert error_of(ps, rf"New-VHD {V1}\big.vhd 40GB -Fixed")[0] == "no-space"


def test_local_vm_is_saved_exported_and_imported_to_the_default_path(ps):
    assert quiet(ps, "(New-VM local 1MB | Start-VM -Passthru | Save-VM -Passthru).State") == [
        "Saved"
    ]
    assert error_of(ps, "Add-ClusterVirtualMachineRole -VMName local")[0] == "local-storage"
    assert quiet(
        ps,
        rf"""Export-VM local C:\Temp; Remove-VM local -Force
        Set-VMHost -VirtualMachinePath {V2}; (Get-VMHost node1, node2).VirtualMachinePath
        $vm = Import-VM C:\Temp\local\local.json -Copy
        "$($vm.State)"; $vm.Path; ($vm | Start-VM -Passthru | Stop-VM -Passthru).State""",
    ) == [V2, r"C:\ProgramData\Microsoft\Windows\Hyper-V", "Saved", rf"{V2}\local", "Off"]
    assert error_of(ps, r"Import-VM C:\Temp\local -Copy")[0] == "vm-exists"
    assert error_of(ps, r"Import-VM C:\Temp -Copy")[0] == "bad-path"
    quiet(ps, r"$global:manifest = Get-Content -Raw C:\Temp\local\local.json")
    for old, new, cause in (
        ('"saved"', '"lost"', "'saved'"),
        ('"disks": []', '"disks": null', "'disks'"),
        ('"seed"', '"seed": 1, "seed"', "seed"),
        ('"disks": []', '"disks": ' + "[" * 40 + "]" * 40, "32"),
    ):
        quiet(ps, rf"Set-Content C:\Temp\local\local.json $manifest.Replace('{old}', '{new}')")
        code, message = error_of(ps, r"Import-VM C:\Temp\local -Copy")
        assert code == "bad-path", message
        assert cause in message


def test_migration_settings_belong_to_their_host(ps):
    assert quiet(
        ps,
        """Set-VMHost -MaximumVirtualMachineMigrations 3 `
            -VirtualMachineMigrationPerformanceOption TCPIP
        Get-VMHost node1, node2 | % {
            "$($_.MaximumVirtualMachineMigrations) $($_.VirtualMachineMigrationPerformanceOption)" }
        (Get-Cluster).MigrationsPerNode = 4; (Get-VMHost).MaximumVirtualMachineMigrations""",
    ) == ["3 TCPIP", "2 Compression", 4]
    assert error_of(ps, "Set-VMHost -MaximumVirtualMachineMigrations 17")[0] == "out-of-range"


def test_move_types_and_drain_on_shutdown_can_be_set(ps):
    assert quiet(
        ps,
        """$type = Get-ClusterResourceType 'Virtual Machine'
        $type | Set-ClusterParameter MoveTypeThreshold 3001
        ($type | Get-ClusterParameter MoveTypeThreshold).Value
        $type | Set-ClusterParameter MoveTypeThreshold -Delete
        ($type | Get-ClusterParameter MoveTypeThreshold).Value
        $vm = @(Get-ClusterResource | ? ResourceType -eq 'Virtual Machine')[0]
        $vm | Set-ClusterParameter DefaultMoveType 4; ($vm | Get-ClusterParameter DefaultM*).Value
        $vm | Set-ClusterParameter DefaultMoveType -Delete
        ($vm | Get-ClusterParameter DefaultMoveType).Value
        (Get-Cluster).DrainOnShutdown; (Get-Cluster).DrainOnShutdown = 0
        (Get-Cluster).DrainOnShutdown""",
    ) == [3001, 1000, 4, 2**32 - 1, 1, 0]


def test_cmdlet_has_its_help(ps):
    assert "not clustered" in ps.one("(Get-Help New-VM).Synopsis")


def test_adapters_and_switches_block_and_repair_a_migration(ps):
    assert quiet(
        ps,
        rf"""$null = New-VMSwitch back -SwitchType Internal | Rename-VMSwitch -NewName backup
        $vm = New-VM wired 1MB -Path {V1}; $null = Add-ClusterVirtualMachineRole wired
        $global:nic = Add-VMNetworkAdapter wired -Name second -SwitchName backup -Passthru
        $nic | Set-VMNetworkAdapter -StaticMacAddress 00-15-5d-01-02-03 -MacAddressSpoofing On
        Set-VMHost -MacAddressMinimum 00155DAA0000 -MacAddressMaximum 00155DAA00FF
        Start-VM wired; $vm.NetworkAdapters[0].MacAddress.Substring(0, 10); $nic.MacAddress
        $nic | Set-VMNetworkAdapterVlan -Trunk -NativeVlanId 1 -AllowedVlanIdList 5-6,9
        (Get-VMNetworkAdapterVlan wired -VMNetworkAdapterName second).AllowedVlanIdList""",
    ) == ["00155DAA00", "00155D010203", 5, 6, 9]
    assert error_of(ps, "Move-VM wired node2")[0] == "no-switch"
    assert error_of(ps, "Remove-VMSwitch backup -Force")[0] == "switch-in-use"

    assert quiet(
        ps,
        """$switch = (Get-NetAdapter)[0] | New-VMSwitch backup -ComputerName node2
        Move-VM wired node2; $nic.ComputerName; Remove-VMSwitch backup -Force
        $nic | Disconnect-VMNetworkAdapter; $switch | Remove-VMSwitch -Force
        $vm = Get-VM wired -ComputerName node2; Stop-VM $vm -TurnOff
        $vm | Get-VMNetworkAdapter | Remove-VMNetworkAdapter; $vm.NetworkAdapters.Count
        Remove-ClusterGroup wired -RemoveResources -Force; Remove-VM $vm -Force""",
    ) == ["node2", 0]


# ---- virtual disks as files

IN_USE = "being used by another process"


def test_file_commands_copy_move_and_delete_disks(ps):
    assert quiet(
        ps,
        rf"""mkdir C:\Files, {V2}\files | Out-Null
        $id = (New-VHD C:\Files\gold.vhdx 1GB).DiskIdentifier
        Copy-Item C:\Files\gold.vhdx {V2}\files; Rename-Item {V2}\files\gold.vhdx a.vhdx
        [IO.File]::Copy('{V2}\files\A.VHDX', 'C:\Files\b.vhdx')
        [IO.File]::Move('C:\Files\b.vhdx', '{V2}\files\b.vhdx')
        'text' > {V2}\files\note.txt; Move-Item {V2}\files C:\Files\moved
        Test-Path {V2}\files; (Get-ChildItem C:\Files\moved).Name
        $copy = Get-VHD C:\Files\moved\b.vhdx
        $copy.DiskIdentifier -eq $id; (Get-Item $copy.Path).Length -eq $copy.FileSize
        New-VHD C:\Files\small.vhdx 1MB | Out-Null
        Copy-Item C:\Files\small.vhdx $copy.Path; (Get-VHD $copy.Path).Size
        [IO.File]::Delete('C:\Files\small.vhdx'); Remove-Item C:\Files\moved -Recurse
        (Get-VHD C:\Files\*).Path""",
    ) == [False, "a.vhdx", "b.vhdx", "note.txt", True, True, 1 << 20, r"C:\Files\gold.vhdx"]


def test_export_finds_its_folder_in_any_case_and_follows_no_link_off_the_drive(ps, tmp_path):
    quiet(ps, rf"New-VM sent 1MB; New-Item C:\Temp\out -Type SymbolicLink -Target '{tmp_path}'")

    assert error_of(ps, r"Export-VM sent C:\Temp\out")[0] == "bad-path"
    assert not list(tmp_path.iterdir())
    assert quiet(
        ps, r"Export-VM sent c:\..\TEMP; Remove-VM sent -Force; Test-Path C:\Temp\sent\sent.json"
    ) == [True]


def test_a_disk_that_is_needed_survives_every_file_command(ps, tmp_path):
    folder = rf"{V2}\clone"
    quiet(
        ps,
        rf"""New-VHD {V2}\bases\base.vhd 1MB; New-VHD {V2}\spare.vhd 1MB
        New-VHD {folder}\own.vhd -ParentPath {V2}\bases\base.vhd
        New-VM clone 1MB -Path {V2} -VHDPath {folder}\own.vhd | Start-VM""",
    )

    def check_refused(*commands):
        for command in commands:
            assert IN_USE in ps.run(command).errors[0]["message"], command

    taking = (
        rf"Remove-Item {folder} -Recurse -Force",
        rf"[IO.Directory]::Delete('{folder}', $true)",
        rf"Move-Item {folder} {V2}\away",
        rf"Move-Item {folder}\own.vhd {V2}\away.vhd -Force",
        rf"Copy-Item {V2}\spare.vhd {folder}\own.vhd -Force",
        rf"Copy-Item {folder}\own.vhd {V2}\away.vhd",
    )
    check_refused(*taking, rf"Remove-Item {V2}\bases -Recurse", rf"Rename-Item {V2}\bases b")
    quiet(ps, "Stop-VM clone -TurnOff; Checkpoint-VM clone")
    check_refused(*taking)
    check_refused(rf"Move-Item {folder}\own.vhd {V2}\spare.vhd -Force")
    for command in (
        rf"Set-Content {V2}\spare.vhd x",
        rf"Rename-Item {V2}\spare.vhd spare.bak",
        rf"Move-Item {V2}\spare.vhd '{tmp_path}'",
    ):
        assert "spare." in error_of(ps, command)[1]

    assert quiet(
        ps,
        rf"""(Get-ChildItem {V2} -Recurse -Filter *.vhd).Name | Sort-Object
        (Start-VM clone -Passthru | Stop-VM -TurnOff -Passthru).State""",
    ) == ["base.vhd", "own.vhd", "spare.vhd", "Off"]


def test_a_vm_that_is_off_loses_its_deleted_disk_and_takes_a_new_one(ps):
    disk = r"C:\Files\reset\reset.vhd"
    quiet(ps, rf"New-VM reset 1MB -Path C:\Files -NewVHDPath {disk} -NewVHDSizeBytes 1MB")

    assert quiet(ps, f"Remove-Item {disk}; Test-Path {disk}") == [False]
    assert error_of(ps, "Start-VM reset")[0] == "disk-missing"
    assert quiet(
        ps,
        rf"""New-VHD {disk} 2MB | Out-Null; Rename-Item {disk} other.vhd
        Get-VMHardDiskDrive reset | Set-VMHardDiskDrive -Path C:\Files\reset\other.vhd
        (Start-VM reset -Passthru | Stop-VM -TurnOff -Passthru).State
        Remove-VM reset -Force; Remove-Item C:\Files\reset -Recurse; Test-Path C:\Files\reset""",
    ) == ["Off", False]


def test_a_vm_and_its_export_have_the_layout_of_windows(ps):
    vm_id, checkpoint, own, exported = quiet(
        ps,
        rf"""$vm = New-VM laid 1MB -Path {V2} -NewVHDPath {V2}\laid\os.vhd -NewVHDSizeBytes 1MB
        $vm.Id; (Checkpoint-VM laid -Passthru).Id; Export-VM laid C:\Files
        foreach ($folder in $vm.Path, 'C:\Files\laid') {{
            , @((Get-ChildItem $folder -Recurse -File).FullName.Replace("$folder\", ''))
        }}""",
    )

    files = {rf"Virtual Machines\{vm_id.upper()}.xml", rf"Snapshots\{checkpoint.upper()}.xml"}
    assert set(own) == {*files, "os.vhd"}
    assert set(exported) >= {*files, r"Virtual Hard Disks\os.vhd", "disk1.vhd", "laid.json"}
    assert quiet(
        ps,
        rf"""Copy-Item 'C:\Files\laid\Virtual Hard Disks\os.vhd' {V2}\second.vhd
        (New-VM second 1MB -Path {V2} -VHDPath {V2}\second.vhd | Get-VHD -VMId {{ $_.Id }}).Size
        $file = Get-ChildItem 'C:\Files\laid\Virtual Machines\*.xml'
        ([xml](Get-Content $file)).configuration.properties.name.InnerText
        Rename-VM laid first; (Import-VM $file.FullName -Copy -VirtualMachinePath C:\VMs).Name""",
    ) == [1 << 20, "laid", "laid"]


def test_running_vm_is_exported_with_its_memory_and_keeps_running(ps):
    quiet(
        ps,
        rf"""$null = New-VM live 1MB -Path {V1} -NewVHDPath {V1}\live\os.vhd -NewVHDSizeBytes 1MB
        Start-VM live; Export-VM live C:\Temp""",
    )
    assert "export" in error_of(ps, r"Export-VM live C:\Temp -AsJob | Receive-Job -Wait")[1]

    assert quiet(
        ps,
        r"""(Get-VM live).State; Get-VMSnapshot live; Get-VM live | Get-VMFibreChannelHba
        Test-Path 'C:\Temp\live\Virtual Hard Disks\os.vhd'
        Stop-VM live -TurnOff; Remove-VM live -Force
        ($copy = Import-VM C:\Temp\live -Copy -VirtualMachinePath C:\VMs).State
        ($copy | Start-VM -Passthru | Stop-VM -TurnOff -Passthru).State
        $copy | Remove-VM -Force""",
    ) == ["Running", True, "Saved", "Off"]


def test_the_files_of_a_script_take_the_space_of_their_volume(ps):
    free = "(Get-ClusterSharedVolume)[1].SharedVolumeInfo.Partition.FreeSpace"
    write = rf"[IO.File]::WriteAllBytes('{V2}\a.bin', [byte[]]::new(32MB))"
    before, after = quiet(ps, f"{free}; {write}; {free}")

    assert before - after >= 32 << 20
    assert error_of(ps, rf"New-VHD {V2}\late.vhd 32MB -Fixed")[0] == "no-space"
    assert "not enough space" in error_of(ps, rf"Copy-Item {V2}\a.bin {V2}\b.bin")[1]
    assert quiet(ps, rf"Remove-Item {V2}\a.bin; {free}")[0] - after >= 32 << 20


def test_critical_error_action_pause_is_ignored_with_a_warning_before_2016(ps):
    output = quiet(
        ps,
        """$vm = New-VM fragile 1MB -NoVHD
        "$($vm | Set-VM -AutomaticCriticalErrorAction Pause 3>&1)" -match '2016 or later'
        "$($vm.AutomaticCriticalErrorAction)"; $vm | Remove-VM -Force""",
    )

    assert output == [True, "None"]
