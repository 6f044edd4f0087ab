# Moves the files of all VMs off a shared volume while they run, and puts it into maintenance mode.
param($From = 'C:\ClusterStorage\Volume1', $To = 'C:\ClusterStorage\Volume2')
$ErrorActionPreference = 'Stop'
$source = Get-ClusterSharedVolume | Where-Object { $_.SharedVolumeInfo.FriendlyVolumeName -eq $From }
$target = Get-ClusterSharedVolume | Where-Object { $_.SharedVolumeInfo.FriendlyVolumeName -eq $To }
foreach ($vm in Get-VM -ComputerName (Get-ClusterNode).Name | Where-Object { $_.HardDrives.Path -like "$From\*" }) {
    $needed = ($vm.HardDrives.Path | Get-VHD -ComputerName $vm.ComputerName | Measure-Object Size -Sum).Sum
    if ($target.SharedVolumeInfo.Partition.FreeSpace -lt 2 * $needed) { throw "$To is too full." }
    $job = $vm | Move-VMStorage -DestinationStoragePath "$To\$($vm.Name)" -AsJob
    $job | Wait-Job -Timeout 3600
    if ($job.State -ne 'Completed') { throw "The files of $($vm.Name) have not moved." }
}
$source | Suspend-ClusterResource -Force
