"""A node as a host: its load, virtual adapters, shares, further drives and own event logs."""

import pytest

from tests.support.pwsh import PowerShell, needs_pwsh

pytestmark = needs_pwsh

TOPOLOGY = """\
name: c1
personality: 2022
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
nodes:
  node1: {memory: 128MiB, switches: [lan], drives: [D]}
  node2: {memory: 128MiB, switches: [lan]}
vms:
  busy: {memory: 4MiB, node: node1, workload: idle, switch: lan, processor_demand: 50,
    network_demand: 1000}
"""


@pytest.fixture(scope="module")
def ps(lab):
    drives = lab.home.folder("c1") / "drives"
    with PowerShell(lab.api, default_node="node1", drives=drives, environ=lab.env) as ps:
        yield ps


def codes(result):
    return [error["code"] for error in result.errors]


def test_load_of_a_node_is_that_of_its_vms(ps):
    def sample(counter):
        return ps(f"(Get-Counter '{counter}' -cn node1, node2).CounterSamples.CookedValue")

    percent = 50 / ps.one("[Environment]::ProcessorCount")

    assert sample(r"\Processor(_Total)\% Processor Time") == pytest.approx([percent, 0])
    assert sample(r"\Network Interface(*)\Bytes Total/sec") == [1000, 0]
    assert ps("(gcim Win32_Processor -cn node1, node2).LoadPercentage") == [round(percent), 0]


def test_event_is_read_back_on_its_own_node_only(ps):
    output = ps("""
        [Diagnostics.EventLog]::SourceExists('Nightly')
        New-EventLog Application Nightly -ComputerName node1, node2
        Write-EventLog Application nightly 77 Warning first
        [Diagnostics.EventLog]::WriteEntry('Nightly', 'second', 'Error', 78)
        Get-EventLog Application -Source Nightly | % { "$($_.EntryType) $($_.Message)" }
        (Get-WinEvent @{LogName = 'Application'; Level = 3}).Id
        Get-EventLog Application -ComputerName node2
    """)
    refused = ps.run("New-EventLog Own Nightly; Write-EventLog System Nightly 1 -Message text")

    assert output == [False, "Error second", "Warning first", 77]
    assert codes(refused) == ["source-exists", "unknown-source"]


def test_own_log_is_removed_with_its_events(ps):
    assert ps("""
        New-EventLog Backup Job; Write-EventLog Backup Job 1 -Message text
        (Get-EventLog -List | ? Log -eq Backup).Entries.Count
        Remove-EventLog Backup; New-EventLog Backup Job; Get-EventLog Backup
    """) == [1]


def test_share_of_a_further_drive_is_reached_from_another_node_until_it_is_removed(ps):
    assert ps(r"""
        $null = New-Item D:\Out\note.txt -Value text -Force; $null = New-SmbShare out D:\Out
        Enter-PSSession node2; Test-Path D:\; Get-Content \\node1\out\note.txt; Exit-PSSession
        Remove-SmbShare out -Force; Test-Path \\node1\out\note.txt; Test-Path D:\Out
        (Get-Volume).DriveLetter -join ''
    """) == [False, "text", False, True, "CD"]


def test_virtual_disk_on_a_share_is_the_disk_itself(ps):
    assert ps(r"""
        $null = New-VHD C:\Temp\base.vhdx 8MB -ComputerName node2
        Copy-Item \\node2\c$\Temp\base.vhdx \\node2\c$\Temp\second.vhdx
        Remove-Item \\node2\c$\Temp\base.vhdx
        (Get-VHD C:\Temp\*.vhdx -ComputerName node2).Path
    """) == [r"C:\Temp\second.vhdx"]
    assert ps.run(r"Copy-Item \\node2\c$\Temp\second.vhdx C:\Temp").errors
    assert ps(r"Test-Path C:\Temp\second.vhdx") == [False]


def test_catalogue_gives_services_defaults_and_absent_commands(ps):
    assert ps("(Get-Service vmcompute).Status") == ["Running"]
    assert ps("(gcim Win32_OperatingSystem).InstallDate.Year") == [2020]
    assert "Get-NetRoute" in ps.run("try { Get-NetRoute } catch { }").warnings[0]


def test_no_command_of_the_node_is_listed_as_absent(ps):
    assert not ps("""
        (Get-Command -Module HvlabNode, CimCmdlets, ServerManager).Name |
            Where-Object { [Hvlab.Catalogue]::Find('host', 'command', $_) }
    """)


def test_metered_vm_reports_its_load_and_memory(ps):
    assert codes(ps.run("Measure-VM busy")) == ["not-metered"]
    assert ps("""
        $vm = Get-VM busy; $vm | Enable-VMResourceMetering; $vm.ResourceMeteringEnabled
        Reset-VMResourceMetering busy
        $report = $vm | Measure-VM; $report.AvgCPU; $report.AverageMemoryUsage
        $vm.CPUUsage -eq (gcim Win32_Processor).LoadPercentage
        Disable-VMResourceMetering busy; $vm.ResourceMeteringEnabled
    """) == [True, 1000, 4, True, False]


def test_nodes_virtual_adapters_are_the_same_in_both_modules(ps):
    assert ps("""
        $null = New-VMSwitch inner -SwitchType Internal
        $nic = Add-VMNetworkAdapter -ManagementOS -Name csv -SwitchName lan -Passthru
        Set-VMNetworkAdapterVlan -ManagementOS -VMNetworkAdapterName csv -Untagged
        $nic.VlanSetting.AccessVlanId; (Get-NetAdapter | ? DeviceID -eq $nic.DeviceId).Name
        (Get-VMNetworkAdapter -All).Name -join ','
        $nic | Remove-VMNetworkAdapter; Remove-VMSwitch inner -Force
        (Get-NetAdapter).Name -join ','; @(Get-NetAdapter -Physical; Get-NetIPAddress).Count
    """) == [0, "vEthernet (csv)", "inner,lan,csv,Network Adapter", "management,vEthernet (lan)", 2]
    assert ps.one("Get-VMNetworkAdapter -ManagementOS")["IsManagementOs"] is True


def test_vm_lives_on_a_further_drive_and_is_exported_to_a_share(ps):
    result = ps.run(r"""
        $vm = New-VM web 4MB -Path D:\VMs -NewVHDPath D:\VMs\web\a.vhdx -NewVHDSizeBytes 8MB
        $vm.Path; ($vm.HardDrives.Path | Get-VHD).Path; (dir D:\VMs\web\*.vhdx).FullName
        Export-VM web \\node2\c$\Temp; Test-Path '\\node2\c$\Temp\web\Virtual Machines'
    """)

    assert (result.errors, result.warnings) == ([], [])
    assert result.output == [r"D:\VMs\web", r"D:\VMs\web\a.vhdx", r"D:\VMs\web\a.vhdx", True]


def test_unknown_traffic_is_an_error_and_not_zero(lab, ps):
    service = ("--workload", "service", "--switch", "lan", "--node", "node2")
    lab.data("vm", "create", "shop", "--memory", "8MiB", *service)

    result = ps.run(r"Get-Counter '\Network Interface(*)\Bytes Total/sec' -cn node2")

    assert codes(result) == ["CounterApiError"]
    assert "network_demand" in result.errors[0]["message"]
