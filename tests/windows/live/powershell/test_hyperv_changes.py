"""The cmdlets that change a running VM, compare a VM with a node, and compact a disk."""

import pytest

from tests.support.live.hyperv_module import error_of, quiet
from tests.support.pwsh import needs_pwsh

pytestmark = [pytest.mark.live, needs_pwsh]

TOPOLOGY = """\
name: changes
personality: '2022'
timing: {delay: 250ms, threshold: 40}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 256MiB, switches: [old]}, node2: {memory: 48MiB, switches: [new]}}
"""


def test_running_vm_is_changed_until_it_fits_another_node_and_then_moved(ps):
    assert quiet(
        ps,
        r"""$vm = New-VM web 32MB -Generation 2 -NewVHDPath C:\web.vhdx -NewVHDSizeBytes 8MB
        $data = New-VHD C:\data.vhdx -SizeBytes 8MB; Start-VM $vm
        Add-VMHardDiskDrive $vm -Path $data.Path; Resize-VHD $data.Path 1GB
        Remove-VMHardDiskDrive $vm.HardDrives[0]
        Add-VMNetworkAdapter $vm -Name second -SwitchName old
        Set-VM $vm -MemoryStartupBytes 64MB -NewVMName shop
        $global:report = Compare-VM shop node2 -IncludeStorage
        $report.Incompatibilities | % { "$($_.MessageId) $($_.Source.Name)" }""",
    ) == ["33012 second", "21026 shop"]
    assert error_of(ps, r"Optimize-VHD C:\data.vhdx")[0] == "vm-on"
    assert ps(
        """$report.Incompatibilities[0].Source | Remove-VMNetworkAdapter
        Set-VMMemory shop -StartupBytes 16MB
        (Compare-VM -CompatibilityReport $report).Incompatibilities.Count
        $vm = Move-VM -CompatibilityReport $report -Passthru; "$($vm.ComputerName) $($vm.State)"
        (Get-VHD $vm.HardDrives[0].Path -ComputerName node2).Size"""
    ) == [0, "node2 Running", 1 << 30]


def test_planned_vm_is_corrected_and_imported_without_touching_its_original(ps):
    assert ps(
        r"""$null = New-VMSwitch gone -SwitchType Private
        $box = New-VM box 8MB -Generation 2 -Switch gone -NewVHDPath C:\b.vhdx -NewVHDSizeBytes 8MB
        Export-VM $box C:\Boxes; Remove-VMSwitch gone -Force
        $global:report = Compare-VM -Path C:\Boxes\box -Copy -GenerateNewId
        $report.Incompatibilities.MessageId; @(Get-VM box*).Count"""
    ) == [33012, 1]
    assert error_of(ps, "Import-VM -CompatibilityReport $report")[0] == "no-switch"
    assert error_of(ps, "Start-VM $report.VM")[0] == "not-supported"
    assert ps(
        r"""$planned = $report.VM; $disk = New-VHD C:\own.vhdx -SizeBytes 8MB
        Set-VM -VM $planned -NewVMName clone; Set-VMFirmware -VM $planned -EnableSecureBoot Off
        Set-VMMemory -VM $planned -StartupBytes 12MB
        Get-VMNetworkAdapter -VM $planned | Disconnect-VMNetworkAdapter
        Connect-VMNetworkAdapter -VMNetworkAdapter $planned.NetworkAdapters[0] -SwitchName old
        $planned.HardDrives[0] | Set-VMHardDiskDrive -Path $disk.Path
        (Compare-VM -CompatibilityReport $report).Incompatibilities.Length
        $clone = Import-VM -CompatibilityReport $report; Start-VM $planned
        foreach ($vm in $clone, (Get-VM box)) {
            $vm.Name, $vm.State, ($vm.MemoryStartup / 1MB), $vm.NetworkAdapters.SwitchName,
                (Get-VMFirmware $vm).SecureBoot, $vm.HardDrives.Path -join ' '
        }"""
    ) == [0, r"clone Running 12 old Off C:\own.vhdx", r"box Off 8 gone On C:\b.vhdx"]


def test_compacted_disk_is_smaller_and_keeps_its_identity(ps):
    assert quiet(
        ps,
        r"""$null = New-VHD C:\shrunk.vhdx -SizeBytes 500GB; Resize-VHD C:\shrunk.vhdx 8MB
        $size, $id = Get-VHD C:\shrunk.vhdx | % { $_.FileSize, $_.DiskIdentifier }
        $after = Optimize-VHD C:\shrunk.vhdx -Mode Full -Passthru
        $after.FileSize -lt $size; $after.DiskIdentifier -eq $id""",
    ) == [True, True]


STATE = """Get-VM | % { $_.Name, $_.Notes, @(Get-VMScsiController $_).Count, $_.HardDrives.Path }
    [Hvlab.Api]::Lab.Get([Runtime.CompilerServices.FormattableStringFactory]::Create('/vhds')) |
        % { "$($_['full_path'])" }
    Get-VMHost | % { $_.NumaSpanningEnabled, $_.MacAddressMinimum, $_.VirtualMachinePath }
    Get-ClusterResourceType 'Virtual Machine' | Get-ClusterParameter | % Value"""


@pytest.fixture(scope="module")
def with_vms(ps):
    ps(r"""$null = New-VM first 4MB -NewVHDPath C:\first.vhdx -NewVHDSizeBytes 8MB
        $null = New-VM second 4MB""")
    return ps


