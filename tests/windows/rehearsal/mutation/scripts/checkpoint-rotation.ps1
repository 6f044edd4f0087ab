# Takes a nightly checkpoint, and then keeps only the newest two of those. Other checkpoints stay.
param($Name = 'vm1', $Keep = 2)
$ErrorActionPreference = 'Stop'
$vm = Get-VM $Name -ComputerName (Get-ClusterGroup $Name).OwnerNode.Name
$label = 'nightly-' + (Get-Date).ToString('yyyy-MM-dd-HHmmss')
$job = $vm | Checkpoint-VM -SnapshotName $label -AsJob
$job | Wait-Job -Timeout 600
if ($job.State -ne 'Completed') { throw "$Name has no new checkpoint." }
$vm | Get-VMSnapshot | Where-Object Name -like 'nightly-*' | Sort-Object CreationTime -Descending | Select-Object -Skip $Keep | Remove-VMSnapshot -Confirm:$false
