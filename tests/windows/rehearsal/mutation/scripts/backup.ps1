# Exports a running VM to a dated folder, and then keeps only the newest two of those folders.
param($Name = 'vm1', $Root = 'C:\ClusterStorage\Volume1\Backup', $Keep = 2)
$ErrorActionPreference = 'Stop'
$vm = Get-VM $Name -ComputerName (Get-ClusterGroup $Name).OwnerNode.Name
$partial = Join-Path $Root 'partial'
if (Test-Path $partial) { Remove-Item $partial -Recurse }
$job = $vm | Export-VM -Path $partial -AsJob
$job | Wait-Job -Timeout 3600
if ($job.State -ne 'Completed') { throw "$Name was not exported." }
Rename-Item $partial (Get-Date).ToString('yyyy-MM-dd-HHmmss')
Get-ChildItem $Root -Directory | Sort-Object Name -Descending | Select-Object -Skip $Keep | Remove-Item -Recurse