@pytest.mark.parametrize(
    ("script", "code"),
    [
        (r"Convert-VHD C:\first.vhdx C:\copy.vhdx -DeleteSource", "vhd-attached"),
        ("Set-VM first -Notes changed -NewVMName second", "vm-exists"),
        ("Set-VM first -MemoryStartupBytes 1TB -NewVMName third", "too-large"),
        ("Set-VMHost -NumaSpanningEnabled $false -MacAddressMinimum 00155DFFFFFF", "bad-mac"),
        (
            "Set-VMHost -NumaSpanningEnabled 0 -VirtualMachineMigrationPerformanceOption SMB",
            "not-emulated",
        ),
        (r"Set-VMHost -NumaSpanningEnabled 0 -VirtualMachinePath C:\$('x' * 5000)", "bad-request"),
        (r"New-VM third 4MB -NewVHDPath C:\first.vhdx -NewVHDSizeBytes 8MB", "file-exists"),
        (r"New-VM first 4MB -NewVHDPath C:\first.vhdx -NewVHDSizeBytes 8MB", "vm-exists"),
        (r"Add-VMHardDiskDrive second SCSI 3 -Path C:\first.vhdx", "vhd-attached"),
        (
            """Get-ClusterResourceType 'Virtual Machine' | Set-ClusterParameter -Multiple @{
                MoveTypeThreshold = 1000; MigrationNetworkOrder = 'unknown' }""",
            "unknown-network",
        ),
    ],
)
def test_cmdlet_with_one_refused_parameter_changes_nothing(with_vms, script, code):
    before = with_vms(STATE)
    assert error_of(with_vms, script)[0] == code
    assert with_vms(STATE) == before


def test_cmdlet_that_fails_half_way_says_what_it_has_changed(ps):
    """Whether a VM can start again is known only when it is off."""
    ps("New-VM halfway 4MB | Start-VM; $null = Suspend-ClusterNode node1")
    try:
        code, message = error_of(ps, "Restart-VM halfway -Force")
        [in_job] = ps("""$null = Resume-ClusterNode node1; Start-VM halfway
            $null = Suspend-ClusterNode node1
            (Restart-VM halfway -Force -AsJob | Wait-Job).Error.Exception.Code""")
    finally:
        ps("$null = Resume-ClusterNode node1")
    assert code == "partly-done"
    assert "VM halfway was turned off" in message
    assert "node1" in message
    assert in_job == "partly-done"


def test_conversion_and_import_wait_until_earlier_files_are_gone(ps):
    assert ps(
        r"""$base = New-VHD C:\base.vhdx -SizeBytes 8MB
        $null = New-VHD C:\reused.vhdx -ParentPath $base.Path; Merge-VHD C:\reused.vhdx
        (Convert-VHD $base.Path C:\reused.vhdx -Passthru).Path
        $back = New-VM back 4MB -Path C:\Back -VHDPath $base.Path
        Export-VM $back C:\Exports; Remove-VM $back -Force
        (Import-VM C:\Exports\back -Copy -VirtualMachinePath C:\Back).Name"""
    ) == [r"C:\reused.vhdx", "back"]


def test_what_only_a_strict_lab_follows_keeps_its_result_and_is_a_gap(ps):
    result = ps.run(r"""
        (Get-Cluster).CsvBalancer
        (Get-ClusterResource 'Cluster IP Address').RestartAction
        $vm = New-VM lenient 2MB -NewVHDPath C:\VMs\lenient.vhdx -NewVHDSizeBytes 4MB
        ($vm.HardDrives | Get-VHD).PhysicalSectorSize
        $vm | Start-VM
        $vm | Set-VM -AutomaticStopAction ShutDown""")

    assert result.errors == []
    assert result.output == [0, 0, 512]
    assert {gap["name"]: gap["kind"] for gap in result.gaps if gap["name"] != "New-VM"} == {
        "Cluster.CsvBalancer": "default",
        "ClusterResource.RestartAction": "default",
        "VirtualHardDisk.PhysicalSectorSize": "default",
        "-AutomaticStopAction": "not-on-windows",
    }


@pytest.mark.parametrize(
    "call",
    [
        "Set-VMProcessor plain -RelativeWeight 200",
        "Set-VMNetworkAdapter plain -DhcpGuard On",
        "Add-VMNetworkAdapterAcl plain -Action Deny -Direction Both -RemoteIPAddress 10.0.0.1",
    ],
)
def test_value_that_is_not_emulated_fails_and_is_a_gap(ps, call):
    ps("if (-not (Get-VM plain*)) { $null = New-VM plain 2MB }")

    result = ps.run(call)

    assert [error["code"] for error in result.errors] == ["not-emulated"]
    assert [gap["kind"] for gap in result.gaps] == ["missing"]


@pytest.mark.parametrize(("capture", "state"), [("Saved", "Saved"), ("CrashConsistent", "Off")])
def test_export_of_a_running_vm_holds_what_capture_live_state_says(ps, capture, state):
    assert ps(
        rf"""$vm = New-VM live{capture} 2MB | Start-VM -Passthru
        $vm | Set-VM -CheckpointType {"Production" if state == "Saved" else "Standard"}
        $vm | Export-VM -Path C:\exports -CaptureLiveState Capture{capture}State
        $vm | Stop-VM -TurnOff; $vm | Remove-VM -Force
        "$((Import-VM C:\exports\live{capture} -Copy).State)" """
    ) == [state]


def test_data_consistent_export_needs_production_checkpoints(ps):
    ps("New-VM standard 2MB | Start-VM -Passthru | Set-VM -CheckpointType Standard")

    script = r"Export-VM standard C:\exports -CaptureLiveState CaptureDataConsistentState"

    assert error_of(ps, script)[0] == "not-supported"
