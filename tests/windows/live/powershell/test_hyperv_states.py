"""The cmdlets for pausing, shutting down, integration services and dynamic memory."""

import pytest

from tests.support.live.hyperv_module import error_of, quiet
from tests.support.pwsh import needs_pwsh

pytestmark = [pytest.mark.live, needs_pwsh]

TOPOLOGY = """\
name: states
personality: 2012r2
timing: {delay: 250ms, threshold: 40}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}, full: {memory: 32MiB}}
san: {luns: [{name: data, size: 64MiB}]}
vms:
  idle: {memory: 1MiB, node: node1}
  busy: {memory: 2MiB, node: node1, workload: "wave:rate=1MB/s"}
  served: {memory: 1MiB, node: node1}
  dynamic: {memory: 64MiB, memory_in_use: 1MiB, node: node1}
"""


@pytest.mark.parametrize("vm", ["idle", "busy"])
def test_suspended_vm_stays_online_and_paused_through_a_migration(ps, vm):
    assert quiet(
        ps,
        f"""$vm = Suspend-VM {vm} -Passthru; "$($vm.State) $($vm.Heartbeat)"
        (Get-ClusterResource 'Virtual Machine {vm}' | Get-ClusterParameter VmState).Value
        $group = Move-ClusterVirtualMachineRole {vm} node2; "$($group.State) $($group.OwnerNode)"
        $vm = Get-VM {vm} -ComputerName node2; "$($vm.State)"
        "$(($vm | Resume-VM -Passthru).State)"
        "$(($vm | Suspend-VM -Passthru | Start-VM -Passthru).State)"
        $vm | Suspend-VM""",
    ) == ["Paused Paused", 32768, "Online node2", "Paused", "Running", "Running"]

    assert error_of(ps, f"Stop-VM {vm} -ComputerName node2")[0] == "vm-paused"
    assert ps(f'"$((Stop-VM {vm} -ComputerName node2 -Force -Passthru).State)"') == ["Off"]
    assert error_of(ps, f"Suspend-VM {vm} -ComputerName node2")[0] == "vm-off"


def test_integration_services_are_switched_and_have_their_effect(ps):
    disabled = "(Get-VMIntegrationService served | ? Enabled -eq $false).Name"
    assert quiet(ps, disabled) == ["Guest Service Interface"]
    assert "OK" in ps.text("Get-VMIntegrationService served Heartbeat")
    quiet(ps, "Restart-VM served -Force -Wait -For Heartbeat -Timeout 60")

    assert quiet(
        ps,
        f"""Enable-VMIntegrationService 'guest*' served
        Get-VM served | Disable-VMIntegrationService -Name Shutdown
        Get-VMIntegrationService -VMName served -Name Heartbeat | Disable-VMIntegrationService
        {disabled}; "$((Get-VM served).Heartbeat)"; (Get-VM served).VMIntegrationService.Count""",
    ) == ["Heartbeat", "Shutdown", "Disabled", 6]

    assert error_of(ps, "Get-VMIntegrationService served Pulse")[0] == "unknown-service"
    assert error_of(ps, "Stop-VM served")[0] == "shutdown-disabled"
    quiet(ps, "Enable-VMIntegrationService -VMName served -Name Shutdown; Stop-VM served")
    assert quiet(ps, '"$((Get-VM served).State)"') == ["Off"]


def test_check_heartbeat_is_a_writable_cluster_parameter(ps):
    assert quiet(
        ps,
        """$resource = Get-ClusterResource 'Virtual Machine served'
        ($resource | Get-ClusterParameter CheckHeartbeat).Value
        $resource | Set-ClusterParameter CheckHeartbeat 0
        ($resource | Get-ClusterParameter CheckHeartbeat).Value""",
    ) == [1, 0]


def test_migration_is_disabled_and_enabled_on_one_node(ps):
    assert quiet(
        ps,
        """(Disable-VMMigration full -Passthru), (Get-VMHost), (Enable-VMMigration full -Passthru) |
            % VirtualMachineMigrationEnabled""",
    ) == [False, True, True]


def test_raising_startup_memory_keeps_the_minimum_of_dynamic_memory(ps):
    assert quiet(
        ps,
        """$vm = New-VM raised 4MB
        $vm | Set-VM -DynamicMemory -MemoryStartupBytes 8MB; $vm.MemoryMinimum / 1MB
        $vm | Set-VMMemory -StartupBytes 16MB; $vm.MemoryMinimum / 1MB
        $vm | Remove-VM -Force""",
    ) == [4, 4]


def test_assigned_memory_follows_demand_and_moves_with_the_vm(ps):
    def assigned(mib):
        return f"""$end = (Get-Date).AddSeconds(60)
        while ($vm.MemoryAssigned -ne {mib}MB -and (Get-Date) -lt $end) {{ Start-Sleep -m 50 }}
        $vm.MemoryAssigned / 1MB"""

    assert quiet(
        ps,
        f"""$vm = Stop-VM dynamic -Passthru
        $vm | Set-VM -DynamicMemory -MemoryMinimumBytes 8MB -MemoryMaximumBytes 128MB
        $memory = $vm | Set-VMMemory -Buffer 50 -Priority 80 -Passthru
        "$($memory.DynamicMemoryEnabled) $($memory.Maximum / 1MB) $($memory.Priority)"
        $vm | Start-VM; {assigned(8)}
        $vm | Set-VM -Setting @{{ memory_demand = 100MB }}; {assigned(128)}
        $vm.MemoryDemand / 1MB; $vm.MemoryStatus
        $vm | Set-VM -Setting @{{ memory_demand = 20MB }}; {assigned(30)}
        $null = Move-ClusterVirtualMachineRole dynamic full; {assigned(30)}; $vm.ComputerName""",
    ) == ["True 128 80", 8, 128, 100, "Low", 30, 30, "full"]

    vm = "Get-VM dynamic -ComputerName full"
    assert error_of(ps, f"{vm} | Set-VMMemory -MaximumBytes 64MB")[0] == "vm-on"
    assert "5 to 2000" in error_of(ps, f"{vm} | Set-VMMemory -Buffer 4")[1]
    script = f"({vm} | Stop-VM -Passthru | Set-VM -StaticMemory -Passthru).DynamicMemoryEnabled"
    assert quiet(ps, script) == [False]


def test_shared_volume_is_added_under_2012_r2_without_enabling_them(ps):
    script = "(Get-ClusterAvailableDisk | Add-ClusterDisk | Add-ClusterSharedVolume).State"
    assert quiet(ps, script) == ["Online"]
