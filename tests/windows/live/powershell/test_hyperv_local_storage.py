"""The Hyper-V module with disks and stored settings on drive C:, in a lab without a SAN."""

import pytest

from tests.support.live.hyperv_module import error_of, quiet
from tests.support.pwsh import needs_pwsh

pytestmark = [pytest.mark.live, needs_pwsh]

TOPOLOGY = """\
name: drives
personality: 2012r2
timing: {delay: 250ms, threshold: 40}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 64MiB}, node2: {memory: 64MiB}}
"""


def test_vm_on_drive_c_is_not_highly_available_and_moves_with_its_storage(ps):
    assert quiet(
        ps,
        r"""$vm = New-VM web 2MB -Path C:\VMs -NewVHDPath C:\VMs\web\web.vhdx -NewVHDSizeBytes 4MB
        Start-VM web; $vm.Path; (Get-VHD C:\VMs\web\web.vhdx).Size
        Test-Path C:\VMs\web\web.vhdx""",
    ) == [r"C:\VMs\web", 4 << 20, True]
    code, message = error_of(ps, "Add-ClusterVirtualMachineRole -VMName web")
    assert code == "local-storage"
    assert r"C:\VMs\web\web.vhdx" in message
    assert "-IncludeStorage" in error_of(ps, "Move-VM web node2")[1]
    assert quiet(
        ps,
        r"""Move-VMStorage web C:\Fast\web; (Get-VMHardDiskDrive web).Path
        Move-VM web node2 -IncludeStorage -DestinationStoragePath C:\There
        $vm = Get-VM web -ComputerName node2; "$($vm.State)"; $vm.HardDrives.Path
        Test-Path C:\Fast\web\web.vhdx, C:\There
        $vm | Save-VM; $vm | Move-VM -DestinationHost node1 -IncludeStorage
        Start-VM web; (Get-VM web).Path""",
    ) == [
        *(r"C:\Fast\web\web.vhdx", "Running", r"C:\There\web\web.vhdx", False, False),
        r"C:\ProgramData\Microsoft\Windows\Hyper-V",
    ]


def test_move_back_waits_until_the_earlier_files_are_gone(ps):
    script = r"""New-VM back 2MB | Move-VMStorage -DestinationStoragePath C:\A
        Move-VMStorage back C:\B; Move-VMStorage back C:\A; (Get-VM back).ConfigurationLocation
        Test-Path "C:\A\Virtual Machines\$((Get-VM back).Id).xml"
        Move-VMStorage back C:\D\back; (Get-VM back).Path"""
    assert quiet(ps, script) == [r"C:\A", True, r"C:\D\back"]


def test_disk_without_a_path_is_in_the_hosts_folder_and_only_on_that_host(ps):
    assert quiet(
        ps,
        """New-VM db 2MB -NewVHDPath db.vhdx -NewVHDSizeBytes 4MB | Start-VM
        (Get-VM db).HardDrives.Path""",
    ) == [r"C:\Users\Public\Documents\Hyper-V\Virtual Hard Disks\db.vhdx"]
    assert error_of(ps, "Get-VHD db.vhdx -ComputerName node2")[0] == "unknown-vhd"


def test_vm_without_disks_stays_free_to_run_on_any_node(ps):
    result = ps.run(r"(New-VM bare 2MB -Path C:\VMs | Add-ClusterVirtualMachineRole).Name")
    assert (result.errors, result.output) == ([], ["bare"])


def test_mounted_disk_is_attached_and_cannot_be_deleted(ps):
    script = r"$null = New-VHD C:\m.vhdx 4MB; Mount-VHD C:\m.vhdx -NoDriveLetter; Get-VHD C:\m.vhdx"
    assert quiet(ps, f"{script} | ForEach-Object Attached") == [True]
    assert "mounted on node node1" in error_of(ps, r"Remove-Item C:\m.vhdx")[1]
    assert error_of(ps, r"Mount-VHD C:\m.vhdx -Passthru")[0] == "not-supported"
    script = r"(Dismount-VHD C:\m.vhdx -Passthru).Attached; Remove-Item C:\m.vhdx"
    assert quiet(ps, script) == [False]


def test_read_only_mount_allows_compacting_and_keeps_the_lock(ps):
    script = r"""$null = New-VHD C:\r.vhdx 4MB; Mount-VHD C:\r.vhdx -ReadOnly -NoDriveLetter
        Optimize-VHD C:\r.vhdx -Mode Full; (Get-VHD C:\r.vhdx).Attached
        Dismount-VHD C:\r.vhdx; Mount-VHD C:\r.vhdx -NoDriveLetter"""
    assert quiet(ps, script) == [True]
    assert error_of(ps, r"Optimize-VHD C:\r.vhdx")[0] == "vhd-mounted"
    quiet(ps, r"Dismount-VHD C:\r.vhdx; Remove-Item C:\r.vhdx")


def test_disk_of_a_vm_can_be_mounted_only_while_the_vm_is_off(ps):
    quiet(ps, r"$null = New-VHD C:\o.vhdx 4MB; New-VM owner 2MB -VHDPath C:\o.vhdx | Start-VM")
    assert "owner" in error_of(ps, r"Mount-VHD C:\o.vhdx -ReadOnly")[1]

    result = ps.run(r"""Stop-VM owner -TurnOff; Mount-VHD C:\o.vhdx -ReadOnly
        Optimize-VHD C:\o.vhdx; Dismount-VHD C:\o.vhdx; Remove-VM owner -Force""")

    assert result.errors == []
    assert result.gaps == []


