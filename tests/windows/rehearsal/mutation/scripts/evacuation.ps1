# Moves the VMs off a node without stopping them, and switches it off for a repair.
param($Node = 'node2')
$ErrorActionPreference = 'Stop'
$others = Get-ClusterNode | Where-Object Name -ne $Node
if ($others | Where-Object State -ne 'Up') { throw 'Another node is not up.' }
Suspend-ClusterNode $Node
foreach ($vm in Get-VM -ComputerName $Node) {
    $type = if ($vm.State -eq 'Running') { 'Live' } else { 'Quick' }
    Move-ClusterVirtualMachineRole $vm.Name -Node $others[-1].Name -MigrationType $type -Wait 0
    $deadline = (Get-Date).AddMinutes(30)
    while ((Get-ClusterGroup $vm.Name).OwnerNode.Name -eq $Node) {
        if ((Get-Date) -gt $deadline) { throw "$($vm.Name) has not moved." }
        Start-Sleep 30
    }
}
if (Get-ClusterNode | Where-Object State -eq 'Down') { throw 'A node has gone down meanwhile.' }
Stop-Computer $Node -Force
