# Shuts down the guests, the cluster and the hosts. The battery will not last, so it goes on after an error and reports it at the end.
param($Hosts = ('node2', 'node1'))
$running = Get-VM -ComputerName $Hosts | Where-Object State -eq 'Running'
$jobs = $running | Stop-VM -Force -AsJob
$jobs | Wait-Job -Timeout 300 | Receive-Job
Stop-Cluster -Force
Stop-Computer $Hosts -Force
if ($Error) { exit 1 }