@pytest.mark.parametrize(("name", "gaps"), [("huge.vhdx", ["New-VHD"]), ("huge.vhd", [])])
def test_refused_size_is_a_gap_only_if_windows_allows_it(ps, name, gaps):
    result = ps.run(rf"New-VHD C:\{name} 4TB -ErrorAction Ignore")

    assert (result.output, [gap["name"] for gap in result.gaps]) == ([], gaps)


def test_silenced_warning_of_a_difference_is_still_a_gap(ps):
    quiet(ps, r"New-VM copied 2MB | Export-VM -Path C:\Out; Remove-VM copied -Force")

    result = ps.run(r"""$WarningPreference = 'SilentlyContinue'
        Restart-Service vmms
        Import-VM C:\Out\copied | Remove-VM -Force""")

    assert (result.errors, result.warnings) == ([], [])
    assert [(gap["line"], gap["name"]) for gap in result.gaps] == [
        (2, "Restart-Service"),
        (3, "Import-VM"),
    ]


def test_disk_is_deleted_while_remove_item_measures_it_in_another_thread(ps):
    script = r"1..8 | % { $null = New-VHD C:\d$_.vhdx 4MB; Remove-Item C:\d$_.vhdx }"
    assert quiet(ps, rf"{script}; Get-VHD C:\d?.vhdx") == []


def test_com_ports_acls_and_isolation_read_back_while_the_vm_runs(ps):
    result = ps.run(r"""$vm = New-VM ports 2MB | Start-VM -Passthru
        Set-VMComPort ports 2 \\.\pipe\x -DebuggerMode On; $vm.ComPort1.Path; $vm.ComPort2.Path
        Get-VMComPort ports 2 | Set-VMComPort -Path $null -Passthru | % { $_.Path; $_.DebuggerMode }
        Set-VMNetworkAdapterIsolation ports -IsolationMode None -AllowUntaggedTraffic $true
        (Get-VMNetworkAdapterIsolation ports).AllowUntaggedTraffic
        Add-VMNetworkAdapterAcl ports -Action Allow -Direction Both -RemoteIPAddress 10.0.0.0/8
        Add-VMNetworkAdapterExtendedAcl ports Allow Inbound -LocalPort 80 -Weight 5 -Stateful $true
        Remove-VMNetworkAdapterAcl ports -Action Allow -Direction Inbound `
            -RemoteIPAddress 10.0.0.0/8
        Get-VMNetworkAdapterAcl ports | % { "$($_.Direction) $($_.RemoteAddress)" }
        Get-VMNetworkAdapterExtendedAcl ports | Remove-VMNetworkAdapterExtendedAcl -Passthru |
            % { $_.LocalPort, $_.RemotePort, $_.Weight, $_.Stateful -join ' ' }
        $vm.NetworkAdapters[0].ExtendedAclList.Count""")
    assert (result.errors, result.output) == (
        [],
        ["", r"\\.\pipe\x", "", "On", True, "Outbound 10.0.0.0/8", "80 ANY 5 True", 0],
    )
    assert result.warnings == []
    script = "Add-VMNetworkAdapterAcl ports -Action Deny -Direction Both -LocalIPAddress x"
    assert error_of(ps, script)[0] == "bad-adapter"


def test_migration_networks_belong_to_their_node(ps):
    assert quiet(
        ps,
        """Add-VMMigrationNetwork 10.0.2.0/24 5; Add-VMMigrationNetwork 10.0.3.1 7
        Set-VMMigrationNetwork 10.0.2.0/24 -NewPriority 9; Set-VMMigrationNetwork 10.0.3.1 10.0.4.1
        Get-VMMigrationNetwork -ComputerName node1, node2 | % { "$($_.Subnet) $($_.Priority)" }
        Get-VMMigrationNetwork | Remove-VMMigrationNetwork; Get-VMMigrationNetwork""",
    ) == ["10.0.4.1 7", "10.0.2.0/24 9"]
    assert error_of(ps, "Add-VMMigrationNetwork 10.0.2.0/33")[0] == "bad-request"


def test_vm_group_loses_a_deleted_vm_and_cannot_contain_itself(ps):
    assert quiet(
        ps,
        """$tier = New-VMGroup tier VMCollectionType; $all = New-VMGroup all Management
        Add-VMGroupMember tier (New-VM a 2MB), (New-VM b 2MB), (New-VM c 2MB)
        Add-VMGroupMember $all -VMGroupMember $tier; Remove-VMGroupMember $tier (Get-VM c)
        Remove-VM b -Force; $null = New-VM b 2MB
        $all.VMGroupMembers.VMMembers.Name; (Get-VM a).Groups.Name
        Remove-VMGroup tier -Force; $all.VMGroupMembers.Count""",
    ) == ["a", "tier", 0]
    assert error_of(ps, "Add-VMGroupMember all -VMGroupMember (Get-VMGroup all)")[0] == "bad-member"
    assert error_of(ps, "New-VMGroup ALL VMCollectionType")[0] == "group-exists"
