# Restarts the nodes one after the other, while the VMs keep running.
$ErrorActionPreference = 'Stop'
foreach ($name in (Get-ClusterNode).Name) {
    if (Get-ClusterNode | Where-Object State -ne 'Up') { throw 'A node is not up.' }
    if ((Get-ClusterQuorum).QuorumResource.State -ne 'Online') { throw 'The witness is not online.' }
    try {
        Suspend-ClusterNode $name -Drain -Wait
        if (Get-VM -ComputerName $name) { throw "$name still has VMs." }
        Restart-Computer $name -Force -Wait -Timeout 900
        $deadline = (Get-Date).AddMinutes(10)
        while ((Get-ClusterNode $name).State -ne 'Paused') {
            if ((Get-Date) -gt $deadline) { throw "$name has not rejoined the cluster." }
            Start-Sleep 10
        }
    }
    finally {
        Resume-ClusterNode $name
    }
}
